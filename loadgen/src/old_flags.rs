//! Translates the flags of 0.3.0 that had their unit in their name, so that scripts keep working.

use std::ffi::OsString;

/// Each old flag, the flag that replaces it, and its unit in milliseconds.
const FLAGS: [(&str, &str, f64); 18] = [
    ("--bare-s", "--bare", 1e3),
    ("--block-s", "--block", 1e3),
    ("--deadline-s", "--deadline", 1e3),
    ("--duration-s", "--duration", 1e3),
    ("--impatient-deadline-ms", "--impatient-deadline", 1.0),
    ("--lateness-s", "--lateness", 1e3),
    ("--linger-ms", "--linger", 1.0),
    ("--max-fault-silence-s", "--max-fault-silence", 1e3),
    ("--max-silence-s", "--max-silence", 1e3),
    ("--minutes", "--total", 60e3),
    ("--no-rolls-s", "--no-rolls-time", 1e3),
    ("--patience-s", "--patience", 1e3),
    ("--pause-s", "--pause", 1e3),
    ("--rtt-ms", "--rtt", 1.0),
    ("--segment-s", "--segment-time", 1e3),
    ("--settle-ms", "--settle", 1.0),
    ("--takeover-s", "--takeover", 1e3),
    ("--warm-up-s", "--warm-up", 1e3),
];

/// Returns the command line with today's flags. It passes on a value that is no number, which the
/// parser then judges.
pub fn translate(words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words = words.into_iter();
    let mut translated = Vec::new();
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        let (flag, attached) = text.split_once('=').unzip();
        let flag = flag.unwrap_or(&text);
        let Some((_, new, unit_ms)) = FLAGS.iter().find(|(old, ..)| *old == flag) else {
            translated.push(word);
            continue;
        };
        let value = attached.map(OsString::from).or_else(|| words.next());
        let value = value.unwrap_or_default();
        let with_unit = |part: &str| match part.trim().parse::<f64>() {
            Ok(number) => format!("{:.0}ms", number * unit_ms),
            Err(_) => part.to_owned(),
        };
        let parts = Vec::from_iter(value.to_string_lossy().split(',').map(with_unit));
        translated.push(format!("{new}={}", parts.join(",")).into());
    }
    translated
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn values_get_their_unit() {
        let old = "roll --rtt-ms 0,20 --block-s=0.5 --rate 5 --rtt-ms as-is --minutes 2";
        let new = "roll --rtt=0ms,20ms --block=500ms --rate 5 --rtt=as-is --total=120000ms";
        let words = |line: &str| Vec::from_iter(line.split(' ').map(OsString::from));
        assert_eq!(translate(words(old)), words(new));
    }

    #[test]
    fn each_replacement_exists_and_no_flag_has_a_unit_in_its_name() {
        let cli = crate::cli::Cli::command();
        let flags = cli.get_subcommands().flat_map(|it| it.get_arguments());
        let flags = Vec::from_iter(flags.filter_map(|flag| flag.get_long()));
        for (_, new, _) in FLAGS {
            assert!(flags.contains(&&new[2..]), "{new}");
        }
        let has_unit = |flag: &&&str| flag.ends_with("-s") || flag.ends_with("-ms");
        assert_eq!(flags.iter().find(has_unit), None);
    }
}
