//! Names of verbs, nodes, keys and errors as positions in a list.

use smol_str::SmolStr;

/// Different names of one kind. The history numbers its texts, so no name is looked up by its letters.
#[derive(Debug, Default)]
pub struct Names<'a> {
    /// All names, in the order of their first use.
    pub all: Vec<&'a str>,
    /// Positions in `all`, by the number of the text. `NONE` for texts that are no names of this kind.
    positions: Vec<u32>,
}

const NONE: u32 = u32::MAX;

/// Returns the place of a text in [`Names::positions`]. The first place is for operations without a name,
/// which have the number `u32::MAX`.
fn place(text: u32) -> usize {
    text.wrapping_add(1) as usize
}

impl<'a> Names<'a> {
    /// Adds the text with this number, if it is new. `name` returns the text, or `None` if an operation
    /// has no name.
    pub fn add(&mut self, text: u32, name: impl FnOnce() -> Option<&'a SmolStr>) {
        let place = place(text);
        if self.positions.len() <= place {
            self.positions.resize(place + 1, NONE);
        }
        if self.positions[place] == NONE {
            self.positions[place] = self.all.len() as u32;
            self.all.push(name().map_or("–", |name| name.as_str()));
        }
    }

    /// Returns the position of the text with this number, or `None` if it was not added.
    pub fn position(&self, text: u32) -> Option<u32> {
        let position = self.positions.get(place(text)).copied();
        position.filter(|position| *position != NONE)
    }

    /// Sorts the names.
    pub fn sort_by_key<K: Ord>(&mut self, key: impl Fn(&'a str) -> K) {
        let mut order: Vec<u32> = (0..self.all.len() as u32).collect();
        order.sort_by_key(|at| key(self.all[*at as usize]));
        let mut moved = vec![0; order.len()];
        for (to, from) in (0..).zip(&order) {
            moved[*from as usize] = to;
        }
        self.all = order.iter().map(|at| self.all[*at as usize]).collect();
        let known = self.positions.iter_mut().filter(|at| **at != NONE);
        known.for_each(|at| *at = moved[*at as usize]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_positions_and_can_be_sorted() {
        let texts = ["n10", "n2"].map(SmolStr::new);
        let mut names = Names::default();
        for text in [7, u32::MAX, 3, 7] {
            names.add(text, || match text {
                7 => Some(&texts[0]),
                3 => Some(&texts[1]),
                _ => None,
            });
        }
        assert_eq!(names.all, ["n10", "–", "n2"]);
        let positions = |names: &Names<'_>| [7, u32::MAX, 3, 9].map(|text| names.position(text));
        assert_eq!(positions(&names), [Some(0), Some(1), Some(2), None]);
        names.sort_by_key(|name| (name.chars().count(), name));
        assert_eq!(names.all, ["–", "n2", "n10"]);
        assert_eq!(positions(&names), [Some(2), Some(0), Some(1), None]);
    }
}
