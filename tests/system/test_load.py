"""`loadgen bench` runs workloads on a real cluster, and notices what is done to their records."""

import json
import signal
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from .support.cluster import Cluster
from .support.paths import PROGRAMS, ROOT
from .support.processes import Background, attempt, run, until

LOADGEN = PROGRAMS / "loadgen"
SMALL = "--metad 1 --segd 3"
# The readers pause for 10 s, in which a test can tamper with the unread records.
PAUSED = "--topic t --rate 100 --backlog 1000KiB --warm-up 0 --duration 1s"

pytestmark = pytest.mark.reads("loadgen/workloads")


@pytest.fixture
def cluster(start):
    return start(Cluster(SMALL))


def command(flags, name="load"):
    return [LOADGEN, "bench", *flags.split(), "--wait", "1m", "--allow-tmpfs", "--allow-late",
            "--no-fail", "--json", f"{name}.json"]


def figures(name="load"):
    """Returns the figures of a report, with its claims by name."""
    report = json.loads(Path(f"{name}.json").read_text())
    return {**report["bench"], "claims": {it["name"]: it for it in report["claims"]}}


def holds(found, *claims):
    for name in ["verified", *claims]:
        assert found["claims"][name]["holds"], (found["claims"][name], found["errors"])
    return found


def bench(flags):
    run(*command(flags), timeout_s=900)
    return figures()


def running(start, flags):
    """Starts a load, and returns when it has printed the first line about its acks."""
    load = start(Background("load", "env", "--default-signal", *command(flags)))
    load.until("the first line", lambda: "acks/s" in load.log.read_text())
    return load


def names(cluster):
    """Returns the topics, which include the logs of groups."""
    return sorted(it["name"] for it in cluster.json("topic list --all"))


@pytest.mark.short
def test_a_workload_file_runs_with_a_backlog_and_leaves_nothing(cluster):
    found = holds(bench(f"--workload {ROOT}/loadgen/workloads/orders.yaml --topics 2 --rate 200 "
                        "--backlog 600KiB --warm-up 0 --duration 2s --html page.html"),
                  "backlog_drained")
    assert (len(found["topics"]), found["ranges"]) == (2, 12)
    assert found["records_read"] == 2 * found["records_acked"]
    assert max(it["backlog"] for it in found["timeline"]["points"]) > 500
    # The oldest record of the backlog has waited for about 2.5 s.
    assert found["tail"]["max_us"] > 2_000_000
    assert names(cluster) == []
    run(LOADGEN, "page", "load.json", "--html", "again.html")
    assert "backlog" in Path("again.html").read_text() == Path("page.html").read_text()


def test_payloads_keys_and_compression_reach_the_log(cluster):
    lines = ["a" * 5000, "b" * 5000]
    Path("lines").write_text("\n".join(lines))
    found = holds(bench("--topic t --keep-topics --payload lines --keys 3 --key-order round-robin "
                        "--compression lz4 --consumers 0 --rate 100 --duration 1s"))
    records = read(cluster, found["records_acked"])
    assert {it.key() for it in records} == {b"key-0", b"key-1", b"key-2"}
    assert {it.value()[28:].decode() for it in records} == set(lines)
    cluster.seam("roll t")
    stored = until("a sealed segment",
                   lambda: cluster.json("topic describe t")["ranges"][0]["sealed_bytes"])
    assert stored < 500 * len(records)


def read(cluster, count):
    reader = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "unused",
                       "enable.auto.commit": False})
    reader.assign([TopicPartition("t", 0, 0)])
    records = reader.consume(count, timeout=120)
    reader.close()
    assert len(records) == count
    return records


@pytest.mark.parametrize("fault", ["duplicated", "corrupt"])
def test_a_doubled_or_changed_record_fails_the_run(start, cluster, fault):
    load = running(start, PAUSED)
    value = bytearray(read(cluster, 1)[0].value())
    value[-1] ^= fault == "corrupt"
    writer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    writer.produce("t", bytes(value))
    assert writer.flush(120) == 0
    load.finish()
    found = figures()
    assert found[fault] == 1 and not found["claims"]["verified"]["holds"]


def test_lost_records_fail_the_run(start, cluster):
    load = running(start, "--topic t --consumers 0 --rate 100 --duration 15s")
    cluster.seam("topic delete-records t --range 0 --before 50 --yes")
    load.finish()
    found = figures()
    assert found["lost"] == 50 and not found["claims"]["verified"]["holds"]


def test_an_existing_topic_needs_the_flag_and_keeps_its_records_and_groups(cluster):
    cluster.seam("topic create t")
    cluster.seam("produce t", stdin="one\ntwo\n")
    assert cluster.seam("consume t --group theirs --count 1") == "one\n"
    before = names(cluster)
    flags = "--topic new,t --groups 1 --consumers 1 --rate 100 --duration 1s"
    refused = attempt(*command(flags))
    assert refused.returncode == 2 and "--write-to-existing" in refused.stderr
    assert cluster.seam("consume t") == "one\ntwo\n"
    for _ in range(2):
        found = holds(bench(flags + " --write-to-existing"))
        assert found["records_read"] == 2 * found["records_acked"] == 400
    assert names(cluster) == before
    assert cluster.seam("consume t --group theirs --count 1") == "two\n"
    cluster.seam("topic create state --cleanup compact")
    refused = attempt(*command("--topic state --write-to-existing --keys 5"))
    assert refused.returncode == 2 and "compacted" in refused.stderr


@pytest.mark.parametrize("ending", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_a_signal_deletes_only_what_the_run_made_and_ctrl_c_reports(start, cluster, ending):
    cluster.seam("topic create t")
    load = running(start, "--topic t,new --write-to-existing --groups 2 --rate 100 --duration 1h")
    assert len(names(cluster)) == 6
    load.process.send_signal(signal.Signals[ending])
    assert load.process.wait(120) == 2
    assert names(cluster) == ["t"]
    if ending == "SIGINT":
        found = holds(figures())
        assert found["interrupted"] and 0 < found["open"]["seconds"] < 600
    else:
        assert not Path("load.json").exists()


def test_a_topic_that_replaced_the_runs_own_stays_and_failed_appends_count(start, cluster):
    load = running(start, "--topic t --rate 100 --duration 15s --svg load.svg")
    cluster.seam("topic delete t --yes")
    cluster.seam("topic create t")
    cluster.seam("produce t", stdin="precious\n")
    load.finish()
    assert cluster.seam("consume t") == "precious\n"
    found = figures()
    assert found["open"]["failed"] > 0 and not found["claims"]["rate_sustained"]["holds"]
    assert found["append"]["count"] >= 1500
    assert "appends failed" in Path("load.svg").read_text()


def test_an_output_replaces_no_input_and_no_other_output():
    Path("lines").write_text("mine")
    for line in ["bench --payload lines --json ./lines", "bench --json same --html same",
                 "merge lines --svg lines", "page lines --html lines"]:
        refused = attempt(LOADGEN, *line.split())
        assert refused.returncode == 2 and "named twice" in refused.stderr
    assert Path("lines").read_text() == "mine" and not Path("same").exists()


def test_rolls_a_recovery_and_a_new_node_are_marked(start):
    cluster = start(Cluster("--metad 1 --segd 4"))
    load = running(start, "--topic t --keep-topics --rate 200 --duration 25s --svg load.svg")
    cluster.seam("roll t")
    primary = cluster.primary("t")
    cluster.seam(f"dev kill {primary}")
    cluster.seam("dev scale segd=5")
    load.finish()
    cluster.restart(primary)
    found = holds(figures())
    marks = found["marks"]
    assert [it["name"] for it in marks["new_nodes"]] == ["segd-5"]
    [recovery] = [it for it in marks["rolls"] if it["reason"] == "recovery"]
    assert marks["rolls"][0]["reason"] == "operator"
    assert marks["rolls"][0]["at_s"] <= recovery["at_s"] < 30
    # The load's wait includes that at the router.
    assert 0.99 * recovery["pause_us"] <= recovery["longest_ack_us"] <= found["append"]["max_us"]
    picture = Path("load.svg").read_text()
    assert all(f'class="{mark}"' in picture for mark in ["move", "recovery", "join"])


def test_latency_counts_from_the_due_time_and_the_generator_admits_its_pause(start, cluster):
    flags = "--rate 200 --duration 12s --wait 1m --allow-tmpfs --json load.json"
    load = start(Background("load", LOADGEN, "bench", *flags.split()))
    load.until("the first line", lambda: "acks/s" in load.log.read_text())
    load.process.send_signal(signal.SIGSTOP)
    run("sleep", 1)
    load.process.send_signal(signal.SIGCONT)
    assert load.process.wait(180) == 3
    found = holds(figures())
    assert found["claims"]["generator_on_time"]["inconclusive"]
    assert found["append"]["p99_us"] > 800_000


def test_an_impossible_rate_is_reported_and_loses_nothing(cluster):
    found = holds(bench("--rate 50000000 --record-bytes 32 --duration 2s"))
    assert found["open"]["unsent"] > 0 and not found["claims"]["rate_sustained"]["holds"]


def test_a_search_confirms_a_rate_or_says_that_none_keeps_the_p99(cluster):
    flags = "--warm-up 0 --duration 500ms --record-bytes 32"
    found = holds(bench(f"{flags} --max-p99 1ms --linger 5ms --rate 80"))
    assert [it["rate_per_s"] for it in found["search"]] == [80, 40, 20]
    assert not found["claims"]["rate_found"]["holds"]
    found = holds(bench(f"{flags} --max-p99 500ms --rate 5000"), "rate_found")
    assert any(not it["kept"] for it in found["search"])
    assert found["search"][-1]["confirms"] and found["append"]["p99_us"] <= 500_000


def test_three_shares_give_one_report(start, cluster):
    flags = "--ranges 4 --groups 1 --rate 400 --warm-up 0 --duration 3s --run trio"
    shares = []
    for index in range(3):
        assert all(it.runs() and "open loop" not in it.log.read_text() for it in shares)
        share = start(Background(f"share-{index}", *command(f"{flags} --share {index}/3")[:-1],
                                 "-"))
        shares.append(share)
        if index < 2:
            share.until("its wait", lambda it=share: "for the shares" in it.log.read_text())
    logs = ["\n".join(it.finish()) + "\n" + it.log.read_text() for it in shares]
    run(LOADGEN, "merge", "-", "--no-fail", "--json", "load.json", stdin="".join(logs))
    found = holds(figures())
    assert (found["ranges"], found["open_loop_rate_per_s"]) == (4, 400)
    assert found["records_acked"] == found["append"]["count"] == found["tail"]["count"] == 1200
    assert names(cluster) == []
    refused = attempt(LOADGEN, "merge", "-", stdin="".join(logs[1:]))
    assert refused.returncode == 2 and "each of the 3 shares" in refused.stderr


def test_the_flags_of_the_last_release_still_work(cluster):
    found = holds(bench("--window 8 --rate 100 --duration-s 0.5 --linger-ms 1 --bare-s 0.2"))
    assert found["closed"]["seconds"] == found["open"]["seconds"] == 0.5
    assert found["closed_loop"]["p50_us"] >= 1000 and found["bare_syncs"]["count"] == 20
