"""Runs a local cluster in which each process of one tier has only a small part of a core."""

import hashlib
import itertools
import os
import shlex
import shutil
from pathlib import Path

from ..cluster import Cluster
from ..paths import PROGRAMS
from ..processes import run
from ..writers import read_back

QUOTA_US = 2000
CGROUPS = Path("/sys/fs/cgroup")
V2 = (CGROUPS / "cgroup.controllers").exists()
PARENT = CGROUPS if V2 else CGROUPS / "cpu"


def set_quota(group, share):
    """Gives a cgroup this share of a core. None lifts its limit."""
    period_us = round(QUOTA_US / (share or 0.1))
    if V2:
        (group / "cpu.max").write_text(f"{QUOTA_US if share else 'max'} {period_us}")
    else:
        (group / "cpu.cfs_period_us").write_text(str(period_us))
        (group / "cpu.cfs_quota_us").write_text(str(QUOTA_US if share else -1))


class LimitedCluster(Cluster):
    """Starts `count` processes of `role` with a `share` of a core each. Its log is NAME.log."""

    MOST_PROCESSES = 9

    def __init__(self, name, role, share, count):
        nodes, routers = (count, 1) if role == "segd" else (3, count)
        flags = f"--metad 1 --segd {nodes} --router {routers}"
        super().__init__(flags, Path("programs").resolve())
        self.name, self.role, self.share = name, role, share
        # The folder names the cgroups, so a run takes over and removes those of a killed one.
        self.prefix = f"{PARENT}/seamlog-{hashlib.sha256(os.getcwdb()).hexdigest()[:12]}-"
        self.groups = [Path(f"{self.prefix}{n + 1}") for n in range(self.MOST_PROCESSES)]

    def __enter__(self):
        self.wrap_programs()
        if V2:
            (PARENT / "cgroup.subtree_control").write_text("+cpu")
        for group in self.groups:
            group.mkdir(exist_ok=True)
            set_quota(group, self.share)
        return super().__enter__()

    def wrap_programs(self):
        """Puts a script in the place of the role's program, which enters its cgroup first.

        A new process thus never runs without its limit. `seam` starts the programs beside itself.
        """
        folder = self.first_programs
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        shutil.copy(PROGRAMS / "seam", folder)
        for name in {"metad", "segd", "router"} - {self.role}:
            (folder / name).symlink_to(PROGRAMS / name)
        script = folder / self.role
        script.write_text(f"""#!/bin/sh -e
name=$(basename "$2" .toml)
echo $$ >"{self.prefix}${{name##*-}}/cgroup.procs"
exec {shlex.quote(str(PROGRAMS / self.role))} "$@"
""")
        script.chmod(0o755)

    def lift_limits(self):
        for group in self.groups:
            set_quota(group, None)

    def remove(self):
        self.lift_limits()
        super().remove()
        Path("cluster.log").rename(f"{self.name}.log")
        for group in self.groups:
            group.rmdir()
        shutil.rmtree(self.first_programs)

    def scale(self, count):
        run(self.first_programs / "seam", "dev", "scale", f"{self.role}={count}", timeout_s=600)

    def new_topics(self, count, ranges):
        topics = [f"t{n}" for n in range(count)]
        for topic in topics:
            self.seam(f"topic create {topic} --ranges {ranges}")
        return topics

    def rolls(self, topics):
        return [it for topic in topics for it in self.json(f"roll explain {topic} --last 0")]

    def read_back(self, topics):
        self.lift_limits()
        read_back(self, topics)


def for_load(rolls):
    """Returns those rolls that moved a head for load."""
    return [it for it in rolls if it["switched_by"] == "load"]


def crowded(cluster, topics):
    """Returns three topics with the same primary, and as few nodes as possible in all."""
    nodes = {it: cluster.json(f"topic describe {it}")["ranges"][0]["segments"][-1]["replicas"]
             for it in topics}
    triples = (triple for triple in itertools.combinations(topics, 3)
               if len({nodes[it][0] for it in triple}) == 1)
    busy = min(triples, key=lambda triple: len({node for it in triple for node in nodes[it]}))
    print("The busy topics have these nodes:", {it: nodes[it] for it in busy})
    return busy
