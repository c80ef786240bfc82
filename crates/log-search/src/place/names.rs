//! Names of functions: their stable form, and what their words say about them.

/// Words of functions that end a program.
const ENDING: &str = "abort assert assertion die fail failed failure fassert fatal fatalf fatalln gopanic invariant panic \
    panicf panicln";
/// Words of functions that test a condition for their caller.
const DEMANDING: &str = "check validate ensure expect must require unwrap";
/// Words that add no subject to those.
const FILLING: &str = "and argument check equal equals error false fmt handle handler impl internal log message msg my not null \
    or raise server signal state that throw true verify with";

/// Returns true for a function such as `log.Fatalf` or `handle_fatal_signal`.
pub(super) fn only_reports(function: &str) -> bool {
    let words = words(function);

    words.iter().any(|word| is_among(word, ENDING))
        && words
            .iter()
            .all(|word| is_among(word, ENDING) || is_among(word, FILLING))
}

/// Returns true for a function that fails on behalf of its caller, such as `mustMarshal` or `checkState`.
pub(super) fn is_helper(function: &str) -> bool {
    let words = words(function);

    words.first().is_some_and(|word| is_among(word, DEMANDING))
        || words.iter().any(|word| is_among(word, ENDING))
        || words.iter().all(|word| is_among(word, FILLING))
}

/// Returns true for the function with which a program or a thread begins.
pub(super) fn is_entry(function: &str) -> bool {
    // The method `run` of a type says which of the program's tasks it is.
    let is_method = function
        .split(['.', ':'])
        .filter(|part| !part.is_empty())
        .count()
        > 2;
    matches!(&*words(function), [word] if is_among(word, "main module") || word == "run" && !is_method)
}

pub(super) fn is_among(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|listed| listed == word)
}

/// Splits the last part of a name into words in lower case.
fn words(function: &str) -> Vec<String> {
    let name = function.rsplit(['.', ':']).next().unwrap_or(function);

    let mut spaced = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(if letter.is_alphabetic() { letter } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// Returns a name of Rust, C or C++ without types, closures and the marks of the compiler.
pub(super) fn of_native(name: &str) -> String {
    let demangled = cpp_demangle::Symbol::new(name)
        .ok()
        .filter(|_| name.starts_with("_Z"))
        .and_then(|symbol| symbol.demangle().ok());
    let name = demangled.as_deref().unwrap_or(name);

    let name = name
        .replace("(anonymous namespace)::", "")
        .replace("->", "");
    let name = without_brackets(&own_type_first(&name));
    let signature = name.split('(').next().unwrap_or_default();

    // A template has its result before its name, and GCC names copies such as `load.isra.0`.
    let path = signature.split_whitespace().last().unwrap_or_default();
    let path = path.split('.').next().unwrap_or_default();

    let is_hash = |part: &str| {
        part.strip_prefix('h').is_some_and(|hash| {
            hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
        })
    };
    let parts = path
        .split("::")
        .filter(|part| !part.is_empty() && *part != "operator" && !is_hash(part));
    Vec::from_iter(parts).join("::")
}

/// Turns `<db::Log as core::ops::Drop>::drop` into `db::Log::drop`. A type of the language gives way to the trait.
fn own_type_first(name: &str) -> String {
    let Some((qualified, method)) = name
        .strip_prefix('<')
        .and_then(|name| name.rsplit_once(">::"))
    else {
        return name.into();
    };
    let qualified = without_brackets(qualified);
    let (own_type, implemented) = qualified
        .split_once(" as ")
        .unwrap_or((&qualified, &qualified));

    let own_type = own_type.trim_start_matches('&').trim_start_matches("mut ");
    let is_own =
        own_type.contains("::") && !own_type.contains([' ', '(']) && !is_standard(own_type);
    format!("{}::{method}", if is_own { own_type } else { implemented })
}

/// Returns true for a path in the standard library of Rust or C++.
pub(super) fn is_standard(path: &str) -> bool {
    path.split_once("::")
        .is_some_and(|(root, _)| is_among(root, "std core alloc"))
}

/// Removes all that stands in angle brackets, square brackets or braces.
fn without_brackets(name: &str) -> String {
    let mut depth = 0_usize;
    let mut plain = String::new();
    for letter in name.chars() {
        match letter {
            '<' | '[' | '{' => depth += 1,
            '>' | ']' | '}' => depth = depth.saturating_sub(1),
            _ if depth == 0 => plain.push(letter),
            _ => {}
        }
    }
    plain
}

/// Returns a name of Go without the path and the major version of its package, and without closures.
pub(super) fn of_go(name: &str) -> String {
    let is_numbered = |part: &str, prefixes: &[&str]| {
        let letters = part.trim_end_matches(|letter: char| letter.is_ascii_digit());
        letters != part && prefixes.contains(&letters)
    };

    let name = without_brackets(name);
    let mut directories = name.rsplit('/');
    let mut parts = Vec::from_iter(directories.next().unwrap_or_default().split('.'));
    if is_numbered(parts[0], &["v"]) {
        parts[0] = directories.next().unwrap_or_default();
    }

    parts.retain(|part| {
        !part.is_empty() && !is_numbered(part, &["", "func", "gowrap", "deferwrap"])
    });
    parts.join(".")
}

/// Returns a name of Java without its module, and without the numbers of lambdas and anonymous classes.
pub(super) fn of_java(name: &str) -> String {
    let name = name
        .rsplit('/')
        .next()
        .unwrap_or(name)
        .replace("lambda$", "");

    let of_part = |part: &str| {
        let pieces = part.split('$');
        Vec::from_iter(pieces.filter(|piece| piece.parse::<u32>().is_err())).join("$")
    };
    Vec::from_iter(name.split('.').map(of_part)).join(".")
}
