//! The step that tries the largest values.

use super::{Pace, QUICK, SLOW, Trials};
use console::exit::{Error, RunVerdict};
use console::stdout::print_line;
use databases::Capabilities;
use nemesis::swarm::sizes;
use records::run::calls;

/// Large values come at a low rate, so a verdict takes longer.
const FOR_LARGE: Pace = Pace {
    length: "12",
    ..QUICK
};

impl Trials<'_> {
    pub(super) fn padding(&mut self, can: &Capabilities) -> Result<(), Error> {
        if self.workload == calls::WORKLOAD {
            return Ok(());
        }
        if !can.features.pads_values {
            print_line!(
                "--  values are not padded: that needs client.max_value_size, and pads_values in a client program"
            );
            return Ok(());
        }

        let limit = can.features.max_value_size.unwrap_or(sizes::SMALL);
        let size = sizes::largest(self.workload, limit);
        let (pace, rate) = if size > sizes::SMALL {
            (FOR_LARGE, 15)
        } else {
            (QUICK, 200)
        };
        let flags = [
            format!("--value-size={size}"),
            "--rate".into(),
            rate.to_string(),
        ];

        let mut done = self.run(self.workload, "none", pace, &flags)?;
        if done.verdict == RunVerdict::Unknown {
            done = self.run(self.workload, "none", SLOW, &flags)?;
        }

        let shows = format!("values of {size} bytes come back whole");
        self.report(&shows, &done, &[]);
        if done.verdict != RunVerdict::Valid && self.verdicts.first() == Some(&RunVerdict::Valid) {
            print_line!(
                "      if the database takes only smaller values, lower client.max_value_size"
            );
        }
        Ok(())
    }
}
