"""Gives a test its variants: one for each fault, or one for each client."""

import functools
import inspect

import pytest

from ..support.kafka.faults import FAULTS, TRANSACTION_FAULTS, run_under
from ..support.paths import IS_OPTIMIZED


def under_faults(*names, transactional=False, short=None):
    """Turns a test's first argument, `bootstrap`, into the parameter `fault`.

    A quick test repeats on its cluster until the fault has happened, so its topics need unique
    names. By default it gets all faults of its kind. `short` names the one with that marker."""
    faults = [pytest.param(it, marks=list(markers(it, short)))
              for it in names or (TRANSACTION_FAULTS if transactional else FAULTS)]

    def decorate(scenario):
        @functools.wraps(scenario)
        def test(fault, **arguments):
            run_under(fault, functools.partial(scenario, **arguments), transactional)

        bootstrap, *others = inspect.signature(scenario).parameters.values()
        test.__signature__ = inspect.Signature([bootstrap.replace(name="fault"), *others])
        return pytest.mark.parametrize("fault", faults)(test)

    return decorate


def markers(fault, short):
    if fault == short:
        yield pytest.mark.short
    if fault != "calm" and not IS_OPTIMIZED:
        # The rolls of one unoptimized cluster take most of a core, so these run one at a time.
        yield from [pytest.mark.xdist_group("rolls"), pytest.mark.slow]


def needing(client, *needs):
    """Returns a parameter that has needs of its own."""
    return pytest.param(client, marks=pytest.mark.needs(*needs))


each_load_client = pytest.mark.parametrize("client", ["librdkafka", needing("java", "kafka")])
