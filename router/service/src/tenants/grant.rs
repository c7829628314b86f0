//! A *grant* is the permission of one open stream (ADR 71).
//!
//! It checks the policy (the ACLs) again only after that has changed, so a batch costs no look-up.

use super::client::Client;
use super::meter::Meter;
use super::pools::Pools;
use super::quotas::Traffic;
use crate::cluster::metadata::MetadataCache;
use crate::cluster::range_name::RangeName;
use seamlog_transport::pool::Share;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::{CertificateNames, Mode, Operation};
use seamlog_wire::topic::is_internal;
use seamlog_wire::{ErrorCode, ProducerId, RangeId, WireError};
use std::sync::atomic::{AtomicU64, Ordering};

impl Client {
    /// Like [`Self::resolve`], for a stream that stays open.
    pub(crate) fn grant(
        &self,
        metadata: &MetadataCache,
        operation: Operation,
        name: RangeName,
    ) -> Result<(RangeId, Grant), WireError> {
        let revision = self.tenants.access.revision();
        let topic = name.topic.clone();
        let range = self.resolve(metadata, operation, name)?;
        let grant = Grant {
            client: self.clone(),
            operation,
            topic,
            checked_in: AtomicU64::new(revision),
            own_ids: [CertificateNames::CommonName, CertificateNames::Subject]
                .map(|names| ProducerId::of_principal(self.principal.user_by(names), 0)),
            tolerates_ids_in: AtomicU64::new(0),
        };
        Ok((range, grant))
    }
}

pub struct Grant {
    client: Client,
    operation: Operation,
    topic: String,
    /// The revision in which the policy last allowed the operation.
    checked_in: AtomicU64,
    /// A producer id for each name of the client, because a producer keeps its id when the cluster
    /// changes how it names certificates.
    own_ids: [ProducerId; 2],
    /// The revision in which the ACL mode last tolerated other principals' producer ids, or 0.
    tolerates_ids_in: AtomicU64,
}

impl Grant {
    pub fn shares(&self) -> &Pools<Share> {
        self.client.shares()
    }

    /// Notes that the client's connection has carried this many bytes of batches.
    pub fn note_carried(&self, bytes: u64) {
        self.client.activity.note(bytes);
    }

    pub fn write_meter(&self) -> Meter {
        let traffic = if self.is_for_group() {
            Traffic::GroupWrite
        } else {
            Traffic::Write
        };
        self.client.meter(traffic, &self.shares().frames)
    }

    pub fn read_meter(&self) -> Meter {
        let traffic = if self.is_for_group() {
            Traffic::GroupRead
        } else {
            Traffic::Read
        };
        self.client.meter(traffic, &self.shares().reads)
    }

    /// Fails as [`Client::check`] does, if the client has lost the permission.
    pub fn check(&self) -> Result<(), WireError> {
        let resource = Resource::Topic(&self.topic);
        self.once_per_revision(&self.checked_in, || {
            self.client.check(self.operation, resource)
        })
    }

    /// Fails unless the client may write to the topic in the transactions of `id`.
    pub fn check_transactional_id(&self, id: Option<&str>) -> Result<(), WireError> {
        let Some(id) = id.filter(|_| !self.is_for_group()) else {
            let detail = "only a producer with a transactional id may send a transactional batch";
            return Err(WireError::refused(ErrorCode::BadBatch, detail));
        };
        self.client
            .check(Operation::Write, Resource::TransactionalId(id))
    }

    /// Whether the topic is the log of a consumer group.
    pub fn is_for_group(&self) -> bool {
        is_internal(&self.topic)
    }

    /// Waits until [`Self::check`] fails. Cancel safe.
    pub async fn until_revoked(&self) -> WireError {
        self.client
            .tenants
            .access
            .until_fails(|| self.check())
            .await
    }

    /// Refuses the producer id of another principal, in the mode `enforce`. A primary would take
    /// that producer's next batch for a retry, acknowledge it, and drop it.
    pub fn check_producer(&self, id: ProducerId) -> Result<(), WireError> {
        if self.own_ids.iter().any(|own| id.has_owner_of(*own)) {
            return Ok(());
        }
        self.once_per_revision(&self.tolerates_ids_in, || self.check_foreign_id())
    }

    fn check_foreign_id(&self) -> Result<(), WireError> {
        let client = &self.client;
        let access = &self.client.tenants.access;
        let is_enforced = match access.policy().mode() {
            Mode::Off => return Ok(()),
            Mode::Warn => false,
            Mode::Enforce => true,
        };
        let why = format!(
            "{} may not write under a producer id that is not its own; start the producer again",
            client.principal.user
        );
        access
            .audit
            .refusal(client.source(), "write", &why, is_enforced);
        if is_enforced {
            return Err(WireError::refused(ErrorCode::NotAuthorized, why));
        }
        Ok(())
    }

    /// Calls `check`, unless `passed_in` shows that it has passed since the last change.
    fn once_per_revision(
        &self,
        passed_in: &AtomicU64,
        check: impl FnOnce() -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        let revision = self.client.tenants.access.revision();
        if passed_in.load(Ordering::Relaxed) != revision {
            check()?;
            passed_in.store(revision, Ordering::Relaxed);
        }
        Ok(())
    }
}
