//! The release of the running kernel.

/// A release, such as `5.15.0-91`.
pub(crate) struct Release(pub(crate) String);

impl Release {
    pub(crate) fn running() -> Release {
        let text = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        Release(text.trim().into())
    }

    /// Returns false if the release has no numbers.
    pub(crate) fn is_before(&self, major: u32, minor: u32) -> bool {
        let mut numbers = self.0.split(['.', '-']).map_while(|part| part.parse().ok());
        let own: Option<(u32, u32)> = numbers.next().zip(numbers.next());
        own.is_some_and(|own| own < (major, minor))
    }
}

#[cfg(test)]
mod tests {
    use super::Release;

    #[test]
    fn releases_are_compared_as_numbers() {
        let releases = ["4.18.0-553.el8", "5.4.0", "5.9-rc1", "5.15.0-91", "6.1", ""];
        let old = [true, true, false, false, false, false];
        assert_eq!(
            releases.map(|text| Release(text.into()).is_before(5, 9)),
            old
        );
    }
}
