//! The tests that need no real server.

#![allow(clippy::unwrap_used)]

#[cfg(feature = "cloud")]
mod child;
#[cfg(feature = "cloud")]
mod cloud;
mod conformance;
mod folder;
#[cfg(feature = "cloud")]
mod server;
mod url;

use segd_bucket::{BucketUrl, ObjectStore};
use std::sync::Arc;
use std::time::{Duration, Instant};

fn open(url: &str) -> Arc<dyn ObjectStore> {
    url.parse::<BucketUrl>().unwrap().open().unwrap()
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed().as_secs() < 60, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
