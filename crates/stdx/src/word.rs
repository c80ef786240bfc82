//! Enums whose values users type and files store as words, such as `power-loss`.

/// An enum with one word for each value. `word_enum!` declares one.
pub trait Word: Copy + 'static {
    /// All values, in the order of their declaration.
    const ALL: &'static [Self];
    /// The words of [`Word::ALL`].
    const WORDS: &'static [&'static str];

    /// Returns the word of this value.
    fn word(self) -> &'static str;

    /// Returns the value that has this word.
    fn named(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|one| one.word() == word)
    }
}

/// Declares an enum whose values have the form `PowerLoss = "power-loss"`. Parsing, display and JSON all use that word.
#[macro_export]
macro_rules! word_enum {
    ($(#[$meta:meta])* $vis:vis enum $name:ident { $($(#[$about:meta])* $value:ident = $word:literal,)+ }) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        $(#[$meta])*
        $vis enum $name {
            $($(#[$about])* #[serde(rename = $word)] $value,)+
        }

        impl $crate::word::Word for $name {
            const ALL: &'static [$name] = &[$($name::$value),+];
            const WORDS: &'static [&'static str] = &[$($word),+];

            fn word(self) -> &'static str {
                <$name as $crate::word::Word>::WORDS[self as usize]
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str($crate::word::Word::word(*self))
            }
        }
    };
}

pub use word_enum;
