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


def answers(process, page):
    """Returns whether a page of the process, such as `readyz`, has the status 200."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        return direct.open(f"http://{process['metrics']}/{page}", timeout=60).status == 200
    except OSError:
        return False


def peak_mib(processes):
    """Returns the most resident memory that any of the processes has had."""
    return largest_mib(processes, "VmHWM")


def resident_mib(processes):
    """Returns the most resident memory that any of the processes has now."""
    return largest_mib(processes, "VmRSS")


def largest_mib(processes, field):
    states = (Path(f"/proc/{it['pid']}/status").read_text() for it in processes)
    return max(int(re.search(rf"{field}:\s*(\d+)", it)[1]) for it in states) / 1024
