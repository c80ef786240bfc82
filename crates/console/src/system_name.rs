//! The form `SYSTEM:VARIANT`.

/// Returns the name or path of a system, and its variant.
pub fn split(system: &str) -> (&str, Option<&str>) {
    match system.rsplit_once(':') {
        // A path may have a colon too.
        Some((name, variant)) if !variant.contains(['/', '.']) => (name, Some(variant)),
        _ => (system, None),
    }
}
