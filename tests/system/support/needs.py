"""Provides what a test or a benchmark needs beyond Python, or fails with the remedy."""

import fcntl
import functools
import os
import subprocess
from pathlib import Path

from .paths import IS_OPTIMIZED, ROOT, SUPPORT, TARGET

# Each of these commands of deploy/lib.sh puts a program on the PATH.
COMMANDS = {
    "root": '[ "$(id -u)" = 0 ] || die "this makes namespaces, mounts or cgroups: run it as root"',
    "buildah": "need buildah buildah",
    "c++": "need c++ g++",
    "cargo": "need_cargo",
    "cargo-deny": "need_cargo_tool cargo-deny",
    "chromium": "need chromium chromium",
    "clippy": "need_rust_component clippy clippy",
    "curl": "need curl curl",
    "dpkg-dev": "need dpkg-shlibdeps dpkg-dev",
    "etcd": "need_etcd",
    "go": "need_go",
    "helm": "need_from_conda helm kubernetes-helm",
    "ip": "need ip iproute2",
    "jq": "need jq jq",
    "kcat": "need kcat kcat",
    "mingw": "need x86_64-w64-mingw32-gcc gcc-mingw-w64-x86-64-win32"
             " && rustup target add x86_64-pc-windows-gnu",
    "minio": "need_from_conda minio minio-server",
    "nft": "need nft nftables",
    "openssl": "need openssl openssl",
    "prometheus": "need_unpacked promtool prometheus && need_unpacked prometheus prometheus",
    "rustfmt": "need_rust_component fmt rustfmt",
    "shellcheck": "need_unpacked shellcheck shellcheck",
    "testbed": "tests/ship/testbed install",
    "valgrind": "need valgrind valgrind",
}
# The script `install` puts each of these into a folder of its own.
PACKAGES = {"apicurio", "collector", "connect", "debezium", "flink", "franz-go", "jaeger", "kafka",
            "kafka-go", "kafka-python", "kafkajs", "keycloak", "librdkafka", "librdkafka-json",
            "mirror-maker", "sarama"}
NEEDS = {*COMMANDS, *PACKAGES, "last-release", "optimized"}


@functools.cache
def provide(name):
    """Makes one of `NEEDS` available to this process and to its children."""
    if name == "optimized":
        assert IS_OPTIMIZED, "this needs optimized programs: unset PROGRAMS"
    elif name == "last-release":
        last_release()
    elif name in PACKAGES:
        installed(name)
    else:
        script = f'. deploy/lib.sh && {{ {COMMANDS[name]}; }} >&2 && say "$PATH"'
        os.environ["PATH"] = exclusively(["bash", "-c", script, name])
    if name == "kafkajs":
        os.environ["NODE_PATH"] = str(installed(name) / "node_modules")
        os.environ["KAFKAJS_NO_PARTITIONER_WARNING"] = "1"


@functools.cache
def installed(name):
    """Returns the folder of one of `PACKAGES`."""
    return Path(subprocess.check_output([SUPPORT / "install", name], text=True).strip())


@functools.cache
def last_release():
    """Returns a folder with the programs of the last release. SEAM_EARLIER_DIR may name it."""
    # The script has a lock of its own, so that its long build holds up no other installer.
    return ROOT / (os.environ.get("SEAM_EARLIER_DIR") or subprocess.check_output(
        [ROOT / "tests/scripts/build-commit"], text=True).strip())


def exclusively(command):
    """Runs an installer while no other worker runs one, and returns what it has printed."""
    TARGET.mkdir(parents=True, exist_ok=True)
    lock = os.open(TARGET, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    finally:
        os.close(lock)
    if done.returncode:
        raise RuntimeError(done.stderr[-2000:].strip())
    return done.stdout.strip()
