#!/usr/bin/env python3
"""Measures the CPU time of a message on 3, 6 and 9 nodes, and the most messages that one partition can take."""

import argparse
import sys
from pathlib import Path
from statistics import median

from compare import Bench, Contender, ratios, rounded
from compare_loads import Load
from dev_hub import DevHub, load, print_head, print_row
from node_counters import metrics, node_series
from side_by_side.systems import Roost

PUBLISHERS_PER_NODE = 100
PARTITION_PUBLISHERS = 500
# The tasks of a replica that handle one entry after the other, and the counter of their busy time.
STEPS = ["propose", "core", "apply"]
BUSY = 'roost_raft_busy_microseconds_total{{step="{}"}}'


def cluster(roost: Path, nodes: int, partitions: int) -> Contender:
    contender = Contender(f"{roost}:{partitions}")
    contender.system.nodes = nodes
    return contender


def compare_clusters(arguments: argparse.Namespace) -> None:
    """Publishers and partitions grow with the nodes, as they do in a growing fleet."""
    clusters = {(nodes, nodes * 4 // 3): cluster(arguments.roost, nodes, nodes * 4 // 3) for nodes in arguments.nodes}
    order = list(clusters.items())
    for number in range(arguments.rounds):
        for (nodes, _), contender in order:
            print(f"round {number + 1} of {arguments.rounds}: {nodes} nodes", file=sys.stderr)
            publish = ["publish", "-c", str(PUBLISHERS_PER_NODE * nodes), "-w"]
            loads = {f"window {window}": Load([*publish, str(window)]) for window in arguments.windows}
            with contender.serve(arguments.first_address) as hub:
                hub.roost("cluster", "status", "--wait", "1m")
                contender.measure(Bench(hub, arguments.binaries / "roost-load", arguments.seconds), loads)
        order.reverse()
    figures = ["msg/s", "switches/msg", "entries/msg", "CPU µs/msg"]
    print_head("window", "nodes", "partitions", *figures, f"× the CPU time of {arguments.nodes[0]} nodes")
    for window in arguments.windows:
        name = f"window {window}"
        first = next(iter(clusters.values())).values(name, "CPU µs/msg")
        for (nodes, partitions), contender in clusters.items():
            if any(contender.values(name, "errors")):
                raise SystemExit(f"the publishers of {nodes} nodes had errors")
            medians = (rounded(median(contender.values(name, figure))) for figure in figures)
            growth = ratios(contender.values(name, "CPU µs/msg"), first)
            print_row(str(window), str(nodes), str(partitions), *medians, growth)


def time_steps(hub: DevHub, arguments: argparse.Namespace, window: int) -> dict[str, float]:
    """Returns the rate, and each step's microseconds per message at the node where it took longest."""
    shape = ["-c", str(PARTITION_PUBLISHERS), "-w", str(window), "--connect-rate", "2000"]
    before = node_series(hub)
    report = load(arguments.binaries, "publish", "--json", *hub.target, *shape, "--seconds", str(arguments.seconds))
    nodes = list(zip(before, node_series(hub), strict=True))
    figures = {"rate": report["acked_per_second"]}
    for step in STEPS:
        series = BUSY.format(step)
        figures[step] = max(now.get(series, 0) - then.get(series, 0) for then, now in nodes) / report["acked_in_all"]
    return figures


def partition_limit(arguments: argparse.Namespace) -> None:
    print_head("one partition, window", "msg/s", *(f"{step} µs/msg" for step in STEPS), "limit msg/s")
    with cluster(arguments.roost, 3, 1).serve(arguments.first_address) as hub:
        for window in arguments.windows:
            rounds = [time_steps(hub, arguments, window) for _ in range(arguments.rounds)]
            rate, *steps = (median(figures[name] for figures in rounds) for name in ["rate", *STEPS])
            cells = [*map(rounded, steps), rounded(1e6 / max(steps))]
            print_row(str(window), rounded(rate), *cells)
        totals = metrics(hub)
    size = totals["roost_partition_event_bytes_stored_total"] / totals["roost_partition_events_stored_total"]
    print_head("payload bytes", "stored bytes")
    print_row("256", f"{size:.0f}")


def numbers(text: str) -> list[int]:
    return [int(number) for number in text.split(",")]


def main() -> None:
    parts = {"nodes": compare_clusters, "partition": partition_limit}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=lambda text: Path(text).absolute(), help="folder with roost and roost-load")
    parser.add_argument("--roost", type=Path, help="this binary instead of the folder's")
    parser.add_argument("--part", choices=parts, help="this part instead of both")
    parser.add_argument("--nodes", type=numbers, default="3,6,9", help="(default: %(default)s)")
    parser.add_argument("--windows", type=numbers, default="1,16", help="(default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4, help="of each load")
    parser.add_argument("--first-address", default=Roost.first_address, help="loopback address of the first node")
    arguments = parser.parse_args()
    arguments.roost = arguments.roost or arguments.binaries / "roost"
    if min(arguments.nodes) < 3 or min(arguments.windows) < 1 or arguments.rounds < 1 or arguments.seconds <= 0:
        parser.error("--nodes must be at least 3, and --windows, --rounds and --seconds must be positive")
    if not arguments.roost.is_file():
        parser.error(f"{arguments.roost} is not a file")
    for name in [arguments.part] if arguments.part else parts:
        parts[name](arguments)


if __name__ == "__main__":
    main()
