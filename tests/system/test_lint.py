"""Checks the sources without running them. The tests named `test_source_*` compile nothing."""

import json
import os
import re

import pytest

from .support import sdk_api, sdk_package
from .support.cargo import FULL, NAMED_TESTS, SIM, SIM_FULL, cargo, check
from .support.paths import ROOT, TARGET
from .support.processes import run

pytestmark = [pytest.mark.short, pytest.mark.reads(".")]
# Cargo runs one build at a time, so a second worker would only wait.
compiles = pytest.mark.xdist_group("cargo")

# The features of the last three change the services, so each needs a run of its own.
CLIPPY = {
    "workspace": "--workspace --all-targets",
    "named-tests": f"--workspace {NAMED_TESTS}",
    "sdk": "-p seamlog",
    "sim": f"{SIM} --all-targets",
    "sim-full": f"{SIM_FULL} --all-targets",
}


@pytest.mark.needs("rustfmt")
def test_source_format():
    check("cargo", "fmt", "--all", "--check")


def test_source_layout():
    check("tests/scripts/tidy")


def test_source_ruff():
    check("ruff", "check", "--no-cache")


@pytest.mark.needs("shellcheck")
def test_source_shellcheck():
    scripts = run("git", "grep", "--untracked", "-nE", r"^#!.*[/ ](ba)?sh\b", cwd=ROOT)
    libraries = run("git", "ls-files", "*.sh", cwd=ROOT)
    files = {*re.findall(r"(?m)^([^:]+):1:", scripts), *libraries.split()}
    assert {"deploy/verify", "deploy/lib.sh"} <= files
    check("shellcheck", "--external-sources", *sorted(files))


def test_source_features_let_a_release_build_reuse_the_demo():
    flags = re.search(r"(?m)^programs=\((.*)\)$", (ROOT / "deploy/demo").read_text())[1]
    demo = libraries(flags)
    release = libraries("--locked")
    repeated = {name for name, unit in demo.items() if unit != release[name]}
    missing = {name: set(release[name][0]) - set(demo[name][0]) for name in repeated}
    assert {name for name, _ in repeated} == {"metad", "segd", "segd_bucket"}, (
        f"add the features of other projects' crates to proto/features/Cargo.toml: {missing}")


def libraries(flags):
    """Maps the name and id of each library in a release build to its features and dependencies."""
    # Only this unstable output of cargo tells a program's dependencies from a build script's.
    graph = run("cargo", "build", "--release", *flags.split(), "--unit-graph", "-Zunstable-options",
                cwd=ROOT, env=os.environ | {"RUSTC_BOOTSTRAP": "1"})
    graph = json.loads(graph)
    units = graph["units"]
    hashes = {}
    found = {}

    def visit(index, is_linked):
        if (index, is_linked) not in hashes:
            unit = units[index]
            kind = unit["target"]["kind"][0]
            links = is_linked and kind not in ("proc-macro", "custom-build")
            below = frozenset(visit(it["index"], links) for it in unit["dependencies"])
            hashes[index, is_linked] = hash((unit["pkg_id"], *unit["features"], below))
            if links and kind != "bin":
                found[unit["target"]["name"], unit["pkg_id"]] = (unit["features"], below)
        return hashes[index, is_linked]

    for root in graph["roots"]:
        visit(root, True)
    return found


@pytest.mark.needs("cargo-deny")
def test_the_dependencies_and_their_licences_are_allowed():
    check("cargo", "deny", "check", "bans", "licenses", "sources")


@compiles
def test_the_generated_code_is_current():
    assert "ok. 1 passed" in cargo("test -p codegen --tests")


def test_source_only_the_sdk_and_what_it_needs_can_be_published():
    crates = sdk_package.publishable()
    assert set(crates) == sdk_package.needed()
    for name, crate in crates.items():
        assert re.fullmatch(r"seamlog(-.+)?", name)
        assert all(crate[key] for key in ("description", "license", "readme", "keywords")), name


@compiles
def test_a_crate_outside_builds_the_examples_from_the_packages(tmp_path):
    manifest = sdk_package.application(tmp_path)
    check("cargo", "build" if FULL else "check", "--manifest-path", manifest, "--target-dir",
          TARGET, "--config", "profile.dev.debug=false")


@compiles
def test_the_stable_api_has_no_internal_type_and_can_grow():
    api = sdk_api.Api(sdk_api.document())
    assert api.leaks() == [], "give the SDK a type of its own, or move the item to `unstable`"
    assert api.exhaustive == sdk_api.FROZEN, "mark a new type as non_exhaustive"


@compiles
@pytest.mark.needs("clippy")
@pytest.mark.parametrize("build", CLIPPY)
def test_clippy(build):
    check("cargo", "clippy", "--locked", *CLIPPY[build].split(), "--", "-D", "warnings")


@compiles
def test_rustdoc():
    cargo("doc --workspace --no-deps --keep-going", RUSTDOCFLAGS="-D warnings")
