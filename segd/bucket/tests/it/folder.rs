//! A folder as a bucket.

use crate::conformance::{self, content, failures, list, pieces};
use crate::{open, until};
use segd_bucket::ObjectStore;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::{ffi::OsStrExt, fs::PermissionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

fn store(root: &Path) -> Arc<dyn ObjectStore> {
    open(&format!("file://{}", root.display()))
}

#[tokio::test]
async fn a_folder_conforms_and_keeps_no_partial_file() {
    let root = tempfile::tempdir().unwrap();
    conformance::check(&*store(root.path())).await;
    let files = || fs::read_dir(root.path().join("u")).unwrap().count();
    until("the removal of partial files", || files() == 0).await;
}

#[tokio::test]
async fn a_missing_root_fails_each_call_until_it_appears() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("share");
    let store = store(&root);
    for name in ["a", "a/b"] {
        for reason in failures(&*store, name).await {
            assert!(reason.contains("mount or create it"), "{reason}");
        }
    }
    fs::create_dir(&root).unwrap();
    store.put("a/b", pieces(&content(1))).await.unwrap();
    for path in ["a", "a/b"] {
        let mode = fs::metadata(root.join(path)).unwrap().permissions().mode();
        assert_eq!(mode & 0o007, 0, "{path} is open to others");
    }
}

#[tokio::test]
async fn a_listing_skips_foreign_files_and_removes_only_old_partial_ones() {
    let root = tempfile::tempdir().unwrap();
    let store = store(root.path());
    store.put("a/b", pieces(&content(1))).await.unwrap();
    let files: [(&[u8], u64, bool); 5] = [
        (b"notes.trash", 25, true),
        (b".seam-partial-1", 25, false),
        (b".seam-partial-2", 23, true),
        (b"notes.txt", 25, true),
        (b"\xff", 25, true),
    ];
    let path = |name| root.path().join("a").join(OsStr::from_bytes(name));
    for (name, hours, _) in files {
        let written = SystemTime::now() - Duration::from_secs(hours * 3600);
        File::create(path(name))
            .unwrap()
            .set_modified(written)
            .unwrap();
    }
    assert_eq!(list(&*store, "a/").await, Ok(vec![("a/b".to_owned(), 1)]));
    for (name, _, stays) in files {
        assert_eq!(path(name).exists(), stays, "{:?}", path(name));
    }
}

#[tokio::test]
async fn a_listing_resumes_a_trash_and_no_deletion_keeps_the_share_busy() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().canonicalize().unwrap();
    let store = store(&path);
    for name in ["a/b", "c/d"] {
        store.put(name, pieces(&content(1))).await.unwrap();
    }
    let left = File::create(path.join("a/e.7.trash"));
    left.unwrap().set_len(9 << 20).unwrap();
    assert_eq!(list(&*store, "a/").await, Ok(vec![("a/b".to_owned(), 1)]));
    store.delete("c/d").await.unwrap();
    let files = |folder| fs::read_dir(path.join(folder)).unwrap().count();
    until("empty trashes", || files("a") == 1 && files("c") == 0).await;
    until("the last descriptor to close", || {
        let descriptors = fs::read_dir("/proc/self/fd").unwrap().flatten();
        let mut targets = descriptors.filter_map(|it| it.path().read_link().ok());
        !targets.any(|it| it.starts_with(&path))
    })
    .await;
}
