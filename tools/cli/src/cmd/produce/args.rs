//! The flags of `seam produce`, and their help.

use crate::units;
use anyhow::{Context, Result, ensure};
use clap::Args;

/// Write standard input to a topic, one record per line.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seq 100000 | seam produce events
  echo hello | seam produce events --key greeting --header lang=en
  echo user-7:hello | seam produce events --key-separator :
  echo user-7 | seam produce events --tombstones
  seam produce events --range 0 < access.log
  tail -F app.log | seam produce events --wait forever      outlast any outage
  seam consume events --json | seam produce backup --json   copy a topic exactly

During an outage each line waits for up to a minute, or for --wait. If a line fails, the command
ends and names it. No later line is written to its range without it.")]
pub struct Produce {
    pub topic: String,
    /// What a line of input is [default: json with --json, otherwise lines].
    #[arg(long, value_name = "FORMAT")]
    pub input: Option<Input>,
    /// The key of every record; records with the same key keep their order.
    #[arg(long, value_name = "TEXT")]
    pub key: Option<String>,
    /// Split each line into key and value at the first occurrence of this text. `\t` is a tab.
    #[arg(long, value_name = "TEXT", conflicts_with = "key", value_parser = separator)]
    pub key_separator: Option<String>,
    /// Take each line for a key, and write a record without a value. It deletes the key from a
    /// compacted topic.
    #[arg(long, conflicts_with_all = ["key", "key_separator", "input"])]
    pub tombstones: bool,
    /// A header of every record; may be given more than once.
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = parse_header)]
    pub headers: Vec<(String, String)>,
    /// Write to this range, whatever the key.
    #[arg(long, value_name = "INDEX")]
    pub range: Option<u32>,
    /// Trace this share of the batches, 0 to 1, through router and segd; see
    /// OTEL_EXPORTER_OTLP_ENDPOINT.
    #[arg(long, value_name = "SHARE", default_value_t = 0.0)]
    pub trace_share: f64,
    /// The largest batch, 1KiB to 8MiB; routers may allow less. Each line must fit into one batch,
    /// and has at most 1048565 bytes, or less with a key or headers.
    #[arg(long, value_name = "SIZE", value_parser = units::parse_bytes, default_value = "1028KiB")]
    pub max_batch_bytes: u64,
    /// Compress batches with LZ4.
    #[arg(long)]
    pub lz4: bool,
}

fn separator(text: &str) -> Result<String> {
    ensure!(!text.is_empty(), "give at least one character");
    Ok(text.replace("\\t", "\t"))
}

/// Splits `name=value` at the first equals sign.
fn parse_header(text: &str) -> Result<(String, String)> {
    let (name, value) = text.split_once('=').context("write NAME=VALUE")?;
    ensure!(!name.is_empty(), "a header needs a name");
    Ok((name.to_owned(), value.to_owned()))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Input {
    /// A record's value.
    Lines,
    /// A whole record, as `seam consume --json` prints it.
    Json,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_parse() {
        assert_eq!(parse_header("a=b=c").ok(), Some(("a".into(), "b=c".into())));
        assert!(parse_header("=b").is_err() && parse_header("ab").is_err());
    }
}
