//! Enums whose variants users choose by a word, in flags, files and JSON alike.

use strum::{EnumMessage, VariantArray, VariantNames};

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

/// Builds the help and the errors of a setting from the words that `strum` derives.
pub(crate) trait Choice: EnumMessage + VariantArray + VariantNames {
    /// The name of the setting in errors.
    const SETTING: &str;

    /// Returns the word and the doc comment of each variant, in declaration order.
    fn words() -> Vec<(&'static str, &'static str)> {
        let words = <Self as VariantNames>::VARIANTS.iter().copied();
        let variants = <Self as VariantArray>::VARIANTS.iter();
        let meanings = variants.map(|it| it.get_documentation().expect("each variant has a doc"));
        words.zip(meanings).collect()
    }

    /// Returns the error for a `word` that names no variant.
    fn unknown(word: &str) -> UnknownWord {
        UnknownWord {
            setting: Self::SETTING,
            word: word.to_owned(),
            known: <Self as VariantNames>::VARIANTS.join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Compression;
    use crate::topic::{AckMode, Anticipation, Placement};
    use serde::Serialize;
    use serde_json::json;
    use std::fmt::{Debug, Display};
    use std::str::FromStr;

    fn check<T>(setting: &str, known: &str)
    where
        T: Choice + FromStr<Err = UnknownWord> + Debug + Display + Serialize,
    {
        for (word, _) in T::words() {
            let value = word.parse::<T>().expect(word);
            assert_eq!(value.to_string(), word);
            assert_eq!(json!(value), word);
        }
        let error = "late".parse::<T>().expect_err("unknown").to_string();
        assert_eq!(error, format!("{setting} \"late\" is not one of {known}"));
    }

    #[test]
    fn words_round_trip_and_the_error_lists_them() {
        check::<Anticipation>("anticipation", "soft, at-open, off");
        check::<AckMode>("ack", "durable, replicated");
        check::<Placement>("placement", "balanced, round-robin, sticky");
        check::<Compression>("compression", "none, lz4");
    }
}
