//! Packs text files as tar, and reads a host's archive. The user root reads the archive from
//! standard input, so it is limited in size and may hold only the expected paths.

use crate::Slot;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::time::UNIX_EPOCH;

/// The text of each file, by its relative path.
pub type Files = BTreeMap<String, String>;

/// The file that names the archive's host.
pub const HOST: &str = "host";
/// The file that says when the archive was written, in milliseconds since 1970.
pub const WRITTEN: &str = ".written";
const MAX_BYTES: u64 = 1 << 20;
/// Two blocks of zeroes end an archive.
const END: [u8; 1024] = [0; 1024];

pub fn pack(files: &Files) -> io::Result<Vec<u8>> {
    let mut builder = tar::Builder::new(Vec::new());
    for (path, text) in files {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(text.len() as u64);
        header.set_mode(crate::files::SECRET);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
        builder.append_data(&mut header, path, text.as_bytes())?;
    }
    builder.into_inner()
}

pub fn unpack(input: impl Read) -> io::Result<Files> {
    let mut bytes = Vec::new();
    input.take(MAX_BYTES).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == MAX_BYTES || !bytes.ends_with(&END) {
        return Err(io::Error::other("it is not a whole tar file below 1 MiB"));
    }
    let mut files = Files::new();
    let mut archive = tar::Archive::new(bytes.as_slice());
    for entry in archive.entries()? {
        let entry = entry?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        if !entry.header().entry_type().is_file() || !is_expected(&path) {
            return Err(io::Error::other(format!("it holds {path:?}")));
        }
        files.insert(path, io::read_to_string(entry)?);
    }
    Ok(files)
}

fn is_expected(path: &str) -> bool {
    match path
        .strip_prefix("tls/")
        .and_then(|file| file.split_once('.'))
    {
        Some((name, "crt" | "key")) => name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'),
        Some(_) => path == crate::folder::CRL,
        None => path == HOST || path == WRITTEN || Slot::all().any(|slot| slot.file() == path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_archive_is_read() {
        let file = |path: &str| (path.to_owned(), "text".to_owned());
        let files = Files::from([HOST, "segd.toml", "tls/segd-1.key"].map(file));
        let bytes = pack(&files).unwrap();
        assert_eq!(unpack(bytes.as_slice()).unwrap(), files);
        for end in (0..bytes.len()).step_by(512) {
            assert!(unpack(&bytes[..end]).is_err(), "{end}");
        }
        assert!(unpack(io::repeat(0)).is_err());
    }

    #[test]
    fn no_path_leaves_the_folder() {
        for path in [
            "/etc/passwd",
            "../segd.toml",
            "tls/../x.key",
            "tls/a/b.key",
            "ca.key",
        ] {
            assert!(!is_expected(path), "{path}");
        }
    }
}
