//! Tests what admins, ACLs and modes let a client do at metad, and how routers get the policy.

use crate::cluster::{Cluster, TIMEOUT, finish_upgrade};
use crate::nodes::FakeNodes;
use metad::{Metad, StartError};
use seamlog_transport::meta_client::{MetaClient, MetaError};
use seamlog_transport::{Principal, Role};
use seamlog_wire::admin::AdminRequest;
use seamlog_wire::admin::request::*;
use seamlog_wire::policy::{Mode, Policy, PolicyChange, Quota, RouterReport, WouldRefuse};
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::timeout;
use tonic::Code;

fn add(acl: &str) -> ChangePolicy {
    let changes = vec![PolicyChange::AddAcl(acl.parse().unwrap())];
    ChangePolicy { changes }
}

fn set_mode(mode: Mode) -> ChangePolicy {
    let changes = vec![PolicyChange::SetMode(mode)];
    ChangePolicy { changes }
}

/// Asserts that a permission was refused, and returns the text.
#[track_caller]
fn denied(outcome: Result<impl Debug, MetaError>) -> String {
    let error = outcome.unwrap_err();
    assert_eq!(error.code(), Some(Code::PermissionDenied), "{error}");
    error.to_string()
}

/// Returns a router's client that forwards the calls of the certificate `name`.
fn forwarded(cluster: &Cluster, name: &str) -> MetaClient {
    let router = cluster.client("router-1", Role::Router);
    router.on_behalf_of(&Principal::client(name), TIMEOUT)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_has_its_acls_and_no_more() {
    let cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 3).await;
    let admin = &nodes.admin;
    let tenant = cluster.client("tenant", Role::Client);
    let describe = || DescribeTopic {
        name: "clicks".into(),
    };
    let missing = denied(tenant.admin(describe()).await);
    nodes.create_topic().await;
    assert_eq!(denied(tenant.admin(describe()).await), missing);

    // Through a router, an admin is a client without ACLs.
    for client in [&tenant, &forwarded(&cluster, "admin")] {
        for request in seamlog_golden::samples::<AdminRequest>() {
            if !matches!(
                request,
                AdminRequest::ListTopics
                    | AdminRequest::SummarizeTopics
                    | AdminRequest::WorstRolls { .. }
                    | AdminRequest::ClusterTime
                    | AdminRequest::TopicDefaults
            ) {
                denied(client.admin_encoded(request).await);
            }
        }
        assert!(client.admin(ListTopics).await.unwrap().is_empty());
        denied(client.status(Default::default()).await);
    }

    admin
        .create_topic("other", seamlog_wire::topic::TopicConfig::default())
        .await
        .unwrap();
    admin
        .admin(add("allow User:CN=tenant alter cluster"))
        .await
        .unwrap();
    for client in [&tenant, &forwarded(&cluster, "tenant")] {
        for operation in ["read", "write"] {
            let acl = format!("allow User:CN=tenant {operation} topic:cl*");
            client.admin(add(&acl)).await.unwrap();
        }
        client.admin(describe()).await.unwrap();
        assert_eq!(client.admin(ListTopics).await.unwrap().len(), 1);
        let name = "clicks".to_owned();
        let patch = Default::default();
        denied(client.admin(AlterTopic { name, patch }).await);
        denied(client.admin(AcknowledgeLosses).await);
        denied(client.admin(set_mode(Mode::Warn)).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_routers_get_the_policy_and_a_change_names_those_without_it() {
    let cluster = Cluster::started().await;
    let admin = cluster.client("admin", Role::Client);
    let router = cluster.client("router-1", Role::Router);
    let node = cluster.client("segd-1", Role::Segd);
    let registration = seamlog_wire::routers::RouterRegistration {
        name: "router-1".into(),
        ..seamlog_golden::sample()
    };
    router
        .admin(RegisterRouter {
            router: registration,
        })
        .await
        .unwrap();
    cluster.fingerprint().await;
    let mut watchers = [&router, &node].map(|it| (it.watch(0, "test"), Policy::default()));
    for (watch, policy) in &mut watchers {
        policy.follow(&timeout(TIMEOUT, watch.next()).await.unwrap().unwrap());
    }

    let change = || admin.admin(add("allow User:a read topic:t"));
    assert_eq!(change().await.unwrap().lagging_routers, ["router-1"]);
    let (newest, _) = cluster.fingerprint().await;
    for (watch, policy) in &mut watchers {
        let mut version = 0;
        while version < newest {
            let update = timeout(TIMEOUT, watch.next()).await.unwrap().unwrap();
            policy.follow(&update);
            version = update.version;
        }
    }
    let [(_, at_router), (_, at_node)] = &watchers;
    assert_eq!(
        (at_router.mode(), at_router.acl_count()),
        (Mode::Enforce, 3)
    );
    assert!(at_node.as_changes().is_empty());

    let report = RouterReport {
        router: "router-1".into(),
        version: at_router.version(),
        would_refuse: vec![WouldRefuse::default()],
    };
    // A new leader needs the report again.
    let confirm = async {
        loop {
            let report = report.clone();
            router.admin(ReportAccess { report }).await.unwrap();
            let listed = admin.admin(DescribeAccess).await.unwrap().would_refuse;
            if listed.len() == 1 && change().await.unwrap().lagging_routers.is_empty() {
                break;
            }
        }
    };
    timeout(TIMEOUT, confirm).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgraded_cluster_locks_nobody_out_until_an_admin_enforces() {
    async fn restart(cluster: &mut Cluster) {
        for at in 0..3 {
            cluster.kill(at).await;
        }
        cluster.start_all().await;
    }
    let mut cluster = Cluster::new();
    crate::oldest_level::bootstrap_without_acls(&cluster).await;
    cluster.start_all().await;
    let [admin, tenant] = ["admin", "tenant"].map(|name| cluster.client(name, Role::Client));
    let early = admin.admin(set_mode(Mode::Enforce)).await.unwrap_err();
    assert!(early.to_string().contains("finish-upgrade"), "{early}");

    let access = std::mem::take(&mut cluster.access);
    restart(&mut cluster).await;
    let why = finish_upgrade(&tenant).await.unwrap_err();
    assert!(why.to_string().contains("access.admins is empty"), "{why}");
    cluster.access = access;
    restart(&mut cluster).await;
    finish_upgrade(&tenant).await.unwrap();

    denied(tenant.admin(add("allow User:* all cluster")).await);
    // Only the leader that served a call lists it in `would_refuse`, and the leader may change.
    let until_listed = async {
        loop {
            tenant.admin(AcknowledgeLosses).await.unwrap();
            let info = tenant.admin(DescribeAccess).await.unwrap();
            if !info.would_refuse.is_empty() {
                return info;
            }
        }
    };
    let info = timeout(TIMEOUT, until_listed).await.unwrap();
    assert_eq!(
        (info.mode, &*info.would_refuse[0].principal),
        (Mode::Warn, "User:CN=tenant")
    );
    admin.admin(set_mode(Mode::Enforce)).await.unwrap();
    finish_upgrade(&admin).await.unwrap();
    denied(tenant.admin(ListNodes).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_needs_an_admin() {
    let cluster = Cluster::new();
    let mut settings = cluster.settings(0);
    settings.members.truncate(1);
    settings.access.admins.clear();
    let member = Metad::start(settings).await.unwrap();
    let outcome = member.run_until(tokio::time::sleep(TIMEOUT)).await;
    assert!(matches!(outcome, Err(StartError::NoAdmin)), "{outcome:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_ends_in_its_quota_says_so_and_its_router_keeps_the_leader() {
    let cluster = Cluster::started().await;
    let mut change = add("allow User:CN=tenant all topic:*");
    let quota = Quota {
        changes_per_s: Some(1),
        ..Quota::default()
    };
    let principal = "User:CN=tenant".to_owned();
    change
        .changes
        .push(PolicyChange::SetQuota { principal, quota });
    cluster
        .client("admin", Role::Client)
        .admin(change)
        .await
        .unwrap();
    let tenant = forwarded(&cluster, "tenant");
    tenant.admin(ListTopics).await.unwrap();
    let grow = || AddRanges {
        name: "missing".into(),
        total: 256,
    };
    // A new leader starts with a full bucket.
    let until_throttled = async {
        loop {
            let error = tenant
                .within(Duration::ZERO)
                .admin(grow())
                .await
                .unwrap_err();
            if error.to_string().contains("--changes-per-s") && tenant.leader().is_some() {
                break;
            }
        }
    };
    timeout(TIMEOUT, until_throttled).await.unwrap();
}
