//! Tests that all plots zoom together, and that no text of a page is cut off or overlaps another.

use std::path::Path;
use std::process::Command;

use report::Run;
use serde_json::{Value, json};

use super::chromium::Chromium;
use super::fixture::{self, Wanted};
use super::{read, write};
use crate::switches::{coverage, run_in};

const PROBLEMS: &str = include_str!("layout.js");
const WINDOWS: [(u32, u32); 2] = [(1280, 800), (390, 844)];

/// Brings back the plots that a reader without scripts sees.
const STILL_PLOTS: &str = "document.documentElement.classList.remove('scripted');
    document.querySelectorAll('#live, #live-overview').forEach(live => { live.hidden = true; })";

/// Returns a run like that of the main command: many partitions of several shapes.
fn partitions() -> Run {
    let mut run = fixture::made(&Wanted {
        seconds: 60,
        latency_us: 100_000,
        faults: &["partition"],
    });

    let shapes = [
        "isolate-leader",
        "halves",
        "majorities-ring",
        "one-from-service",
    ];
    for (injection, shape) in run.injections.iter_mut().zip(shapes.into_iter().cycle()) {
        injection.shape = shape.into();
    }
    run
}

pub(super) fn assert_readable(browser: &mut Chromium, page: &Path) {
    browser.open(&format!("file://{}", page.display()));

    for preparation in ["", STILL_PLOTS] {
        browser.value(preparation);
        for (width, height) in WINDOWS {
            browser.size(width, height);
            assert_eq!(
                browser.value(PROBLEMS),
                json!([]),
                "{} in {width} pixels",
                page.display()
            );
        }
    }
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn a_drag_in_any_plot_zooms_all_plots() {
    let mut reader = read(&partitions());
    let pictures = |browser: &mut Chromium| -> Vec<Value> {
        let all = browser
            .value("[...document.querySelectorAll('canvas')].map(canvas => canvas.toDataURL())");
        all.as_array().expect("a list").clone()
    };
    let whole = pictures(&mut reader.browser);
    assert!(whole.len() > 8);

    for plot in ["#live-overview canvas", "#live canvas[aria-label^=Latency]"] {
        reader.drag(plot, 0.5, 0.6);
        let (from, to) = reader.stretch();
        assert!(
            (28.0..32.0).contains(&from) && (34.0..38.0).contains(&to),
            "{plot}: {from} to {to}"
        );

        let zoomed = pictures(&mut reader.browser);
        let unmoved = whole
            .iter()
            .zip(&zoomed)
            .position(|(before, after)| before == after);
        assert_eq!(unmoved, None, "{plot}");
        assert_eq!(reader.browser.value(PROBLEMS), json!([]));

        reader
            .browser
            .value("document.querySelector('#live-overview button').click()");
        reader.browser.settle();
        assert_eq!(reader.hash(), "");
    }
    reader.calm();
}

#[test]
#[ignore = "needs Chromium"]
fn no_text_of_a_report_or_a_night_is_cut_off_or_overlaps() {
    let mut browser = Chromium::start(1280, 800);
    for run in [partitions(), fixture::invalid(), fixture::unknown()] {
        let (_folder, page) = write(&run);
        assert_readable(&mut browser, &page);
    }

    // Real failures have longer texts than made-up ones, and stored ones are the same in each test.
    let stored = tempfile::tempdir().expect("a folder");
    let archive = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/released/d3b2de4b/stored.tar.xz"
    );
    let unpacked = Command::new("tar")
        .args(["xf", archive])
        .current_dir(&stored)
        .status();
    assert!(unpacked.expect("tar starts").success());

    for (command, page) in [
        ("report stale-read", "stale-read/report.html"),
        ("report crash-e87a", "crash-e87a/report.html"),
        ("merge campaign --out night", "night/index.html"),
    ] {
        let (code, said) = run_in(stored.path(), command);
        assert!(code < 64, "{said}");
        assert_readable(&mut browser, &stored.path().join(page));
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_first_screen_of_a_valid_report_shows_its_checks() {
    let mut reader = read(&fixture::valid());
    reader.browser.size(1280, 800);

    let are_in_view = "[...document.querySelectorAll('.checks dd')]
        .map(sentence => sentence.checkVisibility() && sentence.getBoundingClientRect().bottom < innerHeight)";
    let are_in_view = reader.browser.value(are_in_view);
    let are_in_view = are_in_view.as_array().expect("a list");
    assert!(
        !are_in_view.is_empty() && !are_in_view.contains(&json!(false)),
        "{are_in_view:?}"
    );
}

#[test]
#[ignore = "needs Chromium"]
fn the_search_finds_texts_that_are_cut_off_or_overlap() {
    let mut browser = Chromium::start(1280, 800);
    browser.value(
        "document.body.innerHTML = `<p style='width: 20px; overflow: hidden'>clipped</p>
            <p style='width: 20px; overflow: auto'>scrolled</p><p style='margin-left: 1260px'>outside</p>
            <svg><text x=290 y=20>label</text><text y=50>under</text><text y=54>over</text>
            <text x=280 y=90 textLength=15 lengthAdjust=spacingAndGlyphs>squeezed</text>
            <text x=150 y=120 textLength=200 lengthAdjust=spacingAndGlyphs>stretched</text></svg><canvas></canvas>`;
        onhashchange = () => Object.assign(document.querySelector('canvas').getContext('2d'), { textAlign: 'left' }).fillText('drawn', 290, 20)",
    );

    let expected = [
        r#""drawn" is cut off by its canvas"#,
        r#""clipped" is cut off by its p"#,
        r#""outside" is cut off by the window"#,
        r#""label" is cut off by its svg"#,
        r#""stretched" is cut off by its svg"#,
        r#""under" overlaps "over""#,
    ];
    assert_eq!(browser.value(PROBLEMS), json!(expected));
}

#[test]
#[ignore = "needs Chromium"]
fn a_night_lists_its_functions_readably_and_finds_one_by_name() {
    let directory = coverage::directory();
    coverage::night(directory.path(), "", "");

    let mut browser = Chromium::start(1280, 800);
    assert_readable(&mut browser, &directory.path().join("night/index.html"));

    let found = browser.text(
        "document.querySelector('#code input').value = 'SAVE settings';
        document.querySelector('#code input').dispatchEvent(new Event('input', { bubbles: true }));
        document.querySelector('#code .parts').innerText",
    );
    assert!(found.contains("save_settings\nnever reached"), "{found}");
    assert!(!found.contains("longer_copy"), "{found}");
}
