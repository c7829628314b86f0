"""Makes a test of each function `test_*` of the bash scripts in tests/ship.

DIST may name a ready output of deploy/release. KEEP=1 leaves the test bed running at the end.
"""

import os

import pytest

from ..support.ship import Ship, bodies

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("ship"),
              pytest.mark.reads("tests/ship", "deploy")]
on_the_test_bed = pytest.mark.needs("root", "testbed")
MARKS = {"the_image_builds_from_source": [pytest.mark.timeout(3 * 3600)]}


def each_test_of(script):
    cases = [pytest.param((script, name), id=name, marks=MARKS.get(name, []))
             for name in bodies(script)]
    return pytest.mark.parametrize("bash_test", cases, indirect=True)


@pytest.fixture(scope="module")
def ship():
    with Ship(os.environ.get("DIST"), keep=bool(os.environ.get("KEEP"))) as ship:
        yield ship


@pytest.fixture
def bash_test(ship, folder, request):
    script, name = request.param
    ship.prepare(script)
    return lambda: ship.run(name)


@each_test_of("harness")
def test_harness(bash_test):
    bash_test()


@pytest.mark.needs("buildah", "dpkg-dev", "helm", "jq")
@pytest.mark.reads("LICENSE", "CHANGELOG.md")
@each_test_of("release")
def test_release(bash_test):
    bash_test()


@pytest.mark.needs("curl", "jq", "prometheus")
@pytest.mark.reads("docs/operating/alerts.md", "docs/reference/metrics.md")
@each_test_of("watch")
def test_watch(bash_test):
    bash_test()


@on_the_test_bed
@pytest.mark.reads("compose.yaml", ".dockerignore", "Cargo.toml")
@each_test_of("compose")
def test_compose(bash_test):
    bash_test()


@on_the_test_bed
@pytest.mark.reads("docs/install/machines.md")
@each_test_of("machines")
def test_machines(bash_test):
    bash_test()


@on_the_test_bed
@each_test_of("kube")
def test_kube(bash_test):
    bash_test()
