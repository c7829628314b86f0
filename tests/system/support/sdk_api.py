"""Reads the SDK's stable API from rustdoc's JSON, and finds what breaks the rules of ADR 123.

The JSON lacks hidden items, so a stable item that names one counts as a leak too."""

import json
from pathlib import Path

from .cargo import cargo
from .paths import TARGET

# The stable API may name any item of these crates.
PUBLIC_CRATES = {"core", "alloc", "std", "bytes", "futures_core", "serde_core", "tracing"}
# The SDK may export these types of its internal crates, and they obey the same rules.
BORROWED = {
    "seamlog_sdk_core": {"CommitError", "ErrorCode", "GroupError", "Record", "SendError"},
    "seamlog_transport": {"TlsPaths", "TlsPem"},
    "seamlog_wire": {"Certainty", "Offset"},
}
# These types can never get a field or a variant.
FROZEN = {"Certainty", "Offset", "Peer", "Record", "ResetTo"}


def document():
    """Returns the JSON of the SDK and of the crates that it borrows from, by the crate's name."""
    # Cargo would compile all crates again if it saw the variable, so only rustdoc gets it.
    rustdoc = Path("rustdoc").resolve()
    rustdoc.write_text('#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n')
    rustdoc.chmod(0o755)
    crates = ["seamlog", *BORROWED]
    packages = " ".join(f"-p {it.replace('_', '-')}" for it in crates)
    cargo(f"doc --no-deps {packages}", RUSTDOC=rustdoc,
          RUSTDOCFLAGS="-Zunstable-options --output-format=json")
    return {it: json.loads((TARGET / f"doc/{it}.json").read_text()) for it in crates}


class Api:
    """Holds the items that a user reaches from the SDK's root. A type is a (crate, name)."""

    def __init__(self, docs):
        self.docs = docs
        self.exported = set()
        # Pairs of an item's place and a type that it names.
        self.mentions = set()
        # The types that a user can build from their fields, or match without a wildcard.
        self.exhaustive = set()
        self.visit("seamlog", docs["seamlog"]["root"], "")

    def leaks(self):
        return sorted(f"{place} names {crate}::{name}" for place, (crate, name) in self.mentions
                      if crate not in PUBLIC_CRATES and (crate, name) not in self.exported)

    def visit(self, crate, id, parent):
        item = self.docs[crate]["index"][str(id)]
        [(kind, inner)] = item["inner"].items()
        place = "::".join(filter(None, [parent, item["name"]]))
        if kind == "use":
            return self.follow(crate, inner, place)
        if kind == "impl" and (inner["is_synthetic"] or inner["blanket_impl"]):
            return
        if kind == "impl" and inner["trait"] and crate != "seamlog":
            # A user cannot call a trait of an internal crate on a borrowed type.
            if self.resolve(crate, inner["trait"]["id"])[0] not in PUBLIC_CRATES:
                return
        if kind in ("struct", "enum", "trait", "type_alias"):
            self.exported.add((crate, item["name"]))
        if is_open(kind, inner) and "non_exhaustive" not in item["attrs"]:
            self.exhaustive.add(item["name"])
        self.mentions |= {(place, self.resolve(crate, it)) for it in named_ids(inner)}
        for child in child_ids(kind, inner):
            self.visit(crate, child, place)

    def follow(self, crate, use, place):
        if str(use["id"]) in self.docs[crate]["index"]:
            return self.visit(crate, use["id"], place)
        home, name = self.resolve(crate, use["id"])
        self.mentions.add((place, (home, name)))
        if name in BORROWED.get(home, ()):
            path = self.docs[crate]["paths"][str(use["id"])]["path"]
            [id] = [id for id, it in self.docs[home]["paths"].items() if it["path"] == path]
            self.visit(home, id, place)

    def resolve(self, crate, id):
        path = self.docs[crate]["paths"].get(str(id), {"path": [crate, "a hidden item"]})["path"]
        return path[0], path[-1]


def named_ids(node):
    """Yields the id of each type and trait that occurs in `node`."""
    if isinstance(node, dict):
        if "path" in node and "id" in node:
            yield node["id"]
        node = list(node.values())
    if isinstance(node, list):
        for child in node:
            yield from named_ids(child)


def fields(inner):
    """Returns the ids of the fields of a struct or a variant, with `None` for hidden ones."""
    if isinstance(inner["kind"], str):
        return []
    [shape] = inner["kind"].values()
    if isinstance(shape, list):
        return shape
    return shape["fields"] + [None] * shape["has_stripped_fields"]


def child_ids(kind, inner):
    ids = fields(inner) if kind in ("struct", "variant") else []
    ids = ids + [it for key in ("items", "variants", "impls") for it in inner.get(key, [])]
    return [it for it in ids if it is not None]


def is_open(kind, inner):
    """Whether the item is an enum, or a struct whose fields are all public."""
    return kind == "enum" or kind == "struct" and None not in fields(inner)
