"""Parses the arguments of deploy/bench. Each chosen benchmark adds its own flags."""

import argparse
import inspect
import re
import sys
from functools import partial

HELP = """\
Measures rates, ratios and percentiles, and prints each figure with its goal and its spread.
It needs a quiet machine. The report, in Markdown and JSON, and the logs go to target/bench/NAME.

    deploy/bench --list                  lists the benchmarks, with their times
    deploy/bench NAME...                 runs these benchmarks; `all` runs every one
    deploy/bench NAME --help             describes a benchmark and its flags
    deploy/bench NAME --against 0.3.0    alternates between this tree and that release

A missed goal prints as a miss, and the command succeeds. It fails for a wrong record, for a roll
that clients feel, and for a regression: a median that is worse than the earlier build's by more
than the spread and any price that an ADR records.

PROGRAMS=DIR in the environment takes ready programs in place of a release build. `planner` and
`acl-decision` time code without any program, and always compile this tree.
The first call installs Python packages into ~/.cache/seamlog, or below XDG_CACHE_HOME."""


def parse(benchmarks, words):
    """Returns the arguments. `chosen` lists each benchmark with the values of its options."""
    chosen = [it for name, it in benchmarks.items() if name in words or "all" in words]
    parser = argparse.ArgumentParser(
        "deploy/bench", "%(prog)s NAME... [FLAG...]",
        "\n\n".join(f"{it.name}: {inspect.getdoc(it.measure)}" for it in chosen) or HELP,
        formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False)
    parser.add_argument("names", nargs="*", help=argparse.SUPPRESS)
    parser.add_argument("--list", action="store_true", help="list the benchmarks")
    parser.add_argument("--against", metavar="BUILD",
                        help="an earlier build: a release, a commit, or a folder with programs")
    parser.add_argument("--runs", type=positive, metavar="COUNT",
                        help="how often each benchmark runs with each build; see --list")
    parser.add_argument("--set", action="append", default=[], metavar="ROLE.KEY=VALUE",
                        type=setting,
                        help="change a setting of this build's clusters, as for `seam dev up`")
    for name, option in {name: it for one in chosen for name, it in one.options.items()}.items():
        add_option(parser, name, option)
    # A misspelled benchmark makes its flags unknown too, so its name is checked first.
    arguments, unknown_flags = parser.parse_known_intermixed_args(words)
    if chosen:
        arguments = parser.parse_intermixed_args(words)
    if unknown := [it for it in arguments.names if it not in {*benchmarks, "all"}]:
        parser.error(f"no benchmark has the name {unknown[0]}: see --list")
    if unknown_flags:
        parser.error(f"unrecognized arguments: {' '.join(unknown_flags)}")
    if arguments.list:
        print_list({it.name: it for it in chosen} or benchmarks)
        sys.exit()
    if not arguments.names:
        parser.exit(2, parser.format_help())
    arguments.chosen = [
        (it, {name: getattr(arguments, name, one.default) for name, one in it.options.items()})
        for it in chosen if {it.name, "all"} & set(arguments.names)]
    return arguments


def add_option(parser, name, option):
    default = option.default
    if isinstance(default, bool):
        kind = {"action": argparse.BooleanOptionalAction if default else "store_true"}
    elif isinstance(default, tuple):
        kind = {"type": partial(word_list, option.choices), "metavar": "WORD,..."}
        default = ",".join(map(str, default))
    elif isinstance(default, int) and not option.zero:
        kind = {"type": positive, "choices": option.choices or None}
    else:
        kind = {"type": type(default), "choices": option.choices or None}
    text = f"{option.help} (default: {default})" if default else option.help
    parser.add_argument(f"--{name.replace('_', '-')}", default=argparse.SUPPRESS,
                        help=text.replace("%", "%%"), **kind)


def positive(text):
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError("give a whole number above 0")
    return int(text)


def setting(text):
    if not re.fullmatch(r"[\w-]+\.[^=]+=.*", text):
        raise argparse.ArgumentTypeError("write it like segd.limits.memory_bytes=1GiB")
    return text


def word_list(choices, text):
    words = tuple(text.split(","))
    if choices and not set(words) <= set(choices):
        raise argparse.ArgumentTypeError(f"choose from {','.join(choices)}")
    return words


def print_list(benchmarks):
    width = max(map(len, benchmarks))
    print(f"{'benchmark':{width}} runs minutes  measures")
    for it in benchmarks.values():
        root = " (root)" if "root" in it.needs else ""
        print(f"{it.name:{width}} {it.runs:4} {it.minutes:7}  {it.summary}{root}")
    total = sum(it.minutes for it in benchmarks.values())
    print(f"\nThe minutes are rough: {total} in all, on 2 cores. --against doubles them or more.")
