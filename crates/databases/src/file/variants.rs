//! Variants of a system file: tables that `--system NAME:VARIANT` lays over the rest of the file.

use toml::de::{DeTable, DeValue};

use console::system_name;

/// Name of the table that has them.
pub const FIELD: &str = "variants";
/// Largest number of variants in one file. Each is checked whenever the file is read.
pub const MOST: usize = 64;

/// Splits a value of `--system` into the name or path of a system, and its variant.
pub fn split(system: &str) -> (&str, Option<&str>) {
    if std::path::Path::new(system).is_file() {
        (system, None)
    } else {
        system_name::split(system)
    }
}

/// Lays a variant over a table. Tables are joined, and all other values replaced. Each value keeps its place in the
/// text, so that a mistake is found at its line.
pub fn lay_over<'t>(table: &mut DeTable<'t>, variant: &DeTable<'t>) {
    for (key, value) in variant {
        let old = table.get_mut(key.get_ref().as_ref());
        match (old.map(toml::Spanned::get_mut), value.get_ref()) {
            (Some(DeValue::Table(old)), DeValue::Table(new)) => lay_over(old, new),
            _ => {
                // An insertion alone would keep the old key, and so its line.
                table.remove(key.get_ref().as_ref());
                table.insert(key.clone(), value.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_in_a_path_begins_no_variant() {
        assert_eq!(split("patroni:async"), ("patroni", Some("async")));
        assert_eq!(split("a:b/my.toml:weak"), ("a:b/my.toml", Some("weak")));
        for whole in ["patroni", "a:b/my", "at-12:30.toml"] {
            assert_eq!(split(whole), (whole, None));
        }
    }
}
