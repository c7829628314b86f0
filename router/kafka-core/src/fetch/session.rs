//! Fetch sessions (KIP-227): a request names only the partitions that changed since the last one.
//! A session belongs to its connection, and a connection has at most one.

use super::{Cursor, Fetcher, Partition, Topic, Wanted, not_negative};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{FetchRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use seamlog_wire::topic::MAX_NAME_LEN;
use uuid::Uuid;

/// The epoch of a full fetch that asks for a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full fetch that wants none.
const FINAL_EPOCH: i32 = -1;
/// A client that wants more partitions gets no session, and sends full fetches.
pub(super) const MAX_PARTITIONS: usize = 10_000;

#[derive(Clone, Copy)]
pub(super) struct FetchSession {
    pub id: i32,
    /// The epoch that the next request must have.
    epoch: i32,
    /// True if its requests name topics by id.
    by_id: bool,
}

impl<C: Cursor> Fetcher<C> {
    /// Starts, continues or ends the session, and notes which partitions the client wants now.
    /// Changes nothing if it fails.
    pub(super) fn apply(
        &mut self,
        request: &FetchRequest,
        by_id: bool,
    ) -> Result<(), ResponseError> {
        let is_full = is_full(request);
        if is_full {
            self.restart(request.session_epoch == INITIAL_EPOCH, by_id);
        } else {
            self.advance(request, by_id)?;
        }
        for named in &request.topics {
            let topic = to_owned_topic(named.topic_id, &named.topic);
            for asked in &named.partitions {
                let entry = self.partitions.entry((topic.clone(), asked.partition));
                entry.or_insert_with(Partition::new).wanted = Some(Wanted {
                    offset: asked.fetch_offset,
                    max_bytes: not_negative(asked.partition_max_bytes),
                });
            }
        }
        for named in request.forgotten_topics_data.iter().filter(|_| !is_full) {
            let topic = to_owned_topic(named.topic_id, &named.topic);
            for index in &named.partitions {
                if let Some(partition) = self.partitions.get_mut(&(topic.clone(), *index)) {
                    (partition.wanted, partition.told) = (None, None);
                }
            }
        }
        let wanted = self.partitions.values().filter(|it| it.wanted.is_some());
        let count = wanted.count();
        // A session keeps even the names of unknown topics, so long ones could fill the memory.
        let has_long_name = request
            .topics
            .iter()
            .any(|it| it.topic.len() > MAX_NAME_LEN);
        if count == 0 || count > MAX_PARTITIONS || has_long_name {
            self.session = None;
        }
        Ok(())
    }

    fn restart(&mut self, wants_session: bool, by_id: bool) {
        for partition in self.partitions.values_mut() {
            (partition.wanted, partition.told) = (None, None);
        }
        self.last_session_id = successor(self.last_session_id);
        self.session = wants_session.then_some(FetchSession {
            id: self.last_session_id,
            epoch: successor(INITIAL_EPOCH),
            by_id,
        });
    }

    fn advance(&mut self, request: &FetchRequest, by_id: bool) -> Result<(), ResponseError> {
        let session = self.session.as_mut();
        let session = session.filter(|it| it.id == request.session_id);
        let session = session.ok_or(ResponseError::FetchSessionIdNotFound)?;
        if session.epoch != request.session_epoch {
            return Err(ResponseError::InvalidFetchSessionEpoch);
        }
        if session.by_id != by_id {
            return Err(ResponseError::FetchSessionTopicIdError);
        }
        session.epoch = successor(session.epoch);
        Ok(())
    }
}

/// Returns whether `request` names all partitions that its client wants.
pub(super) fn is_full(request: &FetchRequest) -> bool {
    matches!(request.session_epoch, INITIAL_EPOCH | FINAL_EPOCH)
}

/// Returns the next id or epoch. After the largest comes 1.
fn successor(number: i32) -> i32 {
    number.checked_add(1).unwrap_or(1)
}

/// Copies the name, which would otherwise keep its request's frame in memory.
fn to_owned_topic(id: Uuid, name: &TopicName) -> Topic {
    let name = TopicName(StrBytes::from_string(name.as_str().to_owned()));
    Topic { id, name }
}
