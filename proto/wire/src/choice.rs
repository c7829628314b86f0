//! Enums whose variants users choose by a word, in flags, files and JSON alike.

/// A word that names no variant of the enum.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} {word:?} is not one of {known}")]
pub struct UnknownWord {
    /// The name of the setting that the word was given for.
    pub setting: &'static str,
    pub word: String,
    /// The valid words, separated by commas.
    pub known: String,
}

/// Declares an enum with a word for each variant, and implements `Display` and `FromStr` with these
/// words. The first variant is the default. The literal names the setting in errors.
macro_rules! choice {
    ($(#[$doc:meta])* $name:ident, $setting:literal {
        $($(#[doc = $meaning:literal])+ $variant:ident = $word:literal,)+
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
        #[derive(serde::Serialize, serde::Deserialize)]
        pub enum $name {
            #[default]
            $($(#[doc = $meaning])+ #[serde(rename = $word)] $variant,)+
        }

        impl $name {
            /// The word and the meaning of each variant, in declaration order.
            #[doc(hidden)]
            pub const WORDS: &[(&str, &str)] = &[$(($word, concat!($($meaning),+).trim_ascii())),+];
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(Self::WORDS[*self as usize].0)
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::choice::UnknownWord;

            fn from_str(word: &str) -> Result<Self, Self::Err> {
                let known = [$($word),+].join(", ");
                match word {
                    $($word => Ok(Self::$variant),)+
                    _ => Err(Self::Err { setting: $setting, word: word.to_owned(), known }),
                }
            }
        }
    };
}
pub(crate) use choice;

#[cfg(test)]
mod tests {
    use crate::topic::Anticipation;

    #[test]
    fn words_round_trip_and_the_error_lists_them() {
        for (word, _) in Anticipation::WORDS {
            assert_eq!(word.parse::<Anticipation>().expect(word).to_string(), *word);
        }
        let error = "late".parse::<Anticipation>().expect_err("unknown");
        let expected = "anticipation \"late\" is not one of soft, at-open, off";
        assert_eq!(error.to_string(), expected);
    }
}
