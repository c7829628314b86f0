//! Tests ACLs, limits and the format level.

use super::*;
use seamlog_wire::policy::PolicyChange::{AddAcl, RemoveAcl, SetMode};
use seamlog_wire::policy::{Acl, Mode, PolicyChange};

impl Group {
    async fn edit(&self, change: fn(Acl) -> PolicyChange, what: &str) {
        let acl = format!("allow User:ANONYMOUS {what}").parse().unwrap();
        self.world.publish(MetaItem::Policy(change(acl))).await;
    }

    async fn enforce(&self) {
        let mode = MetaItem::Policy(SetMode(Mode::Enforce));
        self.world.publish(mode).await;
        self.edit(AddAcl, "read group:g").await;
    }

    pub async fn assert_refuses(&mut self, request: Heartbeat, error: ResponseError, why: &str) {
        let answer = self.client.call(1, &request).await;
        assert_eq!(outcome(answer.error_code), Err(error));
        let message = answer.error_message.unwrap();
        assert!(message.contains(why), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pattern_gives_only_the_topics_that_the_principal_may_describe() {
    let mut group = Group::start().await;
    group.enforce().await;
    group.publish_topic(3, "secrets", 1).await;
    group.edit(AddAcl, "read topic:orders").await;
    let mut a = group.join(join_matching("a", ".*")).await.unwrap();
    assert_eq!(a.owned, [(ORDERS, 0), (ORDERS, 1)]);
    group.edit(AddAcl, "describe topic:secrets").await;
    group.edit(RemoveAcl, "read topic:orders").await;
    group.until_owns(&mut a, 1).await;
    assert_eq!(a.owned, [(3, 0)]);

    group.edit(RemoveAcl, "read group:g").await;
    let refused = group.beat(&mut a).await;
    assert_eq!(refused, Err(ResponseError::GroupAuthorizationFailed));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_description_names_no_forbidden_topic() {
    let mut group = Group::start().await;
    group.join(join_matching("a", ".*")).await.unwrap();
    let old = kafka::DescribeGroupsRequest::default().with_groups(vec![name()]);
    let names_orders = |answer| format!("{answer:?}").contains("orders");
    assert!(names_orders(group.client.call(5, &old).await));
    group.enforce().await;
    assert!(!names_orders(group.client.call(5, &old).await));
    let refused = group.describe().await;
    assert_eq!(refused, Err(ResponseError::TopicAuthorizationFailed));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_pattern_or_assignor_is_refused_with_its_reason() {
    let mut group = Group::start().await;
    let a = group.join(join("a")).await.unwrap();
    let long = "a".repeat(9_000);
    let bad = [
        ("[", "no valid regular expression"),
        (&long, "8192 bytes"),
        ("((a{100}){100}){100}", "size limit"),
    ];
    for (pattern, why) in bad {
        let join = join_matching("b", pattern);
        let change = a.heartbeat();
        let change = change.with_subscribed_topic_regex(join.subscribed_topic_regex.clone());
        for request in [join, change] {
            let error = ResponseError::InvalidRegularExpression;
            group.assert_refuses(request, error, why).await;
        }
    }
    let sticky = join("b").with_server_assignor(Some("sticky".into()));
    let error = ResponseError::UnsupportedAssignor;
    (group.assert_refuses(sticky, error, "uniform or range")).await;
    let members = group.describe().await.unwrap().members;
    assert_eq!(members.len(), 1);
    assert_eq!(members[0].subscribed_topic_regex, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_group_refuses_a_member_until_another_leaves() {
    let mut group = Group::start().await;
    let names = (0..3_600).map(|n| TopicName(StrBytes::from_string(format!("{n:0240}"))));
    let names = Vec::from_iter(names);
    let large = |id| join(id).with_subscribed_topic_names(Some(names.clone()));
    let a = group.join(large("a")).await.unwrap();
    group.join(large("b")).await.unwrap();
    let error = ResponseError::GroupMaxSizeReached;
    group.assert_refuses(large("c"), error, "split it").await;
    group.leave(&a, -1).await.unwrap();
    group.join(large("c")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unfinished_upgrade_refuses_members_with_the_remedy() {
    let mut group = Group::start_with(LEVEL_OF_0_4 - 1, LONG_MS as u64).await;
    let error = ResponseError::InvalidRequest;
    (group.assert_refuses(join("a"), error, "finish-upgrade")).await;
    assert_eq!(group.world.node.end(1), 0);
    group.world.cluster.note_level(LEVEL_OF_0_4);
    group.join(join("a")).await.unwrap();
}
