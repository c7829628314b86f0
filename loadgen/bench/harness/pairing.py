"""Decides which build runs next, and collects the samples of both. No I/O."""

from .figures import MIN_SAMPLES, Series

THIS, EARLIER = "this", "earlier"


def collect(table, measure, runs, is_paired, price_of):
    """Fills `table` with a `Series` for each name that `measure(build, run)` yields.

    Paired runs go on until each figure has enough samples. One of many figures may look worse by
    chance, so a regression must survive as many pairs again."""
    def run(index):
        # The builds swap their order, so that a drift of the machine favours neither.
        builds = [[EARLIER, THIS], [THIS, EARLIER]][index % 2] if is_paired else [THIS]
        for build in builds:
            for figure in measure(build, index + 1):
                series = table.setdefault(figure.name, Series(figure, price=price_of(figure.name)))
                (series.samples if build == THIS else series.earlier).append(figure.value)

    def lacks_samples():
        return is_paired and any(it.figure.direction and not it.comparable for it in table.values())

    done = 0
    while done < runs or (done < MIN_SAMPLES and lacks_samples()):
        run(done)
        done += 1
    if any(it.regressed for it in table.values()):
        for index in range(done, 2 * done):
            run(index)
