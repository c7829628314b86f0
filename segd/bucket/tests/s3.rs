//! The tests against a real server. They need a private bucket, and the variables that segd needs:
//!
//! `SEAM_TEST_BUCKET=s3://bucket cargo test --test s3`

#![allow(clippy::unwrap_used)]

#[path = "it/child.rs"]
mod child;
#[path = "it/conformance.rs"]
mod conformance;

use segd_bucket::{BucketUrl, ObjectStore};
use std::sync::Arc;

fn open(url: &str) -> Arc<dyn ObjectStore> {
    url.parse::<BucketUrl>().unwrap().open().unwrap()
}

/// Opens a new prefix in the bucket.
fn fresh() -> Arc<dyn ObjectStore> {
    let url = std::env::var("SEAM_TEST_BUCKET").expect("set SEAM_TEST_BUCKET=s3://bucket");
    let url = url.trim_end_matches('/');
    open(&format!("{url}/test_{:x}", rand::random::<u64>()))
}

#[tokio::test]
async fn the_server_conforms() {
    conformance::check(&*fresh()).await;
}

#[tokio::test]
async fn a_missing_bucket_fails_each_call() {
    let store = open(&format!("s3://missing-{:x}", rand::random::<u64>()));
    for reason in conformance::failures(&*store, "a").await {
        println!("{reason}");
        assert!(reason.contains("NoSuchBucket; create the bucket"));
    }
}

#[tokio::test]
async fn wrong_credentials_fail_each_call_and_are_not_shown() {
    let Some(code) = child::case() else {
        let wrong = format!("wrong-{}", child::SECRET);
        child::run("InvalidAccessKeyId", |child| {
            child.env("AWS_ACCESS_KEY_ID", &wrong)
        });
        return child::run("SignatureDoesNotMatch", |child| {
            child.env("AWS_SECRET_ACCESS_KEY", &wrong)
        });
    };
    for reason in conformance::failures(&*fresh(), "a").await {
        println!("{reason}");
        assert!(reason.contains(&format!("403 Forbidden {code}; check AWS_")));
    }
}
