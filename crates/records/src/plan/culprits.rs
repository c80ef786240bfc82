//! Patterns of culprit files. One missing sync may hit files of several [patterns](sandbox_types::disk::pattern).

use sandbox_types::disk::pattern;

/// Stands in a pattern for any key of the workload. Many stores have a file for each key.
const KEY: &str = "{key}";

/// Returns the pattern of a file with a placeholder for this key, if the file is named after it.
pub fn for_any_key(file: &str, key: &str) -> Option<String> {
    let key = pattern(key.as_ref());
    if !key.starts_with(char::is_alphabetic) {
        return None;
    }

    let is_whole = |(at, _): &(usize, &str)| {
        !file[..*at].ends_with(char::is_alphanumeric)
            && !file[at + key.len()..].starts_with(char::is_alphanumeric)
    };
    let (at, _) = file.rmatch_indices(&key).find(is_whole)?;
    Some(format!("{}{KEY}{}", &file[..at], &file[at + key.len()..]))
}

/// Returns true if a culprit describes the files of this pattern.
pub fn covers(culprit: &str, file: &str) -> bool {
    let Some((before, after)) = culprit.split_once(KEY) else {
        return culprit == file;
    };

    let key = file
        .strip_prefix(before)
        .and_then(|rest| rest.strip_suffix(after));
    key.is_some_and(|key| !key.is_empty() && !key.contains('/'))
}

/// Returns true if files of this pattern are of the culprit's kind. Each server or shard of a node may have its own `nodes.conf`.
pub fn is_same_kind(culprit: &str, file: &str) -> bool {
    let name = |pattern: &str| pattern.rsplit('/').next().unwrap_or_default().to_owned();
    covers(culprit, file)
        || name(culprit) == name(file) && name(file).starts_with(char::is_alphabetic)
}

/// Returns a culprit as the glob pattern that users read and write.
pub fn glob(culprit: &str) -> String {
    culprit.replace(KEY, "*").replace("**", "*")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_named_after_a_key_stands_for_those_of_all_keys() {
        let culprit = for_any_key("keys/key-*-k*.json", "k3").unwrap();
        assert_eq!(glob(&culprit), "keys/key-*-*.json");

        assert!(covers(&culprit, "keys/key-*-lasting-*.json"));
        assert!(!covers(&culprit, "keys/index.json"));
        assert_eq!(for_any_key("chunk*", "k3"), None);
        assert_eq!(for_any_key("wal/*", "17"), None);
    }
}
