"""Runs a local cluster whose nodes have the store's bucket."""

import os
import shutil
from pathlib import Path
from urllib.request import urlopen

from ..cluster import Cluster
from ..paths import PROGRAMS
from ..processes import run, until
from .store import SECRET, URL

MIB, LINE_BYTES = 1 << 20, 16 << 10
# These flags give a topic no bucket, or let its sealed segments leave the disks at once.
MODES = {"off": "--bucket off", "on": "--bucket on --local-age 0"}
# A topic with these flags leaves the disks as soon as it can, also its last records.
OFFLOADED = "--bucket on --local-age 0 --max-age 5s"
# Copies and garbage go within seconds. The defaults keep them for ten minutes and for a day.
QUICK = ["metad.repair.spare_ms=1000", "metad.bucket.backup_ms=500", "metad.bucket.keep_ms=12000"]


class Tiered(Cluster):
    """The end of `with` also checks that the cluster has shown no credential."""

    def __init__(self, members=1, routers=1, settings=QUICK):
        super().__init__(f"--metad {members} --segd 3 --router {routers}",
                         settings=[f"segd.bucket.url={URL}", *settings])

    def __exit__(self, *failure):
        try:
            if not failure[0]:
                self.check_secrecy()
        finally:
            super().__exit__(*failure)

    def check_secrecy(self):
        files = [it for folder in ["logs", "conf"] for it in Path(".seam", folder).iterdir()]
        shown = {str(it): it.read_text(errors="replace") for it in files}
        for line in ["status", "status --json", "bucket status", "nodes --json", "metrics"]:
            shown[line] = self.seam(line)
        for it in self.services():
            shown[it["name"]] = (urlopen(f"http://{it['metrics']}/metrics").read().decode()
                                 + Path(f"/proc/{it['pid']}/cmdline").read_text())
        leaks = [place for place, text in shown.items() if SECRET in text]
        assert not leaks, f"these show a credential: {leaks}"

    def services(self):
        return [it for role in ["metad", "segd", "router"] for it in self.processes(role)]

    def shell(self, line):
        """Runs a pipe, in which `seam` is the program under test. Returns its output."""
        path = {"PATH": f"{PROGRAMS}:{os.environ['PATH']}"}
        return run("bash", "-o", "pipefail", "-c", line, env=os.environ | path, timeout_s=3600)

    def bucket(self):
        return self.json("bucket status")

    def finding(self, code):
        """Returns all that `seam status` says under this code, which may be nothing."""
        causes = self.json("status")["findings"]
        found = causes + [it for cause in causes for it in cause.get("consequences", [])]
        return " ".join(f"{it['summary']}: {it['remedy']}" for it in found if it["code"] == code)

    def await_finding(self, code, word=""):
        said = []
        until(f"the finding {code} {word}",
              lambda: said.append(self.finding(code)) or (said[-1] and word in said[-1]))
        return said[-1]

    def segments(self, topic):
        ranges = self.json(f"topic describe {topic}")["ranges"]
        return [it for chain in ranges for it in chain["segments"]]

    def fill(self, topic, mib):
        """Writes random lines, and returns their number."""
        count = int(mib * MIB) // LINE_BYTES
        self.shell(f"head -c {count * LINE_BYTES // 4 * 3} /dev/urandom | base64 -w {LINE_BYTES}"
                   f" | seam produce {topic}")
        return count

    def count(self, topic):
        """Reads a topic with kcat, which verifies checksums, and returns the number of records."""
        return int(self.shell(f"kcat -C -b {self.bootstrap} -t {topic} -o beginning -eq -f ."
                              " -X check.crcs=true | wc -c"))

    def stored_mib(self, node):
        files = Path(".seam/data", node, "segments").iterdir()
        return sum(it.stat().st_size for it in files) / MIB

    def flush(self):
        self.seam("bucket flush --timeout 50m", timeout_s=3600)

    def offload(self, topic):
        """Returns when no node has a file of any segment with records."""
        self.flush()

        def is_gone():
            files = Path(".seam/data").glob("segd-*/segments/*")
            on_disks = {int(it.stem) for it in files if it.stem.isdecimal()}
            assert on_disks, "the nodes have no file even of a head, so this proves nothing"
            return not any(it["bytes"] and it["id"] in on_disks for it in self.segments(topic))

        until(f"{topic} to leave the disks", is_gone, timeout_s=600)

    def retire(self, topic):
        """Offloads a topic that has had no maximal age, which would have cut its segments short."""
        self.flush()
        self.seam(f"topic alter {topic} --max-age 5s")
        self.offload(topic)

    def write_history(self, topic, mode, mib):
        """Makes a topic of about 16 sealed segments in one of `MODES`. Returns its record count."""
        self.seam(f"topic create {topic} --segment-bytes {mib * MIB // 16} {MODES[mode]}")
        count = self.fill(topic, mib)
        if mode == "on":
            self.retire(topic)
        else:
            self.seam(f"roll {topic}")
        return count

    def replace_disk(self, node):
        self.seam(f"dev replace-disk {node}", timeout_s=3600)
        self.seam("status --wait 50m", timeout_s=3600)

    def lose_all_disks(self):
        """Kills the services, and deletes their data."""
        for role in ["router", "segd", "metad"]:
            self.seam(f"dev kill {role}")
        for folder in Path(".seam/data").iterdir():
            shutil.rmtree(folder)
            folder.mkdir()

    def start_again(self):
        self.seam("dev down")
        self.seam("dev up --timeout 10m", timeout_s=700)
