//! Tests of the frames of a failure: their selection, their layout, and the time in which many frames open.

use report::Run;
use verdict::fixture::{self, sequence::stale_read};

use super::layout::assert_readable;
use super::{read, write};

const OPEN: &str =
    "[...document.querySelectorAll('.frame[open]')].map(frame => frame.innerText).join('|')";

/// Returns a failed run in which each node logs a line every 10 ms, and the directory of the logs.
fn with_logs(nodes: u16, steps: u64) -> (Run, tempfile::TempDir) {
    let script = stale_read(nodes, steps);
    let directory = tempfile::tempdir().expect("a directory");

    let mut run = script.run();
    for node in 1..=nodes {
        let times_ns = (0..script.now_ns()).step_by(10_000_000);
        let lines = times_ns.map(|at_ns| (at_ns, format!("<i>n{node} at {}.", at_ns / 1_000_000)));
        run.logs
            .push(fixture::log(directory.path(), &format!("n{node}"), lines));
    }
    (run, directory)
}

#[test]
#[ignore = "needs Chromium"]
fn the_wrong_frame_is_open_and_a_click_shows_the_lines_and_messages_of_another_step() {
    let (run, _logs) = with_logs(3, 4);
    let mut reader = read(&run);

    let open = reader.browser.text(OPEN);
    assert!(
        open.starts_with("3 Wait 100 ms") && !open.contains('|'),
        "{open}"
    );
    let wrong = "document.querySelector('.frame[open] td mark.wrong').textContent";
    assert_eq!(reader.browser.text(wrong), "no value");

    let write = "document.querySelectorAll('.frame')[2]";
    reader
        .browser
        .value(&format!("{write}.querySelector('summary').click()"));
    reader
        .browser
        .wait(&format!("{write}.querySelector('.lines li')"));

    // The write begins at 1,090 ms, and the next step at 1,160 ms.
    let open = reader.browser.text(OPEN);
    for part in ["<i>n1 at 1090.", "<i>n3 at 1150.", "n1 → n3", "101 bytes"] {
        assert!(open.contains(part), "{part} in {open}");
    }
    for part in ["at 1080.", "at 1160.", "|"] {
        assert!(!open.contains(part), "{part} in {open}");
    }
    reader.calm();
}

#[test]
#[ignore = "needs Chromium"]
fn frames_are_readable_on_a_phone_and_in_the_dark() {
    let (run, _logs) = with_logs(9, 8);
    let mut reader = read(&run);

    let ground = "getComputedStyle(document.querySelector('.frames')).backgroundColor";
    let day = reader.browser.text(ground);
    reader.browser.media("screen", "dark");
    assert_ne!(reader.browser.text(ground), day);

    let (_directory, page) = write(&run);
    assert_readable(&mut reader.browser, &page);
    let width = reader.browser.value("document.documentElement.scrollWidth");
    assert!(width.as_f64().expect("a width") <= 390.0, "{width} wide");
}

#[test]
#[ignore = "needs Chromium"]
fn two_hundred_steps_on_nine_nodes_open_within_two_seconds() {
    let (run, _logs) = with_logs(9, 200);
    let mut reader = read(&run);
    let count = "document.querySelectorAll('.frame').length";
    assert_eq!(reader.browser.value(count), 200);

    // The machine may be busy with other work, so the best of several openings counts.
    let mut ready_ms = f64::MAX;
    for _ in 0..5 {
        reader.browser.open(&reader.url);
        let mark = reader
            .browser
            .value("performance.getEntriesByName('ready')[0].startTime");
        ready_ms = ready_ms.min(mark.as_f64().expect("milliseconds"));
    }
    println!("ready after {ready_ms:.0} ms");
    assert!(ready_ms < 2_000.0 && reader.shows(".frame.wrong .lines li"));
    reader.calm();
}
