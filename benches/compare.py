#!/usr/bin/env python3
"""Compares binaries of Roost: each serves three nodes in turn, again and again, and gets the same loads."""

import argparse
import shutil
import sys
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).with_name("side_by_side")))
import table  # noqa: E402
from measure import Throughput, requests, throughput, visits  # noqa: E402
from systems import CACHE, Roost  # noqa: E402

MESSAGE_BYTES = 256


def measure(contender: str, generator: Path, seconds: float) -> dict[str, Throughput]:
    binary, _, partitions = contender.partition(":")
    hub = Roost(Path(binary).resolve(), int(partitions) if partitions else None)
    hub.start()
    try:
        # Not measured: leaders settle, and a development cluster makes its RSA key.
        throughput(generator, hub, 50, 1, 1, MESSAGE_BYTES)
        return {
            "telemetry, 50 × 1": throughput(generator, hub, 50, 1, seconds, MESSAGE_BYTES),
            "twins, 50 × 1": requests(generator, "twins", hub, 50, 1, seconds, MESSAGE_BYTES),
            "connects, 50 devices": visits(generator, hub, 50, seconds, MESSAGE_BYTES),
            # Last, because the flushes that it causes go on afterwards.
            "telemetry, 50 × 16": throughput(generator, hub, 50, 16, seconds, MESSAGE_BYTES),
        }
    finally:
        hub.stop()
        shutil.rmtree(hub.folder)


def cell(results: list[Throughput], first: list[Throughput]) -> str:
    """The median rate, and the median and range of the rounds' ratios to the first contender."""
    text = f"{median(result.acked_per_second for result in results):,.0f}"
    if results != first:
        ratios = [one.acked_per_second / other.acked_per_second for one, other in zip(results, first)]
        text += f", × {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
    errors = sum(result.errors for result in results)
    return f"{text}, {errors} errors" if errors else text


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("contenders", nargs="+", metavar="BINARY[:PARTITIONS]")
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--seconds", type=float, default=3, help="of each load")
    parser.add_argument("--generator", type=Path, default=CACHE / "target/release/roost-load")
    arguments = parser.parse_args()
    contenders = arguments.contenders
    rounds: list[list[dict[str, Throughput]]] = [[] for _ in contenders]
    for number in range(arguments.rounds):
        print(f"round {number + 1} of {arguments.rounds}", file=sys.stderr)
        for turn in range(len(contenders)):
            place = (number + turn) % len(contenders)
            rounds[place].append(measure(contenders[place], arguments.generator, arguments.seconds))
    print(table.row("a second", *contenders))
    print(table.row("---", *["---:"] * len(contenders)))
    for load in rounds[0][0]:
        columns = [[results[load] for results in own] for own in rounds]
        print(table.row(load, *(cell(column, columns[0]) for column in columns)))


if __name__ == "__main__":
    main()
