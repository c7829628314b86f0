//! What tenants may do under ACLs and quotas, and what a router does with ACLs that grow old.

use crate::rig::{Background, Cluster, SMALL, array, soon, until};
use seamlog::{Client, ClientConfig, ConsumeError, ErrorCode};
use std::assert_matches;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_erases_no_hidden_commits_sets_no_expiry_and_ends_with_its_acl() {
    let cluster = Cluster::up(SMALL);
    for name in ["wages", "orders"] {
        cluster.seam(&format!("topic create {name}"));
        cluster.feed(&format!("produce {name}"), "one\n");
        cluster.seam(&format!(
            "access issue {name} --consume {name} --group both"
        ));
        let consume = format!("--config {name}/client.toml consume {name} --group both");
        assert_eq!(cluster.seam(&consume), "one\n");
    }
    let topics = |line| array(&cluster.json(line)["topics"]).len();
    assert_eq!(topics("group describe both"), 2);
    assert_eq!(topics("--config orders/client.toml group describe both"), 1);
    let as_orders = |line| format!("--config orders/client.toml group {line}");
    cluster.refuses(
        &as_orders("delete both --yes"),
        &["may not delete the group"],
    );
    cluster.seam("acl add --principal User:CN=orders --operation describe --group seen");
    cluster.seam("consume orders --group seen");
    let reset = as_orders("reset seen --topic orders --to 0");
    cluster.refuses(&reset, &["may not read the group"]);

    let config = ClientConfig::load(cluster.scratch().join("orders/client.toml"));
    let client = Client::new(config.expect("it was issued")).expect("valid settings");
    let member = || client.consumer("orders").group("both");
    let expiring = member().expire_after(Some(Duration::from_secs(60)));
    let refused = expiring.build().await.err().and_then(|error| error.code());
    assert_eq!(refused, Some(ErrorCode::NotAuthorized));

    let mut member = member().build().await.expect("it may join");
    cluster.seam("acl remove --principal User:CN=orders --operation read --group both");
    let end = soon("the member's end", member.next()).await;
    assert_matches!(end, Some(Err(ConsumeError::NotAuthorized(_))));
}

#[test]
fn a_router_serves_nobody_while_its_acls_are_older_than_its_limit() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create orders");
    cluster.seam("dev set router.access.max_age_ms=2000");
    let tails = || cluster.metric("router", "tails", "");
    let _reader = Background::start(&mut cluster.command("consume orders -f"));
    until("the tail", || tails() > 0.0);
    cluster.pause("metad");
    until("the tail's end", || tails() < 1.0);
    cluster.resume("metad");
    until("the tail's return", || tails() > 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_delays_records_past_their_deadline_and_fails_neither_them_nor_a_group() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create orders");
    cluster.seam("access issue shop --produce orders --consume orders --group shop");
    cluster.seam("quota set User:CN=shop --producer-byte-rate 1 --ranges 0");
    let config = ClientConfig::load(cluster.scratch().join("shop/client.toml"));
    let client = Client::new(config.expect("it was issued")).expect("valid settings");
    let builder = client.producer("orders").deadline(Duration::from_secs(5));
    let producer = builder.build().await.expect("it may write");
    let send = || producer.submit(seamlog::Record::new(b"one".to_vec()));
    send().await.expect("the first batch passes");
    let waiting = send();

    let consume = "--config shop/client.toml consume orders --group shop";
    cluster.refuses(consume, &["seam quota set", "--ranges 1"]);
    cluster.seam("quota set User:CN=shop --ranges 1");
    assert_eq!(cluster.seam(consume), "one\n");
    until("a long wait", || client.metrics().throttled_ms > 6_000);
    cluster.seam("quota remove User:CN=shop");
    soon("the ack", waiting).await.expect("it has only waited");
}

#[test]
fn the_changes_of_a_tenant_wait_for_its_quota() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create orders");
    cluster.seam("access issue shop --produce orders");
    cluster.seam("acl add --principal User:CN=shop --operation all --topic orders");
    cluster.seam("quota set User:CN=shop --changes-per-s 1");
    let began = std::time::Instant::now();
    for size in 1..=16 {
        let alter = format!("topic alter orders --segment-bytes {size}MiB");
        cluster.seam(&format!("--config shop/client.toml {alter}"));
    }
    assert!(began.elapsed() > Duration::from_secs(4));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_its_stored_bytes_a_tenant_can_do_all_but_append() {
    let cluster = Cluster::up(SMALL);
    let file = |tenant| format!("--config {tenant}/client.toml");
    for tenant in ["shop", "till"] {
        cluster.seam(&format!("access issue {tenant} --group {tenant}"));
        let what = format!("--operation all --topic {tenant}* --transactional-id {tenant}*");
        cluster.seam(&format!("acl add --principal User:CN={tenant} {what}"));
        cluster.seam(&format!(
            "{} topic create {tenant} --ranges 1",
            file(tenant)
        ));
    }
    let shop = |line: &str| format!("{} {line}", file("shop"));
    cluster.seam(&shop("topic create shop-open"));
    cluster.seam("quota set User:* --stored-bytes 100KiB");
    for (name, is_admin) in [("client", true), ("other", false)] {
        let set = cluster.run(&format!("quota set User:CN={name} --stored-bytes 1GiB"), "");
        let said = String::from_utf8_lossy(&set.stderr);
        assert!(set.status.success(), "{said}");
        assert_eq!(said.contains("is an admin"), is_admin, "{said}");
    }
    let config = ClientConfig::load(cluster.scratch().join("shop/client.toml"));
    let client = Client::new(config.expect("it was issued")).expect("valid settings");
    let mut producers = Vec::new();
    for id in ["shop-commits", "shop-aborts"] {
        let builder = client.transactional(id).timeout(Duration::from_secs(300));
        producers.push(builder.build().await.expect("it may write"));
    }
    let mut open = Vec::new();
    for (producer, value) in producers.iter_mut().zip(["kept", "dropped"]) {
        let mut transaction = producer.begin().await.expect("begun");
        let sent = transaction.send("shop-open", seamlog::Record::new(value));
        sent.await.expect("taken").await.expect("there is room");
        open.push(transaction);
    }

    // All of this stays in the head, whose size only its primary knows.
    let large = String::from_iter((0..20_000).map(|_| format!("{:016x}", rand::random::<u64>())));
    cluster.feed(&shop("produce shop"), &format!("{large}\n"));
    until("the finding", || {
        cluster.seam("status").contains("User:CN=shop stores")
    });
    let append = |text| cluster.run(&shop("produce shop"), text);
    until("the refusal", || {
        String::from_utf8_lossy(&append("late\n").stderr).contains("quota of stored bytes")
    });
    let usage = cluster.seam("quota usage");
    assert!(usage.contains("refused") && usage.contains(" shop ("));
    let escape = cluster.run(&shop("topic create shop-more"), "");
    assert!(String::from_utf8_lossy(&escape.stderr).contains("quota of stored bytes"));
    // Regression: a new leader lifted the refusal until it knew the head's size.
    let producer = client.producer("shop").build().await.expect("it may write");
    let waiting = producer.send(seamlog::Record::new("late")).await;
    cluster.seam("dev restart metad");
    let refusal = waiting.expect("taken").await.expect_err("there is no room");
    assert!(refusal.to_string().contains("quota of stored bytes"));
    assert!(refusal.to_string().contains("only whole segments"));
    assert!(!append("late\n").status.success());
    cluster.feed(&format!("{} produce till", file("till")), "other\n");
    let read = cluster.seam(&shop("consume shop --group shop --from earliest"));
    assert!(read.starts_with(&large));
    assert_eq!(cluster.seam(&shop("consume shop --group shop")), "");
    open.pop().expect("two").abort().await.expect("aborted");
    open.pop().expect("two").commit().await.expect("committed");
    until("the commit", || {
        cluster.seam(&shop("consume shop-open")) == "kept\n"
    });

    let end = read.lines().count();
    cluster.seam(&shop(&format!(
        "topic delete-records shop --range 0 --before {end} --yes"
    )));
    until("room", || append("again\n").status.success());
    assert_eq!(cluster.seam(&shop("consume shop")), "again\n");
}
