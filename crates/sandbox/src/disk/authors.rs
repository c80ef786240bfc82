//! Records which containers have written a file of a shared disk.

/// Container that makes a call, by its position among the users of a shared disk. `None` on other disks, and for
/// callers outside containers.
pub(super) type Author = Option<usize>;

/// Containers that have changed one file or directory.
#[derive(Clone, Debug, Default)]
pub(super) struct Authors {
    pub(super) creator: Author,
    /// The file's unsynced changes belong to this one.
    pub(super) last: Author,
    /// Those that wrote while another one's changes were unsynced, and those others.
    pub(super) concurrent: Vec<Author>,
}

impl Authors {
    /// Records a write. Returns true if the unsynced changes so far are those of another container.
    pub(super) fn record(&mut self, author: Author, has_unsynced: bool) -> bool {
        let previous = std::mem::replace(&mut self.last, author);
        let takes_over = has_unsynced && previous != author;

        for writer in [previous, author] {
            if takes_over && !self.concurrent.contains(&writer) {
                self.concurrent.push(writer);
            }
        }
        takes_over
    }
}
