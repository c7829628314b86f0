"""Computes from the acks of a load when it has caught up with a fresh cluster."""

from dataclasses import dataclass

from tests.system.support.limits.limited import for_load
from tests.system.support.writers import Load

SHARE_OF_FRESH = 0.8
# A load has caught up when the seconds behind it and those ahead of it both reach that share.
BEHIND_S, AHEAD_S = 3, 10
# The load runs this long before the cluster grows. Its first seconds are not measured.
WARM_S, BEFORE_S = 3, 8


@dataclass
class Timeline:
    """At `start` the cluster began to grow, or the skewed load began. Rates are in MiB/s."""

    load: Load
    start: float
    end: float
    rolls: list

    def caught_up_s(self, fresh):
        """Returns the seconds from the start until the load had caught up, or until the end."""
        for tenths in range(int(10 * (self.end - AHEAD_S - self.start)) + 1):
            now = self.start + tenths / 10
            rates = self.load.rate(now - BEHIND_S, now), self.load.rate(now, now + AHEAD_S)
            if min(rates) >= SHARE_OF_FRESH * fresh:
                return tenths / 10
        return self.end - self.start

    def before(self):
        return self.load.rate(self.start - BEFORE_S, self.start)

    def after(self):
        return self.load.rate(self.end - AHEAD_S, self.end)

    def move_times(self):
        """Returns the seconds from the start at which heads moved for load."""
        firsts = map(self.load.first_after, for_load(self.rolls))
        return sorted(it.acked - self.start for it in firsts if it)
