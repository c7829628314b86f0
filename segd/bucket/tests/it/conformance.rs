//! What every store must do.

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use segd_bucket::{ObjectStore, Pieces, StoreError};
use tokio::sync::oneshot;

pub const MIB: usize = 1 << 20;

/// Returns bytes that repeat after a prime, so that a part in the wrong place shows.
pub fn content(length: usize) -> Bytes {
    let period =
        Vec::from_iter((0..65_521u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8));
    Bytes::from(period.repeat(length / period.len() + 1)).slice(..length)
}

/// Cuts `content` into pieces that fit no part, with an empty one behind each.
pub fn pieces(content: &Bytes) -> Pieces<'static> {
    let cut = content.chunks(3 * MIB + 1);
    let cut = cut.flat_map(|piece| [Ok(content.slice_ref(piece)), Ok(Bytes::new())]);
    stream::iter(Vec::from_iter(cut)).boxed()
}

/// Returns the names and lengths in a folder, sorted.
pub async fn list(store: &dyn ObjectStore, folder: &str) -> Result<Vec<(String, u64)>, StoreError> {
    let listed = store
        .list(folder)
        .map_ok(|object| (object.name, object.bytes));
    let mut listed: Vec<_> = listed.try_collect().await?;
    listed.sort();
    Ok(listed)
}

/// Returns the reasons for which each of the four calls fails.
pub async fn failures(store: &dyn ObjectStore, name: &str) -> [String; 4] {
    let outcomes = [
        store.put(name, pieces(&content(1))).await,
        store.get(name, 0..1).await.map(drop),
        list(store, &format!("{name}/")).await.map(drop),
        store.delete(name).await,
    ];
    outcomes.map(|outcome| match outcome {
        Err(StoreError::Failed(reason)) => reason,
        Ok(()) | Err(StoreError::NotFound) => panic!("{name:?} gave {outcome:?}"),
    })
}

/// Gives a put all of `content`, awaits `meanwhile`, and drops the put.
pub async fn drop_a_put(
    store: &dyn ObjectStore,
    name: &str,
    content: &Bytes,
    meanwhile: impl Future<Output = ()>,
) {
    let (taken, all_taken) = oneshot::channel();
    let stall = stream::once(async {
        taken.send(()).unwrap();
        std::future::pending().await
    });
    tokio::select! {
        outcome = store.put(name, pieces(content).chain(stall).boxed()) => panic!("{outcome:?}"),
        () = async { all_taken.await.unwrap(); meanwhile.await } => {}
    }
}

/// Checks an empty store, and leaves it without objects.
pub async fn check(store: &dyn ObjectStore) {
    assert_eq!(list(store, "a/").await, Ok(vec![]));
    assert_eq!(store.get("a/none", 0..1).await, Err(StoreError::NotFound));
    assert_eq!(store.get("a/none", 0..0).await, Err(StoreError::NotFound));
    store.delete("a/none").await.unwrap();
    for bad in [
        "",
        "/a",
        "a/",
        "a//b",
        "../a",
        "a/../../b",
        ".",
        "a.b",
        "a b",
    ] {
        failures(store, bad).await;
    }
    objects_come_back(store).await;
    unfinished_puts_leave_no_object(store).await;
    a_listing_has_all_pages(store).await;
}

async fn objects_come_back(store: &dyn ObjectStore) {
    let objects = [
        ("a/b/c/Deep-1", 1000),
        ("a/empty", 0),
        ("a/one-part", 8 * MIB),
        ("a/three-parts", 20 * MIB),
        ("a/two-parts", 16 * MIB),
        ("ab/beside", 1),
        ("top", 2),
    ];
    for (name, length) in objects {
        let content = content(length);
        let end = length as u64;
        store.put(name, pieces(&content)).await.unwrap();
        let ranges = [
            0..u64::MAX,
            0..1,
            end / 2..end / 2,
            end / 3..end / 2,
            end.saturating_sub(1)..end + 100,
            end..end + 1,
            end + 100..end + 200,
            u64::MAX - 1..u64::MAX,
        ];
        for range in ranges {
            let wanted = content.slice(range.start.min(end) as usize..range.end.min(end) as usize);
            let got = store.get(name, range.clone()).await.unwrap();
            assert!(got == wanted, "{name} has other bytes in {range:?}");
        }
        assert!(!store.is_public(name).await);
    }
    let all = objects.map(|(name, length)| (name.to_owned(), length as u64));
    assert_eq!(list(store, "a/").await.unwrap(), all[..5]);
    assert_eq!(list(store, "a/b/").await.unwrap(), all[..1]);
    assert_eq!(list(store, "top/").await, Ok(vec![]));
    assert_eq!(store.get("a/b", 0..1).await, Err(StoreError::NotFound));
    for (name, _) in objects {
        store.delete(name).await.unwrap();
        assert_eq!(store.get(name, 0..1).await, Err(StoreError::NotFound));
    }
    assert_eq!(list(store, "a/").await, Ok(vec![]));
}

async fn unfinished_puts_leave_no_object(store: &dyn ObjectStore) {
    let is_absent = || async {
        assert_eq!(store.get("u/x", 0..1).await, Err(StoreError::NotFound));
        assert_eq!(list(store, "u/").await, Ok(vec![]));
    };
    for content in [content(10), content(9 * MIB)] {
        let error = StoreError::Failed("the disk broke".to_owned());
        let broken = pieces(&content).chain(stream::iter([Err(error.clone())]));
        assert_eq!(store.put("u/x", broken.boxed()).await, Err(error));
        drop_a_put(store, "u/x", &content, is_absent()).await;
        is_absent().await;
    }
}

async fn a_listing_has_all_pages(store: &dyn ObjectStore) {
    let all = Vec::from_iter((0..1010).map(|n| (format!("many/{n:04}"), 0)));
    let puts = stream::iter(&all).map(|(name, _)| store.put(name, stream::empty().boxed()));
    puts.buffer_unordered(16).try_collect::<()>().await.unwrap();
    assert_eq!(list(store, "many/").await.unwrap(), all);
    let deletions = stream::iter(&all).map(|(name, _)| store.delete(name));
    deletions
        .buffer_unordered(16)
        .try_collect::<()>()
        .await
        .unwrap();
}
