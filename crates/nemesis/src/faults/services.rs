//! The nodes at which a fault may aim. Each injection chooses its targets within one group of services.

use super::prelude::*;
use super::targets::needs_roles;
use console::closest::closest;
use databases::Capabilities;
use records::faults::Family;
use records::plan::layout::{FaultClass, Layout, ONLY, Service};

/// The setting `service`, which every fault has.
pub const SERVICE: Setting = Setting::new("service", Kind::Text, "")
    .about("only this one of a system file's services")
    .otherwise("any service");

impl View {
    /// Returns the view of a database before it starts, with this value of `--nodes`.
    pub fn of(database: &Capabilities, size: u16) -> View {
        View {
            actions: database.actions.clone(),
            promises: database.promises.clone(),
            is_administered: database.white_box.is_some(),
            ..View::from(database.layout(size))
        }
    }

    /// Returns all nodes whose links the fault may disturb.
    pub(super) fn hosts(&self) -> Vec<NodeId> {
        [&self.nodes[..], &self.outside].concat()
    }

    /// Checks that the group has a role.
    fn check(&self, role: &Role) -> Result<(), String> {
        let (total, size) = (self.layout.total(), self.nodes.len());
        match role {
            Role::Node(node) if self.layout.nodes_of(&node.to_string()).is_ok() => Ok(()),
            Role::Node(node) if !(1..=total).contains(&node.0) => {
                Err(format!("there is no {node}: the nodes are n1 to n{total}"))
            }
            Role::Follower(number) if *number >= size => Err(match size {
                1 => format!("there is no f{number}: a cluster of one node has no followers"),
                2 => format!("there is no f{number}: the only follower is f1"),
                _ => format!(
                    "there is no f{number}: the followers are f1 to f{}",
                    size - 1
                ),
            }),
            Role::Service(name, number) => match (self.layout.nodes_of(name)?.len(), *number) {
                (last, Some(number)) if number > last => Err(format!(
                    "there is no {name}.{number}: the last one is {name}.{last}"
                )),
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }
}

impl From<Layout> for View {
    fn from(layout: Layout) -> View {
        View {
            layout,
            ..View::default()
        }
    }
}

impl Fault {
    fn is_of(&self, class: FaultClass) -> bool {
        let uses_links = matches!(self.needs, Capability::Links | Capability::Clients);
        // Scenarios and failpoints also pause nodes and cut them off.
        let has_steps = self.ends_nodes && (uses_links || self.needs == Capability::Tracing);
        match class {
            FaultClass::Network => uses_links || has_steps,
            FaultClass::Kill => self.ends_nodes,
            FaultClass::Pause => self.style.0 == Family::Halted || has_steps,
        }
    }

    /// Returns true if a service may be at the other end of the links that the fault disturbs.
    fn may_involve(&self, service: &Service) -> bool {
        service.gets(FaultClass::Network) || service.faults && !self.is_of(FaultClass::Network)
    }
}

impl Settings {
    /// Returns one view for each group at which the fault can aim. They have no roles yet.
    ///
    /// # Errors
    /// There is no such group, or the settings name a node that the fault must not hit. The text has the reason.
    pub fn views(&self, whole: &View) -> Result<Vec<View>, String> {
        super::excluded::admit(self, whole)?;
        let layout = &whole.layout;
        let (relative, fixed): (Vec<Role>, Vec<Role>) = (self.roles().into_iter())
            .partition(|role| matches!(role, Role::Leader | Role::Follower(_)));
        self.check_target_names(layout)?;
        fixed.iter().try_for_each(|role| whole.check(role))?;
        let named = self.cast(&fixed, whole);
        let may_hit = |node: NodeId| self.may_hit(node, named.contains(&node), whole);
        let are_targets = matches!(self.values.get(TARGETS.name), Some(Value::Roles(_)));
        // The other end of a link may belong to any service that is not exempt.
        let must_fit =
            |node: &&NodeId| are_targets || !self.fault.may_involve(layout.service_of(**node));
        (named.iter().filter(must_fit)).try_for_each(|node| may_hit(*node))?;
        let asked = match self.spec.text(SERVICE.name) {
            Some(name) => layout.nodes_of(name)?,
            None => layout.nodes_where(|_| true),
        };
        let everyone = those_that(asked, |node| may_hit(*node))?;
        let mut groups = Vec::from_iter(layout.groups().into_iter().map(|group| group.nodes));
        groups
            .iter_mut()
            .for_each(|nodes| nodes.retain(|node| everyone.contains(node)));
        groups.retain(|nodes| !nodes.is_empty());
        let meant = if needs_roles(self) {
            layout.led()
        } else {
            named
        };
        let is_meant = |nodes: &Vec<NodeId>| nodes.iter().any(|node| meant.contains(node));
        if groups.iter().any(is_meant) {
            groups.retain(is_meant);
        }
        let views = groups.into_iter().map(|nodes| {
            let mut outside = layout.nodes_where(|service| self.fault.may_involve(service));
            outside.retain(|node| !nodes.contains(node));
            View {
                nodes,
                outside,
                everyone: everyone.clone(),
                ..whole.clone()
            }
        });
        those_that(views.collect(), |view| {
            // A fault that needs two nodes only needs a link, which may lead to another service.
            let size = view.nodes.len().max(view.hosts().len().min(2));
            if let Some(reason) = self.fault.unsupported_reason(size as u16) {
                return Err(format!("{} makes no sense here: {reason}", self.name()));
            }
            if self.fault.changes_members && view.nodes != layout.led() {
                return Err("it must be free to hit all nodes among which the leader is".into());
            }
            relative.iter().try_for_each(|role| view.check(role))?;
            (self.fault.admits)(self, view)
        })
    }

    /// Returns the nodes in these roles. If only one service has the fault's program or action, `n2` of the first service
    /// stands for the second node of that one. So faults keep their meaning when a file's programs become services.
    pub(super) fn cast(&self, roles: &[Role], view: &View) -> Vec<NodeId> {
        let layout = &view.layout;
        let owners = layout.nodes_where(|service| match self.spec.text(PROGRAM.name) {
            Some(program) => service.programs.iter().any(|own| own == program),
            None => view
                .actions
                .get(self.name())
                .is_some_and(|action| action.runs_on(service)),
        });
        let is_one_service = (0..owners.len()).all(|at| layout.position(owners[at]) == at);

        let meant = |role: &Role| {
            if let Role::Node(node) = *role
                && is_one_service
                && let Some(owner) = usize::from(node.0)
                    .checked_sub(1)
                    .and_then(|at| owners.get(at))
                && layout.position(node) == layout.position(*owner)
            {
                Role::Node(*owner)
            } else {
                role.clone()
            }
        };
        view.cast(&Vec::from_iter(roles.iter().map(meant)))
    }

    /// Refuses a target that is neither a shape nor a service.
    fn check_target_names(&self, layout: &Layout) -> Result<(), String> {
        let Some(Value::Roles(roles)) = self.values.get(TARGETS.name) else {
            return Ok(());
        };
        for role in roles {
            if let Role::Service(name, None) = role
                && layout.nodes_of(name).is_err()
            {
                let services = layout
                    .services()
                    .iter()
                    .map(|service| &*service.name)
                    .filter(|name| *name != ONLY);
                let known = Vec::from_iter(Shape::WORDS.iter().copied().chain(services));
                let meant = closest(name, &known).map(|word| format!("did you mean '{word}'? "));
                return Err(format!(
                    "targets={name}: {}choose from {}, or nodes such as n1+n3",
                    meant.unwrap_or_default(),
                    known.join(", ")
                ));
            }
        }
        Ok(())
    }

    /// Checks that a node may be a target. `is_named` is true if the settings name the node itself.
    fn may_hit(&self, node: NodeId, is_named: bool, whole: &View) -> Result<(), String> {
        let (layout, service) = (&whole.layout, whole.layout.service_of(node));
        let (name, asked) = (&service.name, self.spec.text(SERVICE.name));
        let lacks = |program: &&str| {
            layout.has_several() && !service.programs.iter().any(|own| own == program)
        };
        let has_action =
            (whole.actions.get(self.name())).is_none_or(|action| action.runs_on(service));
        // The mark of a port is a wish for this fault, which leaves the server itself alone.
        let is_on_requests = self.fault.needs == Capability::Requests;
        Err(if is_on_requests && service.http.is_empty() {
            format!("the service {name} marks no port with http")
        } else if !service.faults && !is_on_requests {
            format!("the service {name} is exempt from faults")
        } else if service
            .exempt_from
            .iter()
            .any(|class| self.fault.is_of(*class))
        {
            format!("the service {name} is exempt from {}", self.name())
        } else if let Some(asked) = asked.filter(|asked| !service.is_named(asked)) {
            format!("{node} belongs to {name}, not to {asked}")
        } else if service.spared && self.fault.ends_nodes && asked.is_none() && !is_named {
            format!(
                "{name} runs the test's commands, so only service={name} or --may-kill {name} ends its nodes"
            )
        } else if let Some(program) = self.spec.text(PROGRAM.name).filter(lacks) {
            format!("the service {name} has no program {program}")
        } else if !has_action {
            format!("it is no action of the service {name}")
        } else if self.fault.needs == Capability::Clients
            && !service.has_clients
            && layout.serving() > 0
        {
            format!("no client talks to the service {name}")
        } else {
            return Ok(());
        })
    }
}

/// Keeps those that pass a check. If none does, the error has all their reasons.
fn those_that<T>(
    mut all: Vec<T>,
    check: impl Fn(&T) -> Result<(), String>,
) -> Result<Vec<T>, String> {
    let mut reasons = Vec::new();
    all.retain(|one| check(one).map_err(|reason| reasons.push(reason)).is_ok());
    reasons.dedup();
    match all.is_empty() {
        true => Err(reasons.join("; ")),
        false => Ok(all),
    }
}

#[cfg(test)]
pub mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::faults::FAULTS;
    use records::plan::FaultPlan;
    use records::plan::layout::HttpPort;

    /// n1 to n3 are `db`, n4 to n6 the group `store`, n7 is a `router`, n8 is spared, and n9 exempt.
    pub fn layout() -> Layout {
        let names = ["db", "s1", "s2", "s3", "router", "driver", "objects"];
        let services = names.map(|name| Service {
            name: name.into(),
            group: if name.starts_with('s') { "store" } else { name }.into(),
            nodes: if name == "db" { 3 } else { 1 },
            faults: name != "objects",
            spared: name == "driver",
            has_clients: name == "db",
            has_leader: name == "db",
            is_tested: name == "db",
            http: Vec::from_iter((name == "db").then_some(HttpPort::Client)),
            programs: Vec::from_iter((name == "router").then(|| "proxy".into())),
            ..Service::default()
        });
        Layout::new(&services, 9)
    }

    fn drawn(text: &str) -> Vec<(FaultPlan, usize)> {
        let (settings, rng) = (parsed(text), &mut StdRng::seed_from_u64(1));
        let whole = View::from(layout());
        let views = settings.views(&whole).unwrap();
        Vec::from_iter(
            views
                .iter()
                .cycle()
                .take(120)
                .map(|view| settings.plan(view, rng)),
        )
    }

    fn hit(text: &str) -> Vec<u16> {
        let targets = drawn(text).into_iter().flat_map(|(plan, _)| plan.targets);
        Vec::from_iter(BTreeSet::from_iter(targets.map(|node| node.0)))
    }

    #[test]
    fn no_fault_touches_an_exempt_service_or_ends_a_spared_one() {
        for fault in FAULTS {
            for (plan, down) in drawn(fault.name) {
                assert!(
                    !plan.targets.contains(&NodeId(9))
                        && !plan.parameters.to_string().contains("n9"),
                    "{plan:?}"
                );
                let ends = down > 0 && fault.style.0 != Family::Halted;
                assert!(!ends || !plan.targets.contains(&NodeId(8)), "{plan:?}");
            }
            assert_eq!(
                hit(&format!("{}:service=db", fault.name)),
                [1, 2, 3],
                "{}",
                fault.name
            );
        }
    }

    #[test]
    fn a_service_gets_only_the_faults_from_which_it_is_not_exempt() {
        for (class, barred) in [
            (FaultClass::Network, "partition"),
            (FaultClass::Kill, "kill"),
            (FaultClass::Pause, "pause"),
        ] {
            let mut services = layout().services().to_vec();
            services[4].exempt_from.insert(class);
            let whole = View::from(Layout::new(&services, 9));

            for fault in ["partition", "kill", "pause"] {
                let view = &parsed(fault).views(&whole).unwrap()[0];
                let reached = if fault == "partition" {
                    &view.outside
                } else {
                    &view.everyone
                };
                assert_eq!(
                    reached.contains(&NodeId(7)),
                    fault != barred,
                    "{class:?}, {fault}"
                );
            }
        }
    }

    #[test]
    fn settings_choose_the_service() {
        for (text, nodes) in [
            ("kill", &[1, 2, 3, 4, 5, 6, 7][..]),
            ("kill:service=store", &[4, 5, 6]),
            ("kill:service=s2", &[5]),
            ("kill:s2+router", &[5, 7]),
            ("kill:store.3+n8", &[6, 8]),
            ("kill:service=driver", &[8]),
            ("kill:program=proxy", &[7]),
            ("kill:n1:program=proxy", &[7]),
            ("kill:f1", &[2]),
            ("kill:f1:service=store", &[5]),
            ("partition:service=router", &[7]),
            ("handover", &[1, 2, 3, 4, 5, 6]),
        ] {
            assert_eq!(hit(text), nodes, "{text}");
        }
        assert!(drawn("kill:all").iter().all(|(_, down)| *down == 7));
        assert!(drawn("kill:minority").iter().all(|(_, down)| *down == 1));
    }

    #[test]
    fn partitions_cut_between_services() {
        let links = |text| {
            BTreeSet::from_iter(
                drawn(text)
                    .iter()
                    .map(|(plan, _)| plan.parameters["links"].as_array().unwrap().len()),
            )
        };
        assert_eq!(links("partition:cut=db|store"), [18].into());
        assert_eq!(links("partition:cut=leader>store"), [3].into());
        assert_eq!(links("partition:isolate-leader"), [14].into());
        assert_eq!(links("partition:services:service=db"), [6, 18].into());
        assert_eq!(
            links("partition:one-from-service:service=db"),
            [2, 6].into()
        );
        assert!(!links("partition").contains(&0));
        assert!(
            drawn("partition")
                .iter()
                .any(|(plan, _)| plan.shape == "services")
        );
    }

    #[test]
    fn a_fault_that_cannot_aim_says_why() {
        let refusal = |text, layout: Layout| parsed(text).views(&layout.into()).unwrap_err();
        for (text, words) in [
            ("kill:service=stor", "'store'"),
            ("kill:service=objects", "exempt"),
            ("pause:n9", "exempt"),
            ("kill:leeder", "did you mean 'leader'"),
            ("kill:ruter", "did you mean 'router'"),
            ("partition:cut=db|objects", "exempt"),
            ("hold:links=boss>f1", "boss"),
            ("kill:n1:service=store", "belongs to db"),
            ("kill:n2:program=proxy", "no program proxy"),
            ("kill:store.4", "store.3"),
            ("kill:n10", "n1 to n9"),
            ("hold:links=leader>f3", "the followers are f1 to f2"),
            ("wipe:service=router", "three nodes"),
            ("membership:service=store", "leader"),
        ] {
            let said = refusal(text, layout());
            assert!(said.contains(words), "{text}: {said}");
        }
        assert!(refusal("partition:services", Layout::single(3)).contains("two services"));
    }
}
