//! Reads the shapes of a system file from the sources: from the type `Config`, and the types of its fields.
//!
//! It follows serde's attributes, and panics at one that it does not know. Types that serde does not derive are in
//! [`Reader::handwritten`].

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, GenericArgument, Item, Lit, Meta, PathArguments, Token, Type, UseTree};

use super::shape::{Bounds, Field, ROOT, Shape, Table};

/// Directories that define the types.
const SOURCES: [&str; 5] = [
    "crates/databases/src",
    "crates/cluster/src",
    "crates/log-search/src",
    "crates/records/src",
    "workloads/src",
];
/// Attributes of serde that [`Reader`] follows, or that do not change what a file may have.
const KNOWN_ATTRIBUTES: [&str; 8] = [
    "default",
    "deny_unknown_fields",
    "deserialize_with",
    "remote",
    "rename",
    "rename_all",
    "skip",
    "skip_serializing_if",
];

/// Returns all tables of a system file.
pub fn read() -> Vec<Table> {
    let files: Vec<SourceFile> = SOURCES
        .into_iter()
        .flat_map(|directory| super::files_below(directory, "rs"))
        .map(|path| SourceFile {
            text: fs::read_to_string(&path).expect("a source is readable"),
            path,
            items: OnceCell::new(),
        })
        .collect();
    let mut reader = Reader {
        files: &files,
        tables: Vec::new(),
    };
    reader.defined("Config", Some("config"), Path::new(""));

    // The harness takes these two out of a file before serde sees it.
    let field = |name: &str, shape, description: &str| Field {
        name: name.into(),
        description: description.into(),
        shape,
        is_required: false,
    };
    let compose = "Path of a Compose file, whose services come before the tables of this file.";
    let variants = "Changes to this file, by name, for `--system FILE:NAME`. Tables are merged, and other values replaced. At most 64.";
    reader.tables[ROOT].fields.extend([
        field("compose", Shape::Text, compose),
        field("variants", Shape::Table(ROOT).map(), variants),
    ]);
    reader.tables
}

struct SourceFile {
    path: PathBuf,
    text: String,
    /// Parsed on first use, because few files matter.
    items: OnceCell<Vec<Item>>,
}

impl SourceFile {
    /// Returns its items. An enum inside a macro counts as one.
    fn items(&self) -> &[Item] {
        let unwrap_macro = |item| match &item {
            Item::Macro(call) => call.mac.parse_body().map_or(item, Item::Enum),
            _ => item,
        };
        self.items.get_or_init(|| {
            let file = syn::parse_file(&self.text).expect("a source parses");
            file.items.into_iter().map(unwrap_macro).collect()
        })
    }
}

struct Reader<'a> {
    files: &'a [SourceFile],
    tables: Vec<Table>,
}

impl<'a> Reader<'a> {
    /// Returns the shape of a type that `file` names.
    fn shape(&mut self, of: &Type, file: &Path) -> Shape {
        let Type::Path(path) = of else {
            panic!("{}: a field has no named type", file.display());
        };
        let mut segments = path.path.segments.iter().rev();
        let last = segments.next().expect("a path has a segment");
        let name = last.ident.to_string();
        let arguments: Vec<&GenericArgument> = match &last.arguments {
            PathArguments::AngleBracketed(brackets) => brackets.args.iter().collect(),
            _ => Vec::new(),
        };
        let inner = match arguments.last() {
            Some(GenericArgument::Type(inner)) => Some(self.shape(inner, file)),
            _ => None,
        };

        match (name.as_str(), inner) {
            ("Option", Some(inner)) => inner,
            ("Vec" | "BTreeSet", Some(inner)) => inner.list(),
            ("BTreeMap", Some(inner)) => inner.map(),
            ("Names", Some(inner)) => Shape::Either(vec![Shape::Text.list(), inner.map()]),
            ("Time", _) => time(&arguments),
            _ => self.handwritten(&name, file).unwrap_or_else(|| {
                let module = segments.next().map(|segment| segment.ident.to_string());
                let module = module.or_else(|| self.imported_from(&name, file));
                self.defined(&name, module.as_deref(), file)
            }),
        }
    }

    /// Returns the shape of a type that has its own way to be read, or of a function in `deserialize_with`.
    fn handwritten(&mut self, name: &str, file: &Path) -> Option<Shape> {
        let between = |least, most| Shape::Integer(Some(Bounds { least, most }));
        let scalar = Shape::Either(vec![Shape::Text, Shape::Number, Shape::Boolean]);
        let port = Shape::Either(vec![Shape::Text, between(1, 65_535)]);
        let texts = Shape::Text.list();

        let mut defined = |name| self.defined(name, None, file);
        Some(match name {
            "bool" => Shape::Boolean,
            "u16" | "u32" | "usize" => Shape::Integer(None),
            "NonZeroU16" => between(1, 65_535),
            "Size" => between(1, 20),
            "String" | "PathBuf" | "Ipv4Addr" | "Install" | "Pattern" | "SetupOn" | "pattern" => {
                Shape::Text
            }
            "Value" => Shape::Any,
            "Table" => Shape::Any.map(),
            "Text" => scalar,
            "Headers" => Shape::Text.map(),
            "NamePatterns" => texts,
            "DamagePatterns" => Shape::Either(vec![texts.clone(), texts.map()]),
            "Limit" => Shape::Either(vec![Shape::Integer(None), Shape::Integer(None).map()]),
            "Marks" => Shape::Either(vec![Shape::Boolean, port.clone(), port.list()]),
            "Choices" => Shape::Either(vec![scalar.list(), defined("Choices")]),
            "client" => Shape::Either(vec![defined("Client"), texts]),
            "commands" => Shape::Either(vec![texts.clone(), texts.list()]),
            "kinds" => defined("HalfWorking").list(),
            "not_always" => Shape::words(&["never", "at-failover"]),
            "time" => Shape::Time(Some(Bounds {
                least: 100,
                most: 600_000,
            })),
            _ => return None,
        })
    }

    /// Returns the module from which a file imports a name.
    fn imported_from(&self, name: &str, file: &Path) -> Option<String> {
        fn search(tree: &UseTree, name: &str, module: &str) -> Option<String> {
            match tree {
                UseTree::Path(path) => search(&path.tree, name, &path.ident.to_string()),
                UseTree::Group(group) => (group.items.iter()).find_map(|t| search(t, name, module)),
                UseTree::Name(found) if found.ident == name => Some(module.into()),
                _ => None,
            }
        }

        let source = self.files.iter().find(|source| source.path == file)?;
        source.items().iter().find_map(|item| match item {
            Item::Use(import) => search(&import.tree, name, ""),
            _ => None,
        })
    }

    /// Finds the definition of a type: in the file that names it, in its module, or as the only one of that name.
    fn definition(&self, name: &str, module: Option<&str>, file: &Path) -> (&'a Item, &'a Path) {
        let heads = ["struct", "enum", "type"].map(|keyword| format!("{keyword} {name} "));
        let mut found = Vec::new();
        for source in self.files {
            if heads.iter().any(|head| source.text.contains(head)) {
                let defining = source.items().iter().filter(|item| defines(item, name));
                found.extend(defining.map(|item| (item, source.path.as_path())));
            }
        }

        // A module may export a type of one of its submodules.
        let is_meant = |path: &Path| match module {
            Some(module) => path.with_extension("").iter().any(|part| part == module),
            None => path == file,
        };
        let meant = found.iter().position(|(_, path)| is_meant(path));
        assert!(
            meant.is_some() || found.len() == 1,
            "{}: serde derives {} types named {name}; add it to `handwritten`",
            file.display(),
            found.len()
        );
        found.swap_remove(meant.unwrap_or(0))
    }

    fn defined(&mut self, name: &str, module: Option<&str>, file: &Path) -> Shape {
        match self.definition(name, module, file) {
            (Item::Struct(table), file) => self.table(table, file),
            (Item::Enum(words), _) => enumeration(words),
            (Item::Type(alias), file) => self.shape(&alias.ty, file),
            _ => unreachable!("`defines` accepts no other item"),
        }
    }

    fn table(&mut self, table: &syn::ItemStruct, file: &Path) -> Shape {
        if let Some(position) = self.tables.iter().position(|seen| table.ident == seen.name) {
            return Shape::Table(position);
        }

        let position = self.tables.len();
        self.tables.push(Table {
            name: table.ident.to_string(),
            fields: Vec::new(),
        });

        let has_defaults = serde(&table.attrs, "default").is_some();
        for field in &table.fields {
            if serde(&field.attrs, "skip").is_some() {
                continue;
            }

            let name = field.ident.as_ref().expect("a table's fields have names");
            let description = description(&field.attrs);
            assert!(
                !description.is_empty(),
                "{}: the field `{name}` needs a doc comment, which the manual shows to users",
                file.display()
            );
            let shape = match serde(&field.attrs, "deserialize_with") {
                Some(function) => (self.handwritten(&function, file))
                    .unwrap_or_else(|| panic!("add `{function}` to `handwritten`")),
                None => self.shape(&field.ty, file),
            };
            let is_option =
                matches!(&field.ty, Type::Path(of) if of.path.segments[0].ident == "Option");
            let has_default = has_defaults || serde(&field.attrs, "default").is_some();

            self.tables[position].fields.push(Field {
                name: serde(&field.attrs, "rename").unwrap_or_else(|| name.to_string()),
                description,
                shape,
                is_required: !is_option && !has_default,
            });
        }
        Shape::Table(position)
    }
}

/// Returns true if an item defines this name, as a type that a file can have.
fn defines(item: &Item, name: &str) -> bool {
    let is_derived = |attributes: &[Attribute]| {
        let lists = attributes.iter().filter_map(|a| a.meta.require_list().ok());
        lists
            .map(|list| list.tokens.to_string())
            .any(|tokens| tokens.contains("Deserialize"))
    };
    match item {
        Item::Struct(table) => table.ident == name && is_derived(&table.attrs),
        Item::Enum(words) => {
            let is_spelt = words
                .variants
                .iter()
                .all(|word| word.discriminant.is_some());
            words.ident == name && (is_derived(&words.attrs) || is_spelt)
        }
        Item::Type(alias) => alias.ident == name,
        _ => false,
    }
}

fn enumeration(words: &syn::ItemEnum) -> Shape {
    let separator = match serde(&words.attrs, "rename_all").as_deref() {
        Some("kebab-case") => "-",
        Some("lowercase") | None => "",
        Some(other) => panic!("{}: rename_all = {other} is not supported", words.ident),
    };
    let spell = |variant: &syn::Variant| {
        assert!(variant.fields.is_empty(), "{} is no word", variant.ident);
        if let Some((_, spelling)) = &variant.discriminant {
            return string(spelling).expect("a word is spelt as a string");
        }

        let mut word = String::new();
        for letter in variant.ident.to_string().chars() {
            if letter.is_uppercase() && !word.is_empty() {
                word += separator;
            }
            word.push(letter.to_ascii_lowercase());
        }
        word
    };
    Shape::Words(words.variants.iter().map(spell).collect())
}

/// Reads `Time<LEAST_MS, MOST_S>`. A bound that is no plain number leaves the time without bounds.
fn time(arguments: &[&GenericArgument]) -> Shape {
    let number = |argument: &GenericArgument| match argument {
        GenericArgument::Const(Expr::Lit(literal)) => match &literal.lit {
            Lit::Int(number) => number.base10_parse::<u64>().ok(),
            _ => None,
        },
        _ => None,
    };
    let least = number(arguments[0]);
    let most_s = arguments.get(1).map_or(Some(3600), |most| number(most));
    Shape::Time(least.zip(most_s).map(|(least, most_s)| Bounds {
        least,
        most: most_s * 1000,
    }))
}

/// Returns the value of one of serde's attributes, which is empty if it has none.
fn serde(attributes: &[Attribute], key: &str) -> Option<String> {
    let of_serde = attributes.iter().filter(|a| a.path().is_ident("serde"));
    let settings: Vec<Meta> = of_serde
        .flat_map(|attribute| {
            let settings = attribute.parse_args_with(Punctuated::<_, Token![,]>::parse_terminated);
            settings.expect("serde accepts it")
        })
        .collect();

    let name = |setting: &Meta| setting.path().segments[0].ident.to_string();
    let unknown: BTreeSet<String> = (settings.iter().map(name))
        .filter(|name| !KNOWN_ATTRIBUTES.contains(&name.as_str()))
        .collect();
    assert!(
        unknown.is_empty(),
        "add the type with {unknown:?} to `handwritten`"
    );

    match settings.iter().find(|setting| name(setting) == key)? {
        Meta::NameValue(setting) => string(&setting.value),
        _ => Some(String::new()),
    }
}

/// Returns the first paragraph of a doc comment. Further ones are for readers of the code.
fn description(attributes: &[Attribute]) -> String {
    let lines: Vec<String> = attributes
        .iter()
        .filter(|attribute| attribute.path().is_ident("doc"))
        .filter_map(|attribute| string(&attribute.meta.require_name_value().ok()?.value))
        .map(|line| line.trim().to_owned())
        .take_while(|line| !line.is_empty())
        .collect();
    lines.join(" ")
}

fn string(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Lit(syn::ExprLit {
            lit: Lit::Str(text),
            ..
        }) => Some(text.value()),
        _ => None,
    }
}
