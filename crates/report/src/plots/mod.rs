//! Plots over a common time axis, drawn as SVG with the crate `plotters`. A panel consists of a
//! title, a legend and a drawing.

mod availability;
mod bands;
mod bins;
mod canvas;
mod clock;
mod lag;
mod latency;
mod outages;
mod overview;
mod quantiles;
mod rate;
mod roles;
mod strip;
mod versions;

pub use crate::plots::bands::{MOST_SHADED, definitions};
pub use crate::plots::overview::overview;

use maud::{Html, Output, ToHtml, html};

use crate::data::Data;
use crate::palette::Colour;

/// Drawing, with the texts that explain it.
pub struct Panel {
    /// Title of the panel.
    pub title: String,
    /// Explanation in one sentence. Screen readers use it as the description of the drawing.
    pub about: String,
    /// Colours and their meaning.
    pub legend: Vec<(Colour, String)>,
    /// Drawing as SVG, or the reason why it could not be drawn.
    pub svg: Result<String, String>,
    /// Sentence about the data that the drawing leaves out. `None` if it shows all data.
    pub left_out: Option<String>,
}

impl Panel {
    /// Creates a panel whose drawing shows all data.
    fn new(title: &str, about: &str, svg: Result<String, String>) -> Panel {
        Panel {
            title: title.into(),
            about: about.into(),
            legend: Vec::new(),
            svg,
            left_out: None,
        }
    }

    fn with_legend(self, legend: Vec<(Colour, String)>) -> Panel {
        Panel { legend, ..self }
    }
}

/// Returns the colour and the name of each node.
fn node_legend(data: &Data<'_>) -> Vec<(Colour, String)> {
    (data.nodes.iter().enumerate())
        .map(|(at, node)| (Colour::node(at), data.names.of(node).into()))
        .collect()
}

impl ToHtml for Panel {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! {
            figure.panel {
                figcaption {
                    h3 { (self.title) }
                    @if !self.legend.is_empty() {
                        ul.legend {
                            @for (colour, meaning) in &self.legend {
                                li { i style={ "background:" (colour.css()) } {} (meaning) }
                            }
                        }
                    }
                    p { (self.about) }
                }
                @match &self.svg {
                    // `plotters` has escaped the labels.
                    Ok(svg) => { div role="img" aria-label={ (self.title) ": " (self.about) } { (Html::from_already_escaped(svg.clone())) } }
                    Err(why) => { p { "This plot could not be drawn: " (why) "." } }
                }
            }
        });
    }
}

/// Returns all panels for which the run has data, in the order of the page.
pub fn panels(data: &Data<'_>) -> Vec<Panel> {
    let mut panels = Vec::new();
    panels.extend(bands::panel(data, canvas::Screen::Wide, None));
    panels.extend(latency::panels(data));
    panels.extend(quantiles::panel(data));
    panels.extend(rate::panel(data));
    panels.extend(availability::panel(data));
    panels.extend(roles::panel(data));
    panels.extend(versions::panel(data));
    panels.extend(lag::panel(data));
    panels.extend(clock::panels(data));
    panels
}

/// Returns the panels one below the other. On a narrow screen they scroll sideways together.
pub fn stack(panels: &[Panel]) -> Html {
    html! {
        div.scroll.axis tabindex="0" role="group" aria-label="plots over time" {
            div.panels { @for panel in panels { (panel) } }
        }
    }
}
