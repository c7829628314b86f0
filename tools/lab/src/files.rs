//! The layout of a cluster's directory, and file operations whose errors name the path.

use crate::Lab;
use anyhow::{Context, Result, bail};
use serde::{Serialize, de::DeserializeOwned};
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The right to change a cluster.
#[derive(Debug)]
pub(crate) struct LabLock(File);

impl Drop for LabLock {
    fn drop(&mut self) {
        // Closing is not enough: a child that another thread has just forked shares the file.
        let _ = self.0.unlock();
    }
}

impl Lab {
    /// Returns a handle to the cluster in `dir`, which need not exist yet.
    pub fn at(dir: &Path) -> Result<Self> {
        let root = std::path::absolute(dir).context(cannot("resolve", dir))?;
        Ok(Lab {
            root,
            programs: None,
        })
    }

    /// The cluster's directory, as an absolute path.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The file that stores the topology. A directory holds a cluster if this file exists.
    pub fn topology_file(&self) -> PathBuf {
        self.root.join("cluster.toml")
    }

    /// The settings file for clients.
    pub fn client_file(&self) -> PathBuf {
        self.root.join("client.toml")
    }

    /// The directory of the throw-away CA and of all certificates.
    pub fn pki_dir(&self) -> PathBuf {
        self.root.join("pki")
    }

    /// The data directory of the service `name`.
    pub fn data_dir(&self, name: &str) -> PathBuf {
        self.root.join("data").join(name)
    }

    /// The file with the round-trip time that the relay, a proxy, adds to connections to metad.
    pub(crate) fn rtt_file(&self) -> PathBuf {
        self.root.join("metad_rtt_ms")
    }

    /// The settings file of the process `name`.
    pub fn config_file(&self, name: &str) -> PathBuf {
        self.root.join(format!("conf/{name}.toml"))
    }

    /// Creates the directories. Only the owner may enter the root, because it holds private keys.
    pub(crate) fn create_dirs(&self) -> Result<()> {
        for dir in ["conf", "data", "logs", "run"].map(|name| self.root.join(name)) {
            fs::create_dir_all(&dir).context(cannot("create", &dir))?;
        }
        let owner_only = fs::Permissions::from_mode(0o700);
        fs::set_permissions(&self.root, owner_only).context(cannot("protect", &self.root))
    }

    /// Keeps other callers from changing the cluster until the result is dropped. Fails at once
    /// if the lock is taken or the directory does not exist.
    pub(crate) fn lock(&self) -> Result<LabLock> {
        let path = self.root.join("lock");
        let Some(file) = if_exists(&path, "open", File::create(&path))? else {
            return Err(self.no_cluster());
        };
        match file.try_lock() {
            Ok(()) => Ok(LabLock(file)),
            Err(TryLockError::WouldBlock) => {
                bail!("another `seam dev` command holds {path:?}: wait for it to finish")
            }
            Err(error) => Err(error).context(cannot("lock", &path)),
        }
    }

    /// The error for a directory without a cluster.
    pub(crate) fn no_cluster(&self) -> anyhow::Error {
        let dir = self.root.display();
        anyhow::anyhow!("{dir} holds no local cluster: `seam dev up` starts one")
    }

    /// Returns the folders that [`Lab::wipe`] deletes with everything in them.
    pub(crate) fn own_dirs(&self) -> [PathBuf; 6] {
        ["conf", "data", "disks", "logs", "run", "pki"].map(|name| self.root.join(name))
    }

    /// Deletes the cluster's own files, and its directory if nothing else is in it. A mistyped
    /// `--dir` therefore destroys nothing.
    pub(crate) fn remove_files(&self) -> Result<()> {
        for dir in self.own_dirs() {
            if_exists(&dir, "remove", fs::remove_dir_all(&dir))?;
        }
        remove(&self.client_file())?;
        remove(&self.rtt_file())?;
        remove(&self.root.join("lock"))?;
        remove(&self.topology_file())?;
        match fs::remove_dir(&self.root) {
            Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => if_exists(&self.root, "remove", removed).map(drop),
        }
    }
}

/// Replaces a file by renaming, so that a reader sees all of the old or all of the new contents.
pub fn write_atomically(path: &Path, contents: &str) -> Result<()> {
    let temporary = path.with_added_extension(format!("{}.new", std::process::id()));
    let written = File::create(&temporary).and_then(|mut file| {
        file.write_all(contents.as_bytes())?;
        file.sync_data()?;
        fs::rename(&temporary, path)
    });
    written.context(cannot("write", path))
}

/// Replaces a file atomically with `value` as TOML.
pub fn write_toml(path: &Path, value: &impl Serialize) -> Result<()> {
    write_atomically(path, &toml::to_string_pretty(value)?)
}

pub fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).context(cannot("read", path))
}

pub fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T> {
    toml::from_str(&read(path)?).context(cannot("parse", path))
}

/// Deletes a file if it exists.
pub fn remove(path: &Path) -> Result<()> {
    if_exists(path, "remove", fs::remove_file(path)).map(drop)
}

/// Turns "not found" in `result` into `None`, and adds "cannot VERB PATH" to any other error.
pub fn if_exists<T>(path: &Path, verb: &str, result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some).context(cannot(verb, path)),
    }
}

/// Returns the error context "cannot VERB PATH".
pub fn cannot(verb: &str, path: &Path) -> String {
    format!("cannot {verb} {}", path.display())
}
