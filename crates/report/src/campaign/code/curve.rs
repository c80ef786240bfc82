//! The curve that shows whether more time still reaches more functions.

use maud::{Html, html};

use crate::units::{count, counted, round};
use verdict::findings::coverage::Listing;

/// The labels are HTML, so the plot can stretch to any width without distorting them.
pub(super) fn figure(listing: &Listing<'_>) -> Html {
    let Some(&(last_gain_s, reached)) = listing.curve.last() else {
        return html! {};
    };
    let earlier_s = listing.build.earlier_s;
    let measured_s = listing.build.measured_s().max(1);

    let across = |second: u32| format!("{:.1}", 100.0 * f64::from(second) / f64::from(measured_s));
    let mut line = String::from("M0 100");
    for (second, so_far) in &listing.curve {
        let down = 100.0 - 100.0 * *so_far as f64 / reached as f64;
        line += &format!("H{}V{down:.1}", across(*second));
    }
    line += "H100";

    html! {
        figure.curve {
            div.levels { span { (count(reached)) } span { "0" } }
            svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label="Reached functions over time" {
                path.area d={ (line) "V100Z" } {}
                path.line d=(line) {}
                @if earlier_s > 0 { path.tonight d={ "M" (across(earlier_s)) " 0V100" } {} }
            }
            div.times { @for second in [0, measured_s / 2, measured_s] { span { (time(second)) } } }
            figcaption {
                "The second half of the time added " b { (counted(listing.gained_after(measured_s / 2), "function")) } ". "
                "The last one came after " (time(last_gain_s)) "."
                @if earlier_s > 0 { " Tonight begins at the dashed line." }
            }
        }
    }
}

fn time(seconds: u32) -> String {
    round(u64::from(seconds) * 1_000_000_000)
}
