#!/usr/bin/env python3
"""Runs the comparisons of `compare.py` that README.md describes, and prints their tables."""

from pathlib import Path
from statistics import median

from compare import COSTS, Contender, ratios, rounded, take_turns
from compare_loads import LOADS
from dev_hub import parse_arguments, print_head, print_row
from side_by_side.systems import Roost


def compare(binaries: Path, variants: list[str], loads: list[str], seconds: float, quick: bool) -> list[Contender]:
    """Each variant is what follows the binary in the name of a contender."""
    contenders = [Contender(f"{binaries / 'roost'}{variant}") for variant in variants]
    chosen = {name: load for name, load in LOADS.items() if name in loads}
    rounds, seconds = (1, 1) if quick else (3, seconds)
    take_turns(contenders, chosen, rounds, binaries / "roost-load", seconds, Roost.first_address)
    for name in loads:
        if any(any(contender.values(name, "errors")) for contender in contenders):
            raise SystemExit(f"the load {name} had errors")
    return contenders


def middle(contender: Contender, load: str, figure: str) -> str:
    return rounded(median(contender.values(load, figure)))


def background(binaries: Path, quick: bool) -> None:
    works = {
        "job": ("a twin job", "twins/s"),
        "upload": ("an upload", "MB/s"),
        "tunnel": ("a tunnel through two nodes", "MB/s"),
    }
    (roost,) = compare(binaries, [""], list(works), 5, quick)
    print_head("beside", "PUBACK p99 ms", "× p99 alone", "speed of the work")
    for load, (name, unit) in works.items():
        latencies = (middle(roost, load, figure) for figure in ("p99 ms", "p99 against alone"))
        print_row(name, *latencies, f"{middle(roost, load, 'work/s')} {unit}")


def partitions(binaries: Path, quick: bool) -> None:
    loads = {
        "50x1": "telemetry, 50 × 1",
        "50x16": "telemetry, 50 × 16",
        "twins": "twins, 50 × 1",
        "connects": "connects, 50 devices",
    }
    many, few = compare(binaries, [":16", ":4"], list(loads), 2, quick)
    print_head("operations a second", "4 partitions against 16")
    for load, name in loads.items():
        print_row(name, f"× {ratios(few.values(load, 'msg/s'), many.values(load, 'msg/s'))}")


def cost(binaries: Path, quick: bool) -> None:
    loads = ["steady", "50x1", "500x1", "50x16", "twins", "connects"]
    usual, batched = compare(binaries, ["", ",node.batch_scheduling=true"], loads, 2, quick)
    columns = ["CPU µs", "context switches", "log entries", "fsyncs", "p50 ms"]
    print_head("load", *columns, "with `node.batch_scheduling`: CPU µs", "its p50 ms")
    for load in loads:
        own = (middle(usual, load, figure) for figure in [*(name for name, _, _ in COSTS), "p50 ms"])
        print_row(f"`{load}`", *own, middle(batched, load, "CPU µs/msg"), middle(batched, load, "p50 ms"))


def main() -> None:
    parts = {"background": background, "partitions": partitions, "cost": cost}
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    for part in chosen:
        parts[part](binaries, quick)


if __name__ == "__main__":
    main()
