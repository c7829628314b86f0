//! Finds the topics that a member's names and pattern mean now, with the member's own rights.
//!
//! Each heartbeat does that, so a member follows new topics, ranges and ACLs without a watch.

use crate::process::error::unavailable;
use crate::session::handle::Session;
use crate::tenants::shares::off_thread;
use regex_lite::RegexBuilder;
use seamlog_group::entry::Subscription;
use seamlog_group::membership::{Member, MemberKind, MemberSpec, Membership};
use seamlog_wire::access::Resource;
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::is_internal;
use seamlog_wire::{ErrorCode, TopicId, WireError};
use std::collections::BTreeMap;

const MAX_PATTERN_BYTES: usize = 8 << 10;
/// The most memory of a compiled pattern. The time of a match is linear in it and in the name.
const MAX_COMPILED_BYTES: usize = 256 << 10;

/// The topics that match one pattern, whoever may see them.
#[derive(Default)]
struct Matches {
    topics: Vec<TopicId>,
    /// The newest topic that was tried. Ids only rise.
    tried: Option<TopicId>,
}

/// Remembers the matches of a group's patterns, so that each pattern meets each topic once.
#[derive(Default)]
pub struct Patterns(BTreeMap<String, Matches>);

pub fn subscription(view: &TopicView) -> Subscription {
    Subscription {
        topic: view.name.clone(),
        id: view.id,
        ranges: view.ranges.len() as u32,
    }
}

/// Returns the ids of the `topics` whose whole names match.
fn matching(pattern: &str, topics: Vec<(TopicId, String)>) -> Result<Vec<TopicId>, String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(format!("it has more than {MAX_PATTERN_BYTES} bytes"));
    }
    let compile = |text: &str| {
        let built = RegexBuilder::new(text)
            .size_limit(MAX_COMPILED_BYTES)
            .build();
        built.map_err(|error| error.to_string())
    };
    // A pattern such as `a)|(b` would be valid between the anchors.
    compile(pattern)?;
    let regex = compile(&format!("^(?:{pattern})$"))?;
    let found = topics.into_iter().filter(|(_, name)| regex.is_match(name));
    Ok(found.map(|(id, _)| id).collect())
}

impl Patterns {
    pub fn memory_bytes(&self) -> usize {
        let all = self.0.iter();
        all.map(|(text, it)| text.len() + size_of_val(it.topics.as_slice()))
            .sum()
    }

    /// Returns the topics of a member with `spec`, by id. `known` is the member in `group`.
    ///
    /// # Errors
    /// `InvalidArgument` for a bad pattern. `NotAuthorized` if a member of the SDK may not read one
    /// of its topics; a Kafka client only does not get such a topic.
    pub async fn resolve(
        &mut self,
        client: &Session,
        spec: &MemberSpec,
        group: &Membership,
        known: Option<&Member>,
    ) -> Result<Vec<Subscription>, WireError> {
        if spec.kind == MemberKind::Sdk {
            for name in &spec.names {
                client.check(Operation::Read, Resource::Topic(name))?;
            }
        }
        let matched = match &spec.pattern {
            Some(pattern) => self.matches(client, pattern, group).await?,
            None => &[],
        };
        let is_visible = |name: &str| {
            spec.kind == MemberKind::Sdk
                || (!is_internal(name) && client.may(Operation::Describe, Resource::Topic(name)))
        };
        let chains = client.cluster.metadata.read();
        let named = spec.names.iter();
        let named = named.filter_map(|name| chains.find_topic(name, None).ok());
        let found = named.chain(matched.iter().filter_map(|id| chains.topic_by_id(*id)));
        let found = found.filter(|it| is_visible(&it.name));
        let mut topics = BTreeMap::from_iter(found.map(|it| (it.id, subscription(it))));
        // This router may lag behind the one that served the member before.
        let earlier = known.iter().flat_map(|it| &it.topics);
        for topic in earlier.filter_map(|id| group.topic(*id)) {
            let lookup = chains.find_topic(&topic.topic, Some(topic.id));
            if lookup.is_err_and(|error| error.code != ErrorCode::TopicDeleted) {
                topics.retain(|_, older| older.topic != topic.topic);
                topics.insert(topic.id, topic);
            }
        }
        Ok(topics.into_values().collect())
    }

    async fn matches(
        &mut self,
        client: &Session,
        pattern: &str,
        group: &Membership,
    ) -> Result<&[TopicId], WireError> {
        let known = self.0.get(pattern);
        let untried = {
            let chains = client.cluster.metadata.read();
            let newer = chains.topics_after(known.and_then(|it| it.tried));
            Vec::from_iter(newer.map(|it| (it.id, it.name.clone())))
        };
        if known.is_none() || !untried.is_empty() {
            let tried = untried.last().map(|it| it.0);
            let name_bytes: usize = untried.iter().map(|it| it.1.len()).sum();
            client.requests().charge(pattern.len() + name_bytes);
            let text = pattern.to_owned();
            let found = off_thread(&client.shares().threads, move || matching(&text, untried));
            let found = found.await.ok_or_else(|| unavailable("the router stops"))?;
            let found = found.map_err(|why| {
                let detail = format!("the pattern is no valid regular expression: {why}");
                WireError::refused(ErrorCode::InvalidArgument, detail)
            })?;
            let members = group.members().values();
            let used = Vec::from_iter(members.filter_map(|it| it.spec.pattern.as_deref()));
            self.0
                .retain(|text, _| text == pattern || used.contains(&text.as_str()));
            let matches = self.0.entry(pattern.to_owned()).or_default();
            let chains = client.cluster.metadata.read();
            matches
                .topics
                .retain(|id| chains.topic_by_id(*id).is_some());
            matches.topics.extend(found);
            matches.tried = matches.tried.max(tried);
        }
        Ok(&self.0[pattern].topics)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(pattern: &str) -> Result<Vec<u64>, String> {
        let names = ["orders", "orders-eu", "old-orders"].map(str::to_owned);
        let topics = Vec::from_iter((0..).map(TopicId).zip(names));
        Ok(matching(pattern, topics)?.iter().map(|it| it.0).collect())
    }

    #[test]
    fn a_pattern_matches_whole_names_and_is_bounded() {
        assert_eq!(found("orders"), Ok(vec![0]));
        assert_eq!(found("(^orders.*)|(^x)"), Ok(vec![0, 1]));
        assert_eq!(found("orders|old-orders"), Ok(vec![0, 2]));
        for bad in ["[", "a)|(b", "((a{100}){100}){100}", &"a".repeat(9_000)] {
            assert!(found(bad).is_err(), "{bad}");
        }
    }
}
