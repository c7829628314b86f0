//! What operators look at: `/metrics`, `seam metrics`, `seam top`, and the page that explains them.

use crate::rig::{Background, Cluster, TIMEOUT, array, assert_contains, until};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::{collections::BTreeSet, net::TcpStream, process::Stdio};

#[test]
fn metrics_and_top_tell_what_happens() {
    let cluster = Cluster::up("--metad 3 --segd 3 --router 1 --bucket");
    cluster.seam("topic create events");
    cluster.feed("produce events", &"line\n".repeat(100));
    for count in [10, 20, 30] {
        cluster.seam(&format!("consume events --group g{count} --count {count}"));
    }
    assert!(cluster.metric("router", "topic_ack_seconds_sum", "events") > 0.0);
    assert!(cluster.metric("segd", "journal_sync_seconds_count", "") > 0.0);
    the_page_names_exactly_the_metrics_that_exist(&cluster);

    let (_exporter, mut line) = start(
        &cluster,
        "metrics --listen 127.0.0.1:0 --interval 200ms --max-labels 1",
    );
    let url = line();
    let scrape = || {
        let mut stream = TcpStream::connect(url.split('/').nth(2).expect("a URL")).expect("served");
        stream
            .write_all(b"GET /metrics HTTP/1.0\r\n\r\n")
            .expect("sent");
        let mut page = String::new();
        stream.read_to_string(&mut page).expect("a page");
        page
    };
    until("a sample", || scrape().contains("\nseam_sample_complete 1"));
    assert_contains(
        &scrape(),
        &[
            r#"lag_records{group="g10",topic="events"} 90"#,
            r#"lag_records{group="(other)",topic="(other)"} 150"#,
        ],
    );
    top_sees_writes_and_rolls(&cluster);
    cluster.kill("router");
    until("no figure in place of an old one", || {
        let page = scrape();
        page.contains("\nseam_sample_complete 0") && !page.contains("lag_records")
    });
    cluster.kill("segd-3");
    until("the dead node to stand first", || {
        let cause = &cluster.json("status")["findings"][0];
        cause["code"] == "node-dead" && cause["consequences"][0]["code"] == "too-few-nodes"
    });
    let status = cluster.json("status");
    let members = array(&status["metad"]).iter();
    let (leaders, followers): (Vec<_>, Vec<_>) = members.partition(|it| it["state"] == "leader");
    for follower in followers {
        cluster.kill(follower["name"].as_str().expect("a name"));
    }
    let leader = leaders[0]["name"].as_str().expect("a name");
    until("no leader without a majority", || {
        scrape().contains(r#"findings{code="no-leader",severity="critical"} 1"#)
            && cluster.metric(leader, "leader", "") == 0.0
    });
}

/// Starts `seam`, and returns a function that reads the next line of its output.
fn start(cluster: &Cluster, line: &str) -> (Background, impl FnMut() -> String + use<>) {
    let mut child = Background::start(cluster.command(line).stdout(Stdio::piped()));
    let mut lines = BufReader::new(child.0.stdout.take().expect("a pipe")).lines();
    (child, move || lines.next().expect("a line").expect("text"))
}

fn top_sees_writes_and_rolls(cluster: &Cluster) {
    let text = cluster.seam("top --interval 0");
    assert_contains(&text, &["events", "g30", "segd-3", "%"]);
    assert!(!text.contains('\x1b'));
    let (_top, mut line) = start(cluster, "top --json --interval 200ms --count 1000");
    let mut topic =
        || array(&serde_json::from_str::<Value>(&line()).expect("JSON")["topics"])[0].clone();
    assert_eq!(topic()["records_per_s"], 0.0);
    cluster.feed("produce events", "more\n");
    until("a rate", || topic()["records_per_s"].as_f64() > Some(0.0));
    cluster.seam("roll events");
    until("a roll", || topic()["rolls"] == 1);
}

fn the_page_names_exactly_the_metrics_that_exist(cluster: &Cluster) {
    let mut scraped = cluster.seam("metrics");
    let processes = cluster.lab.processes().expect("a cluster").into_iter();
    for service in processes.filter_map(|process| process.service) {
        scraped += &service.scrape_metrics(TIMEOUT).expect("metrics");
    }
    let mut served = BTreeSet::from_iter(scraped.lines().filter_map(|line| {
        let (name, kind) = line.strip_prefix("# TYPE ")?.split_once(' ')?;
        Some(name.to_owned() + if kind == "counter" { "_total" } else { "" })
    }));
    // A heading quotes the prefixes, and the first cell of a row the names.
    let quoted = |text: &str| {
        Vec::from_iter(
            text.split('`')
                .skip(1)
                .step_by(2)
                .flat_map(|name| name.split('{').next())
                .map(String::from),
        )
    };
    let page = std::fs::read_to_string("../../docs/reference/metrics.md").expect("the page");
    let mut prefixes = Vec::new();
    let mut named = BTreeSet::new();
    for line in page.lines() {
        if line.starts_with("## ") {
            prefixes = quoted(line);
        }
        if let ["", names, meaning, worry, ""] = Vec::from_iter(line.split('|').map(str::trim))[..]
        {
            assert!(!meaning.is_empty() && !worry.is_empty(), "{line}");
            for name in quoted(names) {
                for prefix in &prefixes {
                    named.insert(format!("{prefix}{name}"));
                    // The tests of bad input and of tokens provoke and read these.
                    let conditions = ["Absent until the first.", "Only with `[oidc]`."];
                    if conditions.iter().any(|it| meaning.ends_with(it)) {
                        served.insert(format!("{prefix}{name}"));
                    }
                }
            }
        }
    }
    let lacking = &served - &named;
    let stale = &named - &served;
    assert!(
        lacking.is_empty() && stale.is_empty(),
        "docs/reference/metrics.md lacks {lacking:?}, and no program has {stale:?}"
    );
}
