//! A sequence in plain words, for readers who do not know its text form.

use std::collections::BTreeSet;

use super::{Control, Event, Letter, Links, Means, Role, Roles, Sequence, Step};

impl Sequence {
    /// Returns one sentence for each step, such as `Cut off follower B.` Without `has_leader`, nodes have only letters.
    pub fn sentences(&self, has_leader: bool) -> Vec<String> {
        let mut narrator = Narrator {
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
    has_leader: bool,
    /// False once another node may lead than at the start.
    knows_roles: bool,
    /// Letters that an earlier sentence has used.
    introduced: BTreeSet<Letter>,
    /// The block that is in force.
    blocked: Option<(Means, &'a Links)>,
}

impl<'a> Narrator<'a> {
    fn sentence(&mut self, step: &'a Step) -> String {
        match step {
            Step::Block(means, links) => self.block(*means, links),
            Step::Heal => {
                self.blocked = None;
                "Restore all links".into()
            }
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
        let earlier = self.blocked.replace((means, links));

        if let (Means::Cut, Links::Around(nodes)) = (means, links)
            && let Some((Means::Cut, Links::Around(before))) = earlier
        {
            return format!(
                "Cut off {} instead of {}",
                self.nodes(nodes),
                self.nodes(before)
            );
        }

        let place = match links {
            Links::Around(nodes) if means == Means::Cut => self.nodes(nodes),
            Links::Around(nodes) => format!("between {} and the other nodes", self.nodes(nodes)),
            Links::From(nodes) => format!("from {} to the other nodes", self.nodes(nodes)),
            Links::To(nodes) => format!("from the other nodes to {}", self.nodes(nodes)),
            Links::Between(from, to) => {
                format!("between {} and {}", self.node(*from), self.node(*to))
            }
            Links::OneWay(from, to) => format!("from {} to {}", self.node(*from), self.node(*to)),
        };
        let verb = match (means, links) {
            (Means::Cut, Links::Around(_)) => "Cut off",
            (Means::Cut, _) => "Drop the messages",
            (Means::Hold, _) => "Hold back the messages",
            (Means::Reset, _) => "Reset and refuse the connections",
        };
        let rest = earlier.map_or("", |_| ", and restore all other links");
        format!("{verb} {place}{rest}")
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
                "Wait for new message number {number} from {} to {}, and hold it back during the next step",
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
        let letter = match role {
            Role::Named(letter) => letter,
            Role::Leader if self.has_leader => return "the current leader".into(),
            Role::Leader => return "a node of the majority".into(),
        };

        if !self.introduced.insert(letter) || !self.knows_roles {
            letter.to_string()
        } else if letter == Letter::A {
            format!("leader {letter}")
        } else {
            format!("follower {letter}")
        }
    }
}
