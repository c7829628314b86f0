"""Names the tests. tests/bucket/run starts this file, and describes those that measure."""

import sys

import figures
import offloads
import outages
import restores
from rig import run_tests

TESTS = [offloads.conformance, offloads.file, offloads.tls12, offloads.sweeps, outages.freeze,
         outages.mistakes, outages.public, restores.restore, outages.long_freeze, figures.uploads,
         figures.cold_reads, figures.searches, outages.kills, restores.large_restore,
         figures.replacement]

sys.exit(run_tests({it.__name__.replace("_", "-"): it for it in TESTS}, sys.argv[1:]))
