//! Makes the list of a program's own functions. The instances and clones of a function count as one.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::inlining::BlindSpots;
use super::symbol::{Language, Symbol, without_type_arguments};
use super::{inlining, sources};
use crate::coverage::{Function, IN_FILE, OR, Program};
use crate::symbols::go;

/// Also gives each own symbol the index of its function.
pub(super) fn program(symbols: &mut [Symbol<'_>], blind_spots: BlindSpots) -> Program {
    let unwatched = unwatched(symbols);
    let run_by_loader = inlining::run_by_loader(symbols);

    let mut functions = Vec::new();
    for (name, indices) in groups(symbols) {
        for at in &indices {
            symbols[*at].index = functions.len();
        }

        let copies: Vec<_> = indices.iter().map(|at| &symbols[*at]).collect();
        let main = copies
            .iter()
            .find(|symbol| !symbol.is_fragment)
            .unwrap_or(&copies[0]);
        functions.push(Function {
            is_certain: inlining::is_certain(&copies, blind_spots)
                && !main
                    .plain_names()
                    .iter()
                    .any(|name| unwatched.contains(name))
                && !indices.iter().any(|at| run_by_loader.contains(at)),
            declaration: match main.language {
                Language::Go => Some(go_declaration(&main.name)),
                _ => main.origin.as_ref().and_then(|origin| origin.declaration),
            },
            name,
            part: main.part.clone(),
            bytes: copies.iter().map(|symbol| symbol.code.len()).sum::<usize>() as u32,
            hint: sources::hint(main),
        });
    }

    let own = symbols.iter().filter(|symbol| symbol.is_own);
    let recorded = own.clone().filter(|symbol| symbol.origin.is_some());
    Program {
        functions,
        folded: symbols.len() - own.clone().count(),
        is_stripped: 2 * recorded.count() < own.count(),
        ..Program::default()
    }
}

/// Returns the declarations of the functions that have a name in Go's table, but no code of their own.
pub(super) fn inlined_in_go(table: &go::Table) -> BTreeSet<u32> {
    let mut inlined: BTreeSet<u32> = table.all_names().map(go_declaration).collect();
    for (_, name) in table.functions() {
        inlined.remove(&go_declaration(name));
    }
    inlined
}

fn go_declaration(name: &str) -> u32 {
    crc32c::crc32c(without_type_arguments(name).as_bytes())
}

/// Returns the indices of each function's symbols, under the first of their names.
fn groups(symbols: &[Symbol<'_>]) -> BTreeMap<String, Vec<usize>> {
    let own = symbols.iter().enumerate().filter(|(_, one)| one.is_own);
    let mut named: Vec<_> = own.map(|(at, one)| (listed_name(one), at)).collect();
    named.sort_unstable();

    let mut homes = HashMap::<String, BTreeSet<_>>::new();
    for (name, at) in &named {
        homes
            .entry(without_type_arguments(name))
            .or_default()
            .insert(home(&symbols[*at]));
    }

    let mut groups = BTreeMap::new();
    for (name, at) in named {
        let symbol = &symbols[at];
        let plain = without_type_arguments(&name);
        let home = home(symbol).filter(|_| homes[&plain].len() > 1);
        let name = match home {
            Some(file) => format!("{name}{IN_FILE}{file}"),
            None => name,
        };

        // Without names, only a line shows the instances of a generic function.
        let line = sources::rarest_line(symbol).filter(|_| symbol.language == Language::Unknown);
        let key = (line, line.is_none().then_some(plain), home);

        let (_, indices) = groups.entry(key).or_insert((name, Vec::new()));
        indices.push(at);
    }
    groups.into_values().collect()
}

/// A hit does not tell which of several functions with the same code has run, so they share one entry.
fn listed_name(symbol: &Symbol<'_>) -> String {
    if is_shared(symbol) {
        symbol
            .plain_names()
            .into_iter()
            .collect::<Vec<_>>()
            .join(OR)
    } else {
        symbol.source_name()
    }
}

fn is_shared(symbol: &Symbol<'_>) -> bool {
    !symbol.aliases.is_empty() && symbol.plain_names().len() > 1
}

/// Returns the file that tells static functions of one name apart.
fn home<'a>(symbol: &'a Symbol<'_>) -> Option<&'a str> {
    match (symbol.language, &symbol.origin) {
        (Language::C, Some(origin)) if origin.file.is_some() => Some(&symbol.part),
        (Language::C, _) => symbol.unit,
        _ => None,
    }
}

/// Returns the functions that have a symbol without a breakpoint, or one whose hits may count for another entry.
fn unwatched(symbols: &[Symbol<'_>]) -> HashSet<String> {
    let is_unwatched = |symbol: &&Symbol<'_>| {
        let is_placed = symbol.is_own
            && symbol
                .origin
                .as_ref()
                .is_some_and(|origin| origin.file.is_some());
        is_shared(symbol) || !is_placed && !symbol.is_runtime && !symbol.is_fragment
    };

    // Go has no aliases, and its wrappers bear the name of the function that they call.
    let named = symbols
        .iter()
        .filter(|symbol| matches!(symbol.language, Language::C | Language::Rust));
    named
        .filter(is_unwatched)
        .flat_map(Symbol::plain_names)
        .collect()
}
