//! Plot of the version that each node ran during an upgrade.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::Panel;
use crate::plots::canvas::Screen;
use crate::plots::strip::{Bar, Row, strip};
use records::run::upgrade;

/// Returns the plot, with a row for each node. `None` if no node was upgraded.
pub fn panel(data: &Data<'_>) -> Option<Panel> {
    let versions = upgrade::versions(&data.run.injections)?;
    let (old, new) = (Colour::STALL, Colour::node(0));
    let row = |node: &String| {
        let switches_ns = upgrade::switches_ns(node, &data.run.injections, &data.run.observations);
        let edges_ns = [&[0], &switches_ns[..], &[data.end_ns]].concat();
        let periods = edges_ns.windows(2).zip([old, new].into_iter().cycle());
        let bars = periods
            .map(|(period, colour)| Bar::new(period[0], period[1], colour, 0.75))
            .collect();
        let label = data.label(node);
        Row { label, bars }
    };
    let tested = data
        .run
        .plan
        .layout()
        .nodes_where(|service| service.is_tested);
    let rows: Vec<Row> = tested.iter().map(|node| row(&node.to_string())).collect();
    let svg = strip(data, Screen::Wide, 30, &rows);
    let legend = vec![(old, versions.from), (new, versions.to)];
    Some(Panel::new("Version", "The program that each node ran.", svg).with_legend(legend))
}
