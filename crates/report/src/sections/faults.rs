//! Section about faults: the injected faults, their measured effects, and the service that clients
//! got meanwhile.

use maud::{Html, ToHtml, html};

use crate::data::Data;
use crate::fault_groups::FaultGroup;
use crate::html::Table;
use crate::sections::{count, duration};
use crate::{fault_styles, units};
use records::run::injection::Injection;
use verdict::metrics::fault_windows::{Felt, Window, complement, union};
use verdict::metrics::operations::quantile;

/// Maximum number of faults in the table of single faults.
const ROWS: usize = 1_000;
/// Maximum number of faults in an unfolded table. A longer table is folded at first.
const FEW: usize = 12;

/// Returns the section.
pub fn faults(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    if data.faults().is_empty() {
        return Some(html! { p { "No faults were planned: the cluster was left alone." } });
    }
    Some(html! { (by_group(data)) (each(data, left_out)) })
}

/// The service that clients got under a group of faults.
#[derive(Default)]
struct Service<'a> {
    /// `None` for the time without faults.
    group: Option<FaultGroup<'a>>,
    injected: u64,
    with_effect: u64,
    with_outage: u64,
    felt: Felt,
    /// Sorted times from a heal to the next served operation.
    recoveries_ns: Vec<u64>,
}

impl<'a> Service<'a> {
    fn without_faults(data: &Data<'a>) -> Service<'a> {
        let quiet = complement(
            &union(&data.windows),
            data.samples.begin_ns,
            data.samples.end_ns,
        );
        Service {
            felt: Felt::over(&quiet, &data.samples, &data.outages),
            ..Service::default()
        }
    }

    fn under(data: &Data<'a>, group: FaultGroup<'a>) -> Service<'a> {
        let windows = group.windows(data);
        let mut service = Service {
            group: Some(group),
            felt: Felt::over(&union(&windows), &data.samples, &data.outages),
            ..Service::default()
        };

        for injection in data
            .run
            .injections
            .iter()
            .filter(|injection| group.has(injection))
        {
            service.injected += 1;
            service.with_effect += u64::from(injection.effect.is_some());
        }
        for window in &windows {
            let felt = Felt::during(window, &data.samples, &data.outages);
            service.with_outage += u64::from(felt.outage_ns > 0);
            service.recoveries_ns.extend(felt.recovery_ns);
        }
        service.recoveries_ns.sort_unstable();
        service
    }

    /// Returns the class and the heading of its row.
    fn heading(&self) -> (&'static str, Html) {
        match self.group {
            None => ("quiet", html! { "no fault" }),
            Some(group) if group.shape.is_some() => ("shape", html! { (group.label()) }),
            Some(FaultGroup { kind, .. }) => (
                "",
                html! { span.kind { (fault_styles::swatch(kind)) (kind) } },
            ),
        }
    }
}

/// Returns the service without faults, and under each kind of fault, followed by its shapes.
fn services<'a>(data: &Data<'a>) -> Vec<Service<'a>> {
    let mut services = vec![Service::without_faults(data)];
    for kind in data.faults() {
        let groups = [FaultGroup::whole(kind)]
            .into_iter()
            .chain(FaultGroup::shapes(data, kind));
        services.extend(groups.map(|group| Service::under(data, group)));
    }
    services
}

fn by_group(data: &Data<'_>) -> Table {
    let shortest = units::round(data.outages.shortest_ns);
    let mut table = Table::new(
        format!(
            "Service for clients, by kind of fault. Operations and outages count for the faults that acted when they began. In an outage, no client got an answer for at least {shortest}."
        ),
        &[
            "While",
            "#Injected",
            "#With effect",
            "#With outage",
            "#Longest outage",
            "#Outage in all",
            "#Served",
            "#fail",
            "#info",
            "#p50",
            "#p99",
            "#Heal to first ok, median",
            "#worst",
        ],
    );

    let services = services(data);
    let all_felt = || services.iter().map(|service| &service.felt);
    let longest_ns = all_felt().map(|felt| felt.longest_outage_ns).max();
    let slowest_ns = all_felt().filter_map(|felt| felt.p99_ns).max();

    for service in &services {
        let (class, heading) = service.heading();
        let felt = &service.felt;
        table.push_with_class(
            class,
            &[
                &heading,
                &count(service.injected),
                &count(service.with_effect),
                &count(service.with_outage),
                &meter(positive(felt.longest_outage_ns), longest_ns),
                &duration(positive(felt.outage_ns)),
                &count(felt.counts.served()),
                &count(felt.counts.fail),
                &count(felt.counts.info),
                &duration(felt.p50_ns),
                &meter(felt.p99_ns, slowest_ns),
                &duration(quantile(&service.recoveries_ns, 0.5)),
                &duration(service.recoveries_ns.last().copied()),
            ],
        );
    }
    table
}

fn positive(ns: u64) -> Option<u64> {
    (ns > 0).then_some(ns)
}

/// Returns a duration on a bar, which compares it with the highest of its column.
fn meter(ns: Option<u64>, highest_ns: Option<u64>) -> Html {
    let percent = ns.unwrap_or(0).saturating_mul(100) / highest_ns.unwrap_or(0).max(1);
    html! { span.meter style={ "--share:" (percent) "%" } { (duration(ns)) } }
}

/// Returns a table of all single faults. It is folded if there are many.
fn each(data: &Data<'_>, left_out: &mut Vec<String>) -> Html {
    let injections = &data.run.injections;
    if injections.is_empty() {
        return html! { p { "None was inflicted." } };
    }
    let mut table = Table::new(
        "Each fault: its target, its measured effect, and what clients felt. Latencies are those of operations invoked in the second before it, while it acted, and in the second after its heal.",
        &[
            "Injection",
            "Measured effect",
            "#From",
            "#Lasted (asked for)",
            "#Outage",
            "#Served",
            "#fail",
            "#info",
            "#p50 before, during, after",
            "#p99 before, during, after",
            "#Heal to first ok",
        ],
    );
    for injection in injections.iter().take(ROWS) {
        let window = data.windows.iter().find(|w| w.injection.id == injection.id);
        let class = if injection.effect.is_some() {
            ""
        } else {
            "idle"
        };
        let name = html! { (injection.id) " " (injection.fault) " " (injection.shape) br; small { (injection.description) } };
        let cells = injection_cells(data, injection, window);

        let mut row: Vec<&dyn ToHtml> = vec![&name];
        row.extend(cells.iter().map(|cell| cell as &dyn ToHtml));
        table.push_with_class(class, &row);
    }
    if injections.len() > ROWS {
        left_out.push(format!(
            "{} beyond the first {} in the table of faults: injuries.jsonl has them all.",
            units::counted((injections.len() - ROWS) as u64, "injected fault"),
            units::count(ROWS as u64)
        ));
    }

    html! {
        details open[injections.len() <= FEW] {
            summary { (units::counted(injections.len(), "injected fault")) " one by one" }
            (table)
        }
    }
}

fn injection_cells(
    data: &Data<'_>,
    injection: &Injection,
    window: Option<&Window<'_>>,
) -> Vec<String> {
    let asked = injection.planned_ns[1].saturating_sub(injection.planned_ns[0]);
    let asked = units::duration(asked);
    let Some(window) = window else {
        let mut cells = vec![effect(injection), units::moment(injection.planned_ns[0])];
        cells.push(format!("– ({asked})"));
        cells.resize(10, "–".into());
        return cells;
    };
    let felt = Felt::during(window, &data.samples, &data.outages);
    let (p50_ns, p99_ns) = Felt::before(window, &data.samples);
    let (p50_after_ns, p99_after_ns) = Felt::after(window, &data.samples);
    let three = |all: [Option<u64>; 3]| all.map(duration).join(", ");
    let lasted = units::duration(window.to_ns - window.from_ns);
    vec![
        effect(injection),
        units::moment(window.from_ns),
        format!("{lasted} ({asked})"),
        duration(positive(felt.longest_outage_ns)),
        count(felt.counts.served()),
        count(felt.counts.fail),
        count(felt.counts.info),
        three([p50_ns, felt.p50_ns, p50_after_ns]),
        three([p99_ns, felt.p99_ns, p99_after_ns]),
        duration(felt.recovery_ns),
    ]
}

fn effect(injection: &Injection) -> String {
    match (
        fault_styles::effect(injection),
        injection.error.as_ref().or(injection.failure.as_ref()),
    ) {
        (Some(effect), None) => effect,
        (Some(effect), Some(error)) => format!("{effect}; but: {error}"),
        (None, Some(error)) => format!("not counted: {error}"),
        (None, None) => "no measurable effect, not counted".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::fixture;

    #[test]
    fn each_shape_of_a_partition_gets_its_own_operations_and_outages() {
        let mut run = fixture::valid();
        for injection in run.injections.iter_mut().take(5) {
            injection.shape = "bridge".into();
        }
        let data = Data::new(&run);
        let services = services(&data);

        let labels: Vec<&str> = services
            .iter()
            .filter_map(|service| Some(service.group?.label()))
            .collect();
        assert_eq!(
            labels[..5],
            ["partition", "isolate-leader", "bridge", "kill", "pause"]
        );

        let [whole, isolated, bridged] = [1, 2, 3].map(|row| &services[row].felt);
        let bridge = data.windows[0];
        let invoked = data
            .samples
            .iter()
            .filter(|sample| (bridge.from_ns..bridge.to_ns).contains(&sample.start_ns));
        assert_eq!(bridged.counts.total(), invoked.count() as u64);
        assert_eq!(
            whole.counts.total(),
            isolated.counts.total() + bridged.counts.total()
        );

        assert!(whole.outage_ns > 0);
        assert_eq!(whole.outage_ns, isolated.outage_ns + bridged.outage_ns);
    }
}
