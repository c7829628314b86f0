//! Takes the bucket's folder away, as if its share were not mounted.

use super::Attempt;
use crate::verify::bucket::folder;
use anyhow::{Context, Result};
use std::{fs, path::PathBuf};

/// A folder that the fault has renamed. Dropping this renames it back, also after an interruption.
struct MovedFolder {
    home: PathBuf,
    aside: PathBuf,
}

impl MovedFolder {
    fn put_back(&self) -> Result<()> {
        let Self { home, aside } = self;
        fs::rename(aside, home).with_context(|| format!("cannot rename {aside:?} to {home:?}"))
    }
}

impl Drop for MovedFolder {
    fn drop(&mut self) {
        if self.aside.exists()
            && let Err(error) = self.put_back()
        {
            eprintln!("loadgen: {error:#}; rename it yourself");
        }
    }
}

impl Attempt<'_> {
    /// Renames the folder for `--pause`. Appends must go on meanwhile.
    pub(super) async fn lose_bucket(&mut self) -> Result<()> {
        let home = folder(self.lab)?;
        let aside = home.with_extension("away");
        self.hit("bucket", |_| {
            fs::rename(&home, &aside).with_context(|| format!("cannot rename {home:?}"))
        })?;
        let moved = MovedFolder { home, aside };
        self.survive().await?;
        self.hold(|_| moved.put_back()).await
    }
}
