"""Gives the console many ranges to show."""

RANGES = 250
# Each page has this element only once its figures are there.
PAGES = {
    "cluster": ".node",
    "topics": "td a",
    "topic?topic=t0": ".limit.soft",
    "records?topic=t0": "samp",
    "group?group=readers": "canvas",
}


def populate(cluster, topics):
    """Creates a group, and this many topics with `RANGES` ranges and one record each."""
    for number in range(topics):
        cluster.seam(f"topic create t{number} --ranges {RANGES} --wait 5m", timeout_s=400)
        last_range = f"t{number} --range {RANGES - 1}"
        cluster.seam(f"produce {last_range} --wait 5m", stdin="first\n", timeout_s=400)
        assert cluster.seam(f"consume {last_range}") == "first\n", f"t{number} lacks its record"
    cluster.seam("consume t0 --group readers --count 1")
    cluster.seam("status --wait 10m", timeout_s=700)
    assert cluster.json("status")["range_count"] >= topics * RANGES
