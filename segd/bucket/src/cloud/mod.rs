//! S3, Google Cloud Storage and Azure, through the crate `object_store`. The client has a runtime
//! of its own, so that TLS and signing never delay the node's appends.

mod client;
mod explain;
mod http;
mod provider;
mod upload;

pub(crate) use provider::{Location, Provider};

use crate::{Listed, ObjectStore, Pieces, StoreError, name};
use bytes::Bytes;
use client::{Client, Signing};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use std::ops::Range;
use std::sync::Arc;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

/// The most objects of a listing that the client's runtime passes to the caller at once.
const BATCH: usize = 1000;

type Batches = BoxStream<'static, Vec<object_store::Result<ObjectMeta>>>;

pub(crate) struct Cloud {
    client: Arc<Client>,
    handle: Handle,
    /// Only `drop` takes it.
    runtime: Option<Runtime>,
}

impl Cloud {
    pub(crate) fn new(location: Location) -> Result<Self, String> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            // The blocking threads look up the names of hosts.
            .max_blocking_threads(4)
            .thread_name("bucket")
            .enable_all()
            .build()
            .map_err(|error| format!("cannot start the bucket's client: {error}"))?;
        Ok(Self {
            client: Arc::new(Client::new(location)),
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }

    /// Starts `call` on the client's runtime at once. Dropping the answer aborts it.
    fn run<T, F>(
        &self,
        call: impl FnOnce(Arc<Client>) -> F,
    ) -> BoxFuture<'static, Result<T, StoreError>>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, StoreError>> + Send + 'static,
    {
        let (sender, answer) = oneshot::channel();
        let call = call(Arc::clone(&self.client));
        let task = seamlog_work::task(async move { drop(sender.send(call.await)) });
        let task = AbortOnDropHandle::new(self.handle.spawn(task));
        Box::pin(async move {
            let _task = task;
            let stopped = |_| StoreError::Failed("the bucket's client has stopped".to_owned());
            answer.await.map_err(stopped)?
        })
    }

    fn path(&self, name: &str) -> Result<Path, StoreError> {
        let prefix = &self.client.location.prefix;
        Ok(Path::from(format!("{prefix}{}", name::object(name)?)))
    }

    async fn read(
        &self,
        signing: Signing,
        name: &str,
        bytes: Range<u64>,
    ) -> Result<Bytes, StoreError> {
        let path = self.path(name)?;
        self.run(|client| async move { client.get(signing, &path, bytes).await })
            .await
    }

    /// Returns the next objects of a listing, or `None` at its end.
    async fn next_batch(
        &self,
        mut batches: Batches,
    ) -> Result<Option<(Vec<Listed>, Batches)>, StoreError> {
        self.run(|client| async move {
            let Some(batch) = batches.next().await else {
                return Ok(None);
            };
            let mut objects = Vec::new();
            for object in batch {
                let object = object.map_err(|error| client.failed(&error))?;
                let name = object
                    .location
                    .as_ref()
                    .strip_prefix(&client.location.prefix);
                objects.extend(name.filter(|name| name::is_name(name)).map(|name| Listed {
                    name: name.to_owned(),
                    bytes: object.size,
                }));
            }
            Ok(Some((objects, batches)))
        })
        .await
    }
}

impl Drop for Cloud {
    fn drop(&mut self) {
        // Dropping a runtime waits for its threads, which panics in async code.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl ObjectStore for Cloud {
    fn put<'a>(
        &'a self,
        name: &'a str,
        pieces: Pieces<'a>,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move { upload::put(self, self.path(name)?, pieces).await })
    }

    fn get<'a>(
        &'a self,
        name: &'a str,
        bytes: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, StoreError>> {
        Box::pin(self.read(Signing::Signed, name, bytes))
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxStream<'a, Result<Listed, StoreError>> {
        let start = async move {
            let path = self.path(name::folder(folder)?)?;
            let batches = self.run(|client| async move {
                let store = client.store(Signing::Signed).await?;
                Ok(store.list(Some(&path)).ready_chunks(BATCH).boxed())
            });
            let batches = stream::try_unfold(batches.await?, move |rest| self.next_batch(rest));
            Ok::<_, StoreError>(
                batches
                    .map_ok(|batch| stream::iter(batch).map(Ok))
                    .try_flatten(),
            )
        };
        stream::once(start).try_flatten().boxed()
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let path = self.path(name)?;
            self.run(|client| async move {
                match client.store(Signing::Signed).await?.delete(&path).await {
                    Err(error) if !explain::lacks_object(&error) => Err(client.failed(&error)),
                    Ok(()) | Err(_) => Ok(()),
                }
            })
            .await
        })
    }

    fn is_public<'a>(&'a self, name: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move { self.read(Signing::Unsigned, name, 0..1).await.is_ok() })
    }
}
