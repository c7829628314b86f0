"""Records cross slow and lossy networks whole, and cross zones no more often than they must."""

import pytest

from ..support.network.profiles import client_path, cluster_on
from ..support.network.zones import bytes_between_zones
from ..support.reports import verified_report

pytestmark = pytest.mark.needs("optimized")


def write_over_rolls(rtt_ms):
    line = f"roll --rtt-ms {rtt_ms} --rolls 5 --no-rolls-s 1 --allow-tmpfs"
    for run in verified_report("rolls", line)["runs"]:
        assert run["modes"]["anticipatory"]["rolls"] > 0
        assert run["modes"]["reactive"]["rolls"] > 0


@pytest.mark.needs("root", "ip", "nft")
@pytest.mark.parametrize("network", ["ethernet", "zones", "far"])
def test_records_arrive_once_and_in_order_in_bulk_and_over_rolls(start, network):
    cluster = start(cluster_on(network))
    bulk = "bench --window 4096 --rate 500 --duration-s 2 --keep-topics --allow-tmpfs"
    acked = verified_report("bulk", bulk)["bench"]["records_acked"]
    [topic] = cluster.json("topic list")
    read = cluster.seam(f"consume {topic['name']} --json").count("\n")
    assert read == acked
    write_over_rolls("as-is")

    # A busy machine can add to the path's delay and loss, but cannot take them away.
    probe, link = client_path(network)
    assert probe.round_trip_ms() >= link.round_trip_ms
    assert probe.loss() >= link.loss / 3


@pytest.mark.slow
@pytest.mark.needs("root", "ip", "nft", "kcat")
def test_a_client_that_names_its_zone_saves_a_crossing_and_reads_sealed_records_there():
    # Heartbeats and acks add up with the time that a step takes, so small packets do not count.
    found = bytes_between_zones(mib=16, min_packet_bytes=1000)
    # A far router costs two thirds of a crossing. Half of that leaves room for retransmissions.
    for step, client in found:
        if client != "no zone":
            assert found[step, client] < found[step, "no zone"] - 1 / 3, found
    assert found["read later", "client.id"] <= 0.05
    assert found["read later", "client.rack"] <= 0.05


@pytest.mark.slow
def test_rolls_lose_nothing_with_metad_near_and_far(cluster):
    write_over_rolls("0,20,60")
