//! `ordeal serve`: shows all runs on a web page for browsers on this machine, and
//! serves the files of each run.

use std::net::SocketAddr;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use crate::http_server::{self, Answer, Route};
use console::exit::{self, Error};
use console::stdout::print_line;
use records::result::summary;

const PAGE: &str = include_str!("serve.html");

/// Serves the page until the process ends.
///
/// # Errors
/// The folder does not exist, or the address cannot be used.
pub fn serve(folder: &Path, address: SocketAddr) -> Result<(), Error> {
    summary::all(folder)?;
    let folder = folder.canonicalize().map_err(|error| {
        Error::new(
            exit::MISSING,
            format!("cannot read {}: {error}", folder.display()),
        )
    })?;
    let listener = http_server::bind(address)?;
    let runtime = crate::run::start_runtime("serve", 1)?;
    runtime.block_on(async {
        let (listener, address) = http_server::listen(listener)?;
        print_line!("runs in {}: http://{address}/", folder.display());
        let route: Route = Arc::new(move |path| answer(&folder, path));
        http_server::serve(listener, route).await;
        Ok(())
    })
}

fn answer(folder: &Path, path: &str) -> Answer {
    let path = path.trim_start_matches('/');
    if path.is_empty() {
        // Read the runs again for each request, because there may be new ones.
        let runs = summary::all(folder).unwrap_or_default();
        let json = serde_json::to_string(&runs).unwrap_or_default();
        // Escape `<`, because it could end the script or start another one. In JSON
        // the escape means the same.
        let json = json.replace('<', "\\u003c");
        return Answer::Page(PAGE.replacen("/*RUNS*/[]", &json, 1));
    }
    let wanted = Path::new(path);
    let plain = wanted
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    if !plain {
        return Answer::Missing;
    }
    let file = folder.join(wanted);
    if file.is_dir() {
        let report = PathBuf::from("/").join(wanted).join(records::REPORT);
        return Answer::Moved(report.to_string_lossy().into_owned());
    }
    // Resolve links, because one may lead out of the folder.
    let real = file.canonicalize().ok();
    match real.filter(|real| real.starts_with(folder) && real.is_file()) {
        Some(real) => Answer::File(real, kind(wanted)),
        None => Answer::Missing,
    }
}

fn kind(path: &Path) -> &'static str {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("html") => "text/html",
        Some("svg") => "image/svg+xml",
        Some("json") => "application/json",
        Some("jsonl" | "log" | "txt" | "edn") => "text/plain",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::fixture::write_run as write;

    #[test]
    fn runs_and_their_files_are_served_and_nothing_outside() {
        let outer = tempfile::tempdir().unwrap();
        let folder = outer.path().join("results");
        std::fs::create_dir(&folder).unwrap();
        write(&folder, "1-a", "no");
        std::fs::write(outer.path().join("secret"), "x").unwrap();
        std::os::unix::fs::symlink(outer.path(), folder.join("out")).unwrap();
        let folder = folder.canonicalize().unwrap();
        let Answer::Page(page) = answer(&folder, "/") else {
            panic!("no page")
        };
        assert!(page.contains("\"name\":\"1-a\""));
        assert!(matches!(
            answer(&folder, "/1-a/plan.json"),
            Answer::File(_, "application/json")
        ));
        assert!(
            matches!(answer(&folder, "/1-a"), Answer::Moved(path) if path == "/1-a/report.html")
        );
        for path in [
            "/../secret",
            "/1-a/../../secret",
            "/out/secret",
            "/1-a/none.json",
        ] {
            assert!(matches!(answer(&folder, path), Answer::Missing), "{path}");
        }
    }

    #[test]
    fn names_of_runs_cannot_end_the_script() {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), "1-a", "no");
        let plan = r#"{"system": "</script><script>alert(1)</script>"}"#;
        std::fs::write(folder.path().join("1-a").join(records::PLAN), plan).unwrap();
        let Answer::Page(page) = answer(folder.path(), "/") else {
            panic!("no page")
        };
        assert!(!page.contains("<script>alert"));
    }
}
