//! A sequence in plain words, for readers who do not know its text form.

use std::collections::BTreeSet;

use super::{Control, Event, Letter, Links, Means, Role, Roles, Sequence, Step};

/// Returns the name of the node that had a role in a step, given with its position from 1. `None` if that is unknown.
type NodeOf<'a> = &'a dyn Fn(usize, &Step, Role) -> Option<String>;

impl Sequence {
    /// Returns one sentence for each step, such as `Cut off follower n2.` A letter without a node stays a letter.
    pub fn sentences(&self, has_leader: bool, node_of: NodeOf<'_>) -> Vec<String> {
        let mut narrator = Narrator {
            node_of,
            steps: &self.steps,
            position: 0,
            has_leader,
            knows_roles: has_leader,
            introduced: BTreeSet::new(),
            blocked: None,
        };
        self.steps
            .iter()
            .map(|step| narrator.sentence(step) + ".")
            .collect()
    }
}

struct Narrator<'a> {
    node_of: NodeOf<'a>,
    steps: &'a [Step],
    /// Position of the current step, from 1.
    position: usize,
    has_leader: bool,
    /// False once another node may lead than at the start.
    knows_roles: bool,
    /// Letters that an earlier sentence has used.
    introduced: BTreeSet<Letter>,
    blocked: Option<Blocked<'a>>,
}

/// The blocks that are in force.
enum Blocked<'a> {
    One(Means, &'a Links),
    /// Steps have added or released single blocks.
    Several,
}

impl<'a> Narrator<'a> {
    fn sentence(&mut self, step: &'a Step) -> String {
        self.position += 1;
        match step {
            Step::Block(means, links) => self.block(*means, links),
            Step::AlsoBlock(means, links) => {
                self.blocked = Some(Blocked::Several);
                format!(
                    "{}, and leave the other links as they are",
                    self.blocking(*means, links)
                )
            }
            Step::Heal => {
                self.blocked = None;
                "Restore all links".into()
            }
            Step::Release(links) => {
                self.blocked = Some(Blocked::Several);
                format!("Restore only the links {}", self.place(links))
            }
            Step::Load { is_on: true } => "Start the workload".into(),
            Step::Load { is_on: false } => "Stop the workload".into(),
            Step::Process(control, nodes) => {
                let verb = match control {
                    Control::Crash => "Crash",
                    Control::Start => "Start",
                    Control::Restart => "Crash and restart",
                    Control::Pause => "Pause",
                    Control::Resume => "Resume",
                };
                format!("{verb} {}", self.nodes(nodes))
            }
            Step::Write { count: 1, node } => format!("Send a write to {}", self.node(*node)),
            Step::Write { count, node } => format!("Send {count} writes to {}", self.node(*node)),
            Step::Run {
                action,
                nodes,
                targets,
            } => {
                let mut sentence = format!("Run {action} on {}", self.nodes(nodes));
                if let Some(targets) = targets {
                    sentence += &format!(", with {} as the target", self.nodes(targets));
                    self.knows_roles = false;
                }
                sentence
            }
            Step::Wait(event) => self.wait(*event),
        }
    }

    fn block(&mut self, means: Means, links: &'a Links) -> String {
        let earlier = self.blocked.replace(Blocked::One(means, links));

        if let (Means::Cut, Links::Around(nodes)) = (means, links)
            && let Some(Blocked::One(Means::Cut, Links::Around(before))) = earlier
        {
            let now = self.nodes(nodes);

            // The role `leader` may have gone to another node since then.
            if before.listed().contains(&Role::Leader) {
                return format!("Cut off {now}, and restore all other links");
            }
            return format!("Cut off {now} instead of {}", self.nodes(before));
        }

        let rest = earlier.map_or("", |_| ", and restore all other links");
        self.blocking(means, links) + rest
    }

    fn blocking(&mut self, means: Means, links: &Links) -> String {
        let verb = match (means, links) {
            (Means::Cut, Links::Around(nodes)) => return format!("Cut off {}", self.nodes(nodes)),
            (Means::Cut, _) => "Drop the messages",
            (Means::Hold, _) => "Hold back the messages",
            (Means::Reset, _) => "Reset and refuse the connections",
        };
        format!("{verb} {}", self.place(links))
    }

    fn place(&mut self, links: &Links) -> String {
        match links {
            Links::Around(nodes) => format!("between {} and the other nodes", self.nodes(nodes)),
            Links::From(nodes) => format!("from {} to the other nodes", self.nodes(nodes)),
            Links::To(nodes) => format!("from the other nodes to {}", self.nodes(nodes)),
            Links::Between(from, to) => {
                format!("between {} and {}", self.node(*from), self.node(*to))
            }
            Links::OneWay(from, to) => format!("from {} to {}", self.node(*from), self.node(*to)),
        }
    }

    fn wait(&mut self, event: Event) -> String {
        if matches!(event, Event::Leader | Event::Service) {
            self.knows_roles = false;
        }

        match event {
            Event::Leader if !self.has_leader => "Wait for the time of a failover".into(),
            Event::Leader => "Wait until the majority has a leader".into(),
            Event::Service => "Wait until the majority acknowledges a write".into(),
            Event::CatchUp => "Wait until the connected nodes have caught up".into(),
            Event::Message { number, from, to } => format!(
                "Wait for message {number} from {} to {}, not counting heartbeats, and hold it back during the next step",
                self.node(from),
                self.node(to)
            ),
            Event::Time(time) => format!("Wait {} ms", time.as_millis()),
        }
    }

    fn nodes(&mut self, roles: &Roles) -> String {
        match roles {
            Roles::All => "all nodes".into(),
            Roles::These(roles) => {
                Vec::from_iter(roles.iter().map(|role| self.node(*role))).join(" and ")
            }
        }
    }

    /// Names a node. The first mention of a letter has the node's role too.
    fn node(&mut self, role: Role) -> String {
        let name = (self.node_of)(self.position, &self.steps[self.position - 1], role);
        let Role::Named(letter) = role else {
            return match (name, self.has_leader) {
                (Some(name), true) => format!("leader {name}"),
                (Some(name), false) => name,
                (None, true) => "the current leader".into(),
                (None, false) => "a node of the majority".into(),
            };
        };

        let name = name.unwrap_or_else(|| letter.to_string());
        if !self.introduced.insert(letter) || !self.knows_roles {
            name
        } else if letter == Letter::A {
            format!("leader {name}")
        } else {
            format!("follower {name}")
        }
    }
}
