//! A second path to a folder, for a user who cannot reach it by its normal path. It is a mount in
//! the sandbox, invisible outside.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::isolation::{entered, namespaces};

/// Mount points to try, in this order. Every system has these folders, and no run needs them. The
/// mount hides their content.
const PLACES: [&str; 6] = ["/mnt", "/media", "/srv", "/opt", "/home", "/var/tmp"];

/// Mounts `folder` at the first place that the user can reach according to `enters`, and returns
/// that place. It never hides a path in `needed`.
///
/// # Errors
/// This process is not in a sandbox, or no place is suitable. The text names the reason.
pub fn second_path(
    folder: &Path,
    needed: &[&Path],
    enters: &dyn Fn(&Path) -> bool,
) -> Result<PathBuf, String> {
    if !entered() {
        return Err("this process is in no sandbox to mount it in".into());
    }
    let place = PLACES.iter().map(Path::new).find(|place| {
        let hides = |path: &&Path| path.starts_with(place);
        place.is_dir() && !folder.starts_with(place) && !needed.iter().any(hides) && enters(place)
    });
    let place = place.ok_or_else(|| format!("none of {} can be used", PLACES.join(", ")))?;
    let zero = |_| "its name has a zero byte".to_string();
    let from = CString::new(folder.as_os_str().as_bytes()).map_err(zero)?;
    let onto = CString::new(place.as_os_str().as_bytes()).map_err(zero)?;
    namespaces::mount(&from, &onto, libc::MS_BIND | libc::MS_REC)
        .map_err(|error| format!("it cannot be mounted at {}: {error}", place.display()))?;
    Ok(place.to_path_buf())
}
