//! The repairs that Ordeal makes at the end of every sequence, as steps.
//!
//! A bug often acts when a node comes back. A reader must then find that start among the steps.

use super::{Control, Role, Roles, Sequence, Step};

impl Sequence {
    /// Returns the steps that end the faults which the last step leaves in force, in the order of the player.
    pub fn ending(&self) -> Vec<Step> {
        let mut ending = Vec::from_iter(self.leaves_links_blocked().then_some(Step::Heal));

        for (harm, repair) in [
            (Control::Pause, Control::Resume),
            (Control::Crash, Control::Start),
        ] {
            let nodes = self.left_by(harm, repair);
            ending.extend(nodes.map(|nodes| Step::Process(repair, nodes)));
        }
        ending
    }

    /// Returns true if a block may still be in force after the last step.
    fn leaves_links_blocked(&self) -> bool {
        let mut blocks = Vec::new();
        for step in &self.steps {
            match step {
                Step::Block(_, links) => blocks = vec![links],
                Step::AlsoBlock(_, links) => blocks.push(links),
                Step::Heal => blocks.clear(),
                // Another node may have led at the block.
                Step::Release(links) if !links.roles().contains(&Role::Leader) => {
                    blocks.retain(|blocked| *blocked != links);
                }
                _ => {}
            }
        }
        !blocks.is_empty()
    }

    /// Returns the nodes that a harm has hit and no later step has repaired. `None` if there are none.
    fn left_by(&self, harm: Control, repair: Control) -> Option<Roles> {
        let mut left = Vec::new();
        let mut has_unnamed = false;

        for step in &self.steps {
            let Step::Process(control, nodes) = step else {
                continue;
            };
            let is_kill = matches!(control, Control::Crash | Control::Restart);

            if *control == harm {
                // Another node may lead at a later step.
                has_unnamed |= *nodes == Roles::All || nodes.listed().contains(&Role::Leader);
                left.retain(|role| !nodes.listed().contains(role));
                left.extend(nodes.listed());
            } else if *nodes == Roles::All
                && (*control == repair || is_kill && harm == Control::Pause)
            {
                // `restart all` ends every pause, but starts no node that is down.
                has_unnamed = false;
                left.clear();
            } else if *control == repair || is_kill {
                left.retain(|role| !nodes.listed().contains(role));
            }
        }

        if has_unnamed {
            return Some(Roles::All);
        }
        (!left.is_empty()).then_some(Roles::These(left))
    }

    /// Returns the same test with its [ending](Sequence::ending) written out, unless it would then have too many steps.
    #[must_use]
    pub fn with_ending(&self) -> Sequence {
        let steps = [self.steps.clone(), self.ending()].concat();
        if steps.len() > super::text::MOST_STEPS {
            return self.clone();
        }
        Sequence { steps }
    }

    /// Returns the same test without the repairs among its last `count` steps, which Ordeal then makes by itself.
    #[must_use]
    pub fn without_last_repairs(&self, count: usize) -> Sequence {
        let last = self.steps.iter().skip(1).rev().take(count);
        let repairs = last.take_while(|step| {
            matches!(
                step,
                Step::Heal | Step::Process(Control::Start | Control::Resume, _)
            )
        });

        Sequence {
            steps: self.steps[..self.steps.len() - repairs.count()].into(),
        }
    }
}
