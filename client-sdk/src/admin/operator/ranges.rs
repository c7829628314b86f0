//! Adds ranges to a topic, compacts it, and deletes the oldest records of a range.

use super::{Operator, TopicInfo};
use crate::error::{Error, require_range};
use crate::query::{RangeQuery, find_topic};
use seamlog_wire::admin::request;
use seamlog_wire::topic::validate_user_name;
use seamlog_wire::{ErrorCode, Offset, WireError};

impl Operator {
    /// Like [`crate::Admin::add_ranges`].
    pub async fn add_ranges(&self, name: &str, total: u32) -> Result<TopicInfo, Error> {
        validate_user_name(name)?;
        let what = format!("add ranges to topic {name:?}");
        let name = name.to_owned();
        self.change(&what, request::AddRanges { name, total }).await
    }

    /// Asks for the compaction of each range up to its current end, except for the segments that
    /// the topic's minimum compaction lag protects. Fails if compaction is off for the topic.
    ///
    /// It returns at once. A range is done when its `CompactionInfo` no
    /// longer says `is_requested`.
    pub async fn compact_topic(&self, name: &str) -> Result<(), Error> {
        let what = format!("compact topic {name:?}");
        let name = name.to_owned();
        self.change(&what, request::CompactTopic { name }).await
    }

    /// Like [`crate::Admin::delete_records`].
    pub async fn delete_records(
        &self,
        name: &str,
        range: u32,
        before: Offset,
    ) -> Result<Offset, Error> {
        validate_user_name(name)?;
        let what = format!("delete records of topic {name:?}");
        let failed = || Error::during(what.clone());
        let found = find_topic(&self.client, name).await?;
        require_range(name, range, found.ranges)?;
        let routers = self.client.connector().map_err(failed())?;
        let query = RangeQuery::new(name, Some(found.id), range, self.client.request_timeout());
        let (_, ends) = query.run(routers).await.map_err(failed())?;
        if before > ends.latest {
            let detail = format!("offset {before} is too high; give {} or less", ends.latest);
            return Err(failed()(WireError::refused(
                ErrorCode::OffsetOutOfRange,
                detail,
            )));
        }
        let raise = request::DeleteRecords {
            name: name.to_owned(),
            id: found.id,
            starts: vec![(range, before)],
        };
        self.change(&what, raise).await?;
        Ok(before.max(ends.earliest))
    }
}
