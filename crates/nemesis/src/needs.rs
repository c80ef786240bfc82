//! The ways in which a fault can act, and what each takes from the database, the machine and the links.

use sandbox::links::LinkBackend;

use crate::faults::Fault;
use databases::Capabilities;
use records::faults::Capability;

/// What a fault can need of the machine. `ordeal doctor` tries each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Facility {
    /// Stopping and killing children.
    Signals,
    /// Limits on the resources of children.
    Prlimit,
    /// Addresses for links.
    Loopback,
    /// The preloaded library.
    Library,
    /// Private clocks.
    Clocks,
    /// Disks of the harness.
    Disks,
    /// Breakpoints in children.
    Tracing,
}

/// One way in which a fault can act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Way {
    /// What the database must have. `None` if any database will do.
    pub database: Option<Capability>,
    /// What the machine must allow.
    pub machine: Option<Facility>,
    /// What the links must be. `None` if the fault does not act on links.
    pub links: Option<LinkBackend>,
}

impl Way {
    /// Returns whether the database allows this way, in a run with the right links.
    pub fn suits(&self, database: &Capabilities) -> bool {
        self.database.is_none_or(|need| database.has(need))
            && (!self.is_by_packets() || database.links.contains(&LinkBackend::Packets))
    }

    /// Returns whether it acts on packet links.
    pub fn is_by_packets(&self) -> bool {
        self.links == Some(LinkBackend::Packets)
    }
}

/// Returns the ways of a fault. A run takes the first one that it can.
pub fn ways(fault: &Fault) -> Vec<Way> {
    let way = |database, machine, links| Way {
        database,
        machine,
        links,
    };
    let own = |machine| way(Some(fault.needs), machine, None);
    let any = |machine| way(None, Some(machine), None);
    let library = way(Some(Capability::Preload), Some(Facility::Library), None);
    match fault.needs {
        Capability::Signals => vec![own(Some(Facility::Signals))],
        Capability::Limits | Capability::Memory => vec![own(Some(Facility::Prlimit))],
        Capability::Membership | Capability::Checksums | Capability::Requests => vec![own(None)],
        Capability::Clocks => vec![any(Facility::Clocks)],
        Capability::Tracing => vec![any(Facility::Tracing)],
        Capability::Disk => vec![any(Facility::Disks)],
        Capability::Preload => vec![library],
        Capability::Files => vec![library, any(Facility::Disks)],
        Capability::Links | Capability::Frames | Capability::Clients => {
            let on = |database, links| way(database, Some(Facility::Loopback), Some(links));
            // The switch disturbs packets of any database, but does not know what they contain.
            let has_network = (fault.needs == Capability::Clients).then_some(fault.needs);
            let packets = fault
                .acts_on_packets
                .then(|| on(has_network, LinkBackend::Packets));
            let proxies = on(Some(fault.needs), LinkBackend::Proxies);
            [proxies].into_iter().chain(packets).collect()
        }
    }
}

/// Returns the first way of a fault that suits the database. `None` if the fault cannot act on it.
pub fn way_on(fault: &Fault, database: &Capabilities) -> Option<Way> {
    ways(fault).into_iter().find(|way| way.suits(database))
}

/// Returns true if the fault can act on some cluster of the database.
pub fn can_act_on(fault: &Fault, database: &Capabilities) -> bool {
    let most_nodes = database.layout(database.max_nodes).total();
    way_on(fault, database).is_some() && fault.unsupported_reason(most_nodes).is_none()
}

/// Says in a few words what a fault needs, for lists.
pub fn in_words(fault: &Fault) -> String {
    let or_packets = ways(fault).iter().any(Way::is_by_packets);
    match or_packets && !Capabilities::default().has(fault.needs) {
        true => format!("{}, or packets", fault.needs),
        false => fault.needs.to_string(),
    }
}
