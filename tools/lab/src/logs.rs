//! Reads the end of a log file and follows its growth. A long log costs no more than a short one.

use crate::files::if_exists;
use anyhow::Result;
use std::io::{Read, Seek, SeekFrom};
use std::{fs::File, os::unix::fs::FileExt, path::PathBuf};

/// The search for the last lines reads backwards in blocks of this size.
const BLOCK_BYTES: u64 = 64 << 10;

/// A reader of one log file. A missing file reads as empty.
pub struct LogReader {
    pub(crate) path: PathBuf,
    /// The byte position at which [`LogReader::new_lines`] continues.
    pub(crate) position: u64,
}

impl LogReader {
    /// Returns the last `count` lines, an unfinished one included, and moves to the file's end.
    pub fn last_lines(&mut self, count: usize) -> Result<Vec<String>> {
        let Some(file) = if_exists(&self.path, "read", File::open(&self.path))? else {
            return Ok(Vec::new());
        };
        self.position = file.metadata()?.len();
        let mut start = self.position;
        let mut tail = Vec::new();
        // One extra newline ensures that the first line is complete.
        while start > 0 && tail.iter().filter(|byte| **byte == b'\n').count() <= count {
            let mut block = vec![0; start.min(BLOCK_BYTES) as usize];
            start -= block.len() as u64;
            file.read_exact_at(&mut block, start)?;
            tail = [block, tail].concat();
        }
        let mut lines = lines(&tail);
        Ok(lines.split_off(lines.len().saturating_sub(count)))
    }

    /// Returns the lines completed since the last call. Starts over if the file has shrunk.
    pub fn new_lines(&mut self) -> Result<Vec<String>> {
        let mut bytes = Vec::new();
        if let Some(mut file) = if_exists(&self.path, "read", File::open(&self.path))? {
            if file.metadata()?.len() < self.position {
                self.position = 0;
            }
            file.seek(SeekFrom::Start(self.position))?;
            file.read_to_end(&mut bytes)?;
        }
        let last_newline = bytes.iter().rposition(|byte| *byte == b'\n');
        bytes.truncate(last_newline.map_or(0, |index| index + 1));
        self.position += bytes.len() as u64;
        Ok(lines(&bytes))
    }
}

fn lines(bytes: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(bytes);
    text.lines().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn the_last_lines_are_found_across_blocks() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("x.log");
        let mut log = LogReader { path, position: 0 };
        assert!(log.last_lines(5).expect("no file is no error").is_empty());
        let lines: Vec<String> = (0..9_000)
            .map(|n| format!("line {n} {}", "x".repeat(n % 50)))
            .collect();
        fs::write(&log.path, lines.join("\n") + "\n").expect("written");
        for count in [0, 1, 7, 5_000, 9_000, 20_000] {
            let expected = &lines[lines.len().saturating_sub(count)..];
            assert_eq!(log.last_lines(count).expect("read"), expected, "{count}");
        }
    }

    #[test]
    fn following_gives_whole_lines_and_survives_a_new_file() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("x.log");
        let mut log = LogReader { path, position: 0 };
        fs::write(&log.path, "one\ntw").expect("written");
        assert_eq!(log.new_lines().expect("read"), ["one"]);
        fs::write(&log.path, "one\ntwo\nthree\n").expect("written");
        assert_eq!(log.new_lines().expect("read"), ["two", "three"]);
        fs::write(&log.path, "new\n").expect("written");
        assert_eq!(log.new_lines().expect("read"), ["new"]);
    }
}
