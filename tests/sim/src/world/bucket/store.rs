//! The calls of the simulated bucket. Each takes some time, meets the faults of that moment, and
//! tells the oracle what has really happened.

use super::faults::{Call, ObjectHarm, Trouble};
use crate::host;
use crate::world::coverage::Situation;
use crate::world::trace::trace;
use crate::world::{MS, World, after, world};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use segd_bucket::{Listed, ObjectStore, Pieces, StoreError};
use std::collections::BTreeMap;
use std::ops::Range;

/// A call that hangs looks this often whether its fault has ended.
const POLL_US: u64 = 50 * MS;

/// One caller's handle of the bucket.
#[derive(Clone, Copy)]
pub struct SimStore {
    /// The index of the node. `None` for the operator.
    pub node: Option<u8>,
}

impl SimStore {
    /// Waits until the bucket takes a call up, and returns the troubles that hit it.
    async fn arrive(self, call: Call) -> Result<Vec<Trouble>, StoreError> {
        let (troubles, latency_us) = world(|world| {
            let most_us = world.plan.bucket.as_ref().map_or(0, |it| it.latency_us);
            let is_change = matches!(call, Call::Put | Call::Delete);
            assert!(
                !(is_change && world.bucket.is_unadopted),
                "B3: a restored cluster changes the bucket before its adoption"
            );
            let latency_us = world.bucket.rng.between(100, most_us);
            (world.bucket.troubles(self.node, call), latency_us)
        });
        host::sleep_us(latency_us).await;
        for trouble in &troubles {
            if let Trouble::Slow { by_us } = trouble {
                host::sleep_us(*by_us).await;
            }
        }
        while troubles.contains(&Trouble::Hang) && world(|world| world.bucket.hangs()) {
            world(|world| world.reached(Situation::BucketHangs, true));
            host::sleep_us(POLL_US).await;
        }
        if troubles.contains(&Trouble::Fail) {
            Err(StoreError::Failed("the store fails".to_owned()))
        } else if troubles.contains(&Trouble::Renamed) {
            world(|world| world.reached(Situation::BucketRenamed, true));
            Err(StoreError::NotFound)
        } else {
            Ok(troubles)
        }
    }
}

fn is_elsewhere(troubles: &[Trouble]) -> bool {
    let mut troubles = troubles.iter();
    troubles.any(|it| matches!(it, Trouble::Elsewhere { .. }))
}

/// Makes a change now, or fails and makes it later.
fn change(
    troubles: &[Trouble],
    apply: impl FnOnce(&mut World) + 'static,
) -> Result<(), StoreError> {
    for trouble in troubles {
        if let Trouble::Late { by_us } = *trouble {
            let delay_us = world(|world| {
                world.reached(Situation::LateCall, true);
                world.bucket.late_calls += 1;
                world.bucket.rng.below(by_us)
            });
            after(delay_us, move || {
                world(|world| world.bucket.late_calls -= 1);
                world(apply);
            });
            return Err(StoreError::Failed("the answer is lost".to_owned()));
        }
    }
    world(apply);
    Ok(())
}

impl World {
    /// Returns the contents of the bucket that a call with these troubles reaches.
    fn contents_for(&mut self, troubles: &[Trouble]) -> &mut BTreeMap<String, Bytes> {
        self.reached(Situation::OtherBucket, is_elsewhere(troubles));
        if is_elsewhere(troubles) {
            &mut self.bucket.elsewhere
        } else {
            &mut self.bucket.objects
        }
    }

    fn store(&mut self, node: Option<u8>, name: String, whole: Bytes, troubles: &[Trouble]) {
        trace!(self, "the bucket: {node:?} puts {name}, {troubles:?}");
        let mut left = Some(whole.clone());
        for trouble in troubles {
            if let Trouble::SpoilPuts(harm) = *trouble {
                self.reached(Situation::PutSpoiled, true);
                left = self.bucket.harmed(&whole, harm);
            }
        }
        self.note_put(node, &name, left != Some(whole));
        let contents = self.contents_for(troubles);
        contents.extend(left.map(|bytes| (name, bytes)));
    }

    fn read(&mut self, name: &str, range: Range<u64>, troubles: &[Trouble]) -> Option<Bytes> {
        let whole = self.contents_for(troubles).get(name)?.clone();
        let [start, end] = [range.start, range.end].map(|at| whole.len().min(at as usize));
        let part = whole.slice(start..end);
        if troubles.contains(&Trouble::FlipGets) {
            self.reached(Situation::GetFlipped, true);
            return self.bucket.harmed(&part, ObjectHarm::Flip);
        }
        Some(part)
    }

    fn listing(&mut self, node: Option<u8>, folder: &str, troubles: &[Trouble]) -> Vec<Listed> {
        let all = self.contents_for(troubles).iter();
        let inside = all.filter(|(name, _)| name.starts_with(folder));
        let mut listing = Vec::from_iter(inside.map(|(name, bytes)| Listed {
            name: name.clone(),
            bytes: bytes.len() as u64,
        }));
        if troubles.contains(&Trouble::Omit) {
            trace!(self, "the bucket: {node:?} gets a part of {folder}");
            self.reached(Situation::NamesOmitted, true);
            listing.retain(|_| self.bucket.rng.percent(70));
        }
        if self.bucket.rng.percent(50) {
            listing.reverse();
        }
        listing
    }
}

impl ObjectStore for SimStore {
    fn put<'a>(
        &'a self,
        name: &'a str,
        pieces: Pieces<'a>,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let pieces: Vec<Bytes> = pieces.try_collect().await?;
            let troubles = self.arrive(Call::Put).await?;
            let node = self.node;
            let name = name.to_owned();
            let hits = troubles.clone();
            let whole = Bytes::from(pieces.concat());
            change(&troubles, move |it| it.store(node, name, whole, &hits))
        })
    }

    fn get<'a>(
        &'a self,
        name: &'a str,
        bytes: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, StoreError>> {
        Box::pin(async move {
            let node = self.node;
            let arrival = self.arrive(Call::Get).await;
            world(|world| {
                if arrival == Err(StoreError::NotFound) {
                    world.oracle.objects.note_renamed(node, name);
                }
                let troubles = arrival?;
                let answer = world.read(name, bytes.clone(), &troubles);
                let length = answer.as_ref().map(|it| it.len() as u64);
                trace!(world, "the bucket: {node:?} gets {length:?} of {name}");
                let is_wrong = length != Some(bytes.end - bytes.start)
                    || troubles.contains(&Trouble::FlipGets);
                let from_start = answer.clone().filter(|_| bytes.start == 0);
                let objects = &mut world.oracle.objects;
                objects.note_get(node, name, from_start, is_wrong);
                answer.ok_or(StoreError::NotFound)
            })
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxStream<'a, Result<Listed, StoreError>> {
        let whole = async move {
            let troubles = self.arrive(Call::List).await?;
            let listing = world(|world| world.listing(self.node, folder, &troubles));
            Ok::<_, StoreError>(futures::stream::iter(listing).map(Ok::<_, StoreError>))
        };
        futures::stream::once(whole).try_flatten().boxed()
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let troubles = self.arrive(Call::Delete).await?;
            let node = self.node;
            let name = name.to_owned();
            let hits = troubles.clone();
            let lineage = world(|world| world.history().lineage);
            change(&troubles, move |world| {
                trace!(world, "the bucket: {node:?} deletes {name}, {hits:?}");
                if !is_elsewhere(&hits) {
                    world.check_removal(&name, lineage);
                }
                world.contents_for(&hits).remove(&name);
            })
        })
    }
}
