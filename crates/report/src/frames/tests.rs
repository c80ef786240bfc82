//! Tests that all outputs show the same frames.

use super::*;
use crate::document;
use verdict::fixture::register::account_of;
use verdict::fixture::sequence::stale_read;

#[test]
fn the_terminal_shows_what_has_changed_and_the_whole_wrong_frame() {
    let account = account_of(&stale_read(3, 4).run());

    let expected = [
        "these steps led to the failure (t: term, @: log index):",
        "     step         n1            n2                           n3",
        "     before       leader t1 @1  t1 @1                        t1 @1",
        "  1  cut n2                     cut off",
        "  2  write at n1  @2            @2                           @2",
        "! 3  wait 100ms                 cut off t1 @2 read no value",
        "first wrong: after step 3 (wait 100ms), the value read at n2.",
    ];
    assert_eq!(document::lines(&in_short(&account, 10)), expected);
}

#[test]
fn many_steps_on_many_nodes_fit_a_terminal() {
    let account = account_of(&stale_read(9, 200).run());
    let lines = document::lines(&in_short(&account, 5));

    assert!(lines[0].contains("5 of 199 shown"));
    assert!(lines[1].contains("n2") && lines.len() == 8, "{lines:#?}");
    assert!(lines[1..].iter().all(|line| line.chars().count() <= WIDEST));
}

#[test]
fn the_page_and_its_bug_report_mark_the_same_frame_and_list_no_later_step() {
    let page = crate::render(&stale_read(3, 4).run());

    for part in [
        "<dt>First wrong</dt><dd>After step 3 (wait 100ms), the value read at n2.",
        "**First wrong:** after step 3 (wait 100ms), the value read at n2.",
        "<mark class=\"wrong\">read no value</mark>",
        " s | **Wait 100 ms** |",
        "<b>n1 → n3</b><span>101 bytes",
        "1 more step that had not begun",
    ] {
        assert!(page.replace(" class=\"\"", "").contains(part), "{part}");
    }
    assert!(!page.contains("Crash follower") && !page.contains("follower B"));
}
