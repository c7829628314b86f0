"""Reads what the services of a cluster count, and how much memory they have used."""

import re
import urllib.request
from pathlib import Path


def total(processes, metric):
    """Returns the sum of a metric without labels over some of `Cluster.processes`."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    pages = (direct.open(f"http://{it['metrics']}/metrics", timeout=60).read().decode()
             for it in processes)
    return sum(float(re.search(rf"(?m)^{metric} (\S+)", it)[1]) for it in pages)


def peak_mib(processes):
    """Returns the most resident memory that any of the processes has had."""
    states = (Path(f"/proc/{it['pid']}/status").read_text() for it in processes)
    return max(int(re.search(r"VmHWM:\s*(\d+)", it)[1]) for it in states) / 1024
