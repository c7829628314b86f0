"""Types the commands of a page whose blocks need Kafka's scripts."""

import os
import re
import shlex
import textwrap
from pathlib import Path

from ..needs import installed
from ..paths import PROGRAMS
from ..processes import Background, run
from .clients import java

BLOCK = re.compile(r"(?ms)^( *)```\w+\n(.*?)^\1```$")
# Maven has Kafka's classes, but not the scripts that start them.
SCRIPTS = {
    "kafka-acls.sh": ("kafka", "tools.AclCommand"),
    "kafka-configs.sh": ("kafka", "tools.ConfigCommand"),
    "kafka-get-offsets.sh": ("kafka", "tools.GetOffsetShell"),
    "connect-mirror-maker.sh": ("mirror-maker", "connect.mirror.MirrorMaker"),
}


class Page:
    """`names` maps the page's examples, such as addresses, to the values of this test."""

    def __init__(self, path, names):
        text = path.read_text()
        for example, value in names.items():
            assert example in text, f"the page no longer has {example}"
            text = text.replace(example, value)
        self.blocks = [textwrap.dedent(it[2]) for it in BLOCK.finditer(text)]
        self.unused = set(self.blocks)
        self.variables = re.findall(r"(?m)^[A-Z]+=.*\n", text)
        Path("bin").mkdir()
        for name, (jars, main) in SCRIPTS.items():
            command = shlex.join(java(f"org.apache.kafka.{main}", jars=jars))
            Path("bin", name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
            Path("bin", name).chmod(0o755)
        folders = [Path("bin").resolve(), PROGRAMS, installed("collector"), os.environ["PATH"]]
        self.environment = os.environ | {"PATH": ":".join(map(str, folders))}

    def block(self, words):
        """Returns the only block with these words."""
        (found,) = [it for it in self.blocks if words in it]
        self.unused.discard(found)
        return found

    def shell(self, words):
        return ["bash", "-euo", "pipefail", "-c", "".join([*self.variables, self.block(words)])]

    def type(self, words, **variables):
        return run(*self.shell(words), env=self.environment | variables, timeout_s=600)

    def start(self, name, words):
        return Background(name, *self.shell(words), env=self.environment)
