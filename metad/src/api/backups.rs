//! The gRPC service `Backups`, from which each node fetches a recent backup of metad's state.
//!
//! Taking a backup encodes the whole state, and every node stores it. So the leader reuses a backup
//! for a time that grows with its size.

use crate::api::access::authorize;
use crate::api::history::check_caller;
use crate::api::status::read_failed;
use crate::engine::Engine;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;
use seamlog_grpc::backups_server::Backups;
use seamlog_grpc::{BackupPart, BackupRequest};
use seamlog_wire::access::Action;
use seamlog_wire::backup::{self, PART_BYTES};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

#[derive(Clone)]
pub struct BackupsService {
    engine: Arc<Engine>,
    /// The last backup, with the time until which it is reused.
    last: Arc<Mutex<Option<(Bytes, Instant)>>>,
}

impl BackupsService {
    pub fn new(engine: Arc<Engine>) -> Self {
        BackupsService {
            engine,
            last: Arc::default(),
        }
    }

    /// Returns the last backup, or takes a new one if that is due. Blocks meanwhile.
    fn recent(&self) -> Bytes {
        let mut last = self.last.lock();
        if let Some((bytes, _)) = last.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return bytes.clone();
        }
        let meta = self.engine.state();
        let version = meta.version();
        let snapshot = meta.snapshot();
        let bytes = Bytes::from(backup::encode(version, &snapshot));
        let reuse = Duration::from_millis(metad_core::backup_reuse_ms(bytes.len()));
        *last = Some((bytes.clone(), Instant::now() + reuse));
        bytes
    }
}

#[tonic::async_trait]
impl Backups for BackupsService {
    type FetchStream = BoxStream<'static, Result<BackupPart, Status>>;

    async fn fetch(
        &self,
        request: Request<BackupRequest>,
    ) -> Result<Response<Self::FetchStream>, Status> {
        let engine = &self.engine;
        let newer_than = request.get_ref().newer_than;
        authorize(engine, &request, Action::ActAsNode)?;
        engine
            .log()
            .barrier()
            .await
            .map_err(|why| read_failed(engine, &why))?;
        check_caller(engine, request.metadata()).await?;
        let mut parts = Vec::new();
        if engine.lock().meta().version() > newer_than {
            let service = self.clone();
            let taken = seamlog_work::blocking(move || service.recent()).await;
            let whole = taken.map_err(|why| Status::internal(why.to_string()))?;
            if backup::version_of(&whole) > Some(newer_than) {
                let part = |data| BackupPart {
                    data: whole.slice_ref(data),
                    total_bytes: whole.len() as u64,
                };
                parts.extend(whole.chunks(PART_BYTES).map(part));
            }
        }
        Ok(Response::new(stream::iter(parts).map(Ok).boxed()))
    }
}
