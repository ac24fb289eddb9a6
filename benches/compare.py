#!/usr/bin/env python3
"""Compares binaries and settings of Roost. In every round, each contender gets the same loads on three new nodes.

Each result is printed at once. The final table has medians, and the median and range of the rounds' ratios to the first
contender. CPU time, context switches, proposed log entries and fsyncs of the log are sums over all nodes, per message.

loads:
  50x1, 500x1, 50x16, 500x16  telemetry at full speed: connections × window
  steady                      1,000 messages a second
  twins, connects             50 devices patch their twins, or connect for each message
  twin-reads, twin-patches    50 back ends read or patch 20,000 twins in turn, so each request starts a device actor
  delivered                   plain MQTT at 500 × 16, counted at one subscriber
  job, upload, tunnel         steady alone, then beside that work; work/s is its speed in twins or megabytes
  routed                      50 × 16, with a route that reads each sender's twin and matches nothing
"""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from threading import Event

from compare_loads import LOADS, Load, Work
from dev_hub import DevHub, print_head, print_row
from node_counters import metrics, rates
from side_by_side.processes import POLL_SECONDS, wait_until_idle
from side_by_side.systems import CACHE, Roost

WARM_UP_SECONDS = 0.5
# Costs are sampled over this part of a run, so that they exclude its disconnects.
SAMPLED_PART = 0.8
# The name of each cost, its counter, and the factor to its unit.
COSTS = [
    ("CPU µs/msg", "cpu_seconds", 1e6),
    ("switches/msg", "context_switches", 1),
    ("entries/msg", "roost_raft_entries_proposed_total", 1),
    ("fsyncs/msg", "roost_log_syncs_total", 1),
]

Figures = dict[str, float]


class Contender:
    """A binary with its settings, and its figures for each load and round."""

    def __init__(self, text: str) -> None:
        self.name = text
        program, *settings = text.split(",")
        binary, _, partitions = program.partition(":")
        if not Path(binary).is_file():
            raise argparse.ArgumentTypeError(f"{binary} is not a file")
        self.system = Roost(Path(binary).resolve(), int(partitions) if partitions else None)
        self.hub_settings: list[str] = []
        self.rounds: dict[str, list[Figures]] = defaultdict(list)
        for setting in settings:
            key, has_value, value = setting.partition("=")
            if not has_value or "." not in key:
                raise argparse.ArgumentTypeError(f"{setting!r} is not SECTION.KEY=VALUE")
            if key.startswith("hub:"):
                self.hub_settings.append(setting.removeprefix("hub:"))
            else:
                self.system.environment["ROOST_" + key.upper().replace(".", "__")] = value

    @contextmanager
    def serve(self, first_address: str) -> Iterator[DevHub]:
        self.system.first_address = first_address
        try:
            self.system.start()
            hub = DevHub(self.system.binary.parent, self.system)
            if self.hub_settings:
                hub.roost("hub", "set", *self.hub_settings)
            yield hub
            # The data is discarded, so a graceful shutdown would only take time.
            for pid in self.system.pids():
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        finally:
            self.system.stop()
            shutil.rmtree(self.system.folder, ignore_errors=True)

    def measure(self, bench: Bench, loads: dict[str, Load]) -> None:
        for load_name, load in loads.items():
            figures = bench.measure(load)
            self.rounds[load_name].append(figures)
            shown = (f"{rounded(value)} {name}" for name, value in figures.items() if value or name != "errors")
            print(f"  {load_name:<14}{'; '.join(shown)}", file=sys.stderr)

    def values(self, load: str, figure: str) -> list[float]:
        """Returns one figure of a load for each round."""
        return [figures[figure] for figures in self.rounds[load]]


@dataclass
class Bench:
    hub: DevHub
    generator: Path
    seconds: float

    def measure(self, load: Load) -> Figures:
        if load.prepare:
            load.prepare(self.hub)
        if not load.beside:
            return self.run(load)
        with load.beside(self.hub) as work:
            alone = self.run(load)
            figures = self.run(load, work)
        figures["errors"] += alone["errors"]
        return figures | {"p99 ms alone": alone["p99 ms"], "p99 against alone": figures["p99 ms"] / alone["p99 ms"]}

    def run(self, load: Load, work: Work | None = None) -> Figures:
        wait_until_idle(self.hub.system.pids())
        command = [str(self.generator), *load.arguments, *self.hub.target, "--json"]
        command += ["--connect-rate", "2000"] if load.connects_devices else []
        command += ["--warm-up", str(WARM_UP_SECONDS), "--seconds", str(self.seconds)]
        before = metrics(self.hub)[load.counter]
        with ExitStack() as stack:
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
            stack.callback(process.kill)
            # Messages begin once the generator has registered and connected its devices.
            while process.poll() is None and metrics(self.hub)[load.counter] == before:
                time.sleep(POLL_SECONDS)
            time.sleep(WARM_UP_SECONDS - 2 * POLL_SECONDS)
            begun = time.monotonic()
            stop = Event()
            working = stack.enter_context(ThreadPoolExecutor(1)).submit(work, stop) if work else None
            stack.callback(stop.set)
            growth = {} if work else rates(self.hub, SAMPLED_PART * self.seconds)
            output = process.communicate()[0]
            elapsed = time.monotonic() - begun
        if process.returncode:
            raise SystemExit(f"{' '.join(command)} failed with status {process.returncode}")
        figures = reported_figures(output)
        if working:
            return figures | {"work/s": working.result() / elapsed}
        if not (messages := growth[load.counter] / load.counting_nodes):
            raise SystemExit(f"{load.counter} did not grow during {' '.join(command)}")
        return figures | {name: growth[counter] * factor / messages for name, counter, factor in COSTS}


def reported_figures(output: bytes) -> Figures:
    report = json.loads(output)
    if report["errors"]:
        print(f"{report['errors']} errors, the first: {report['first_error']}", file=sys.stderr)
    delivered = report.get("delivered_per_second")
    return {
        "msg/s": report["acked_per_second"] if delivered is None else delivered,
        "p50 ms": report["p50_us"] / 1000,
        "p99 ms": report["p99_us"] / 1000,
        "errors": report["errors"],
    }


def rounded(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def ratios(values: list[float], first: list[float]) -> str:
    """Returns the median and range of the rounds' ratios."""
    each = [one / other for one, other in zip(values, first, strict=True)]
    return f"{median(each):.2f} ({min(each):.2f} to {max(each):.2f})"


def cell(values: list[float], first: list[float]) -> str:
    """Returns the median, and the median and range of the rounds' ratios to the first contender."""
    text = rounded(median(values))
    if values is not first and all(first):
        text += f", × {ratios(values, first)}"
    return text


def print_summary(contenders: list[Contender], loads: list[str]) -> None:
    print_head("median", *(contender.name for contender in contenders))
    for load in loads:
        for figure in contenders[0].rounds[load][0]:
            columns = [contender.values(load, figure) for contender in contenders]
            if figure != "errors":
                print_row(f"{load}: {figure}", *(cell(column, columns[0]) for column in columns))
            elif any(map(any, columns)):
                print_row(f"{load}: errors in all rounds", *(rounded(sum(column)) for column in columns))


def parse_loads(text: str) -> list[str]:
    names = list(LOADS) if text == "all" else text.split(",")
    if unknown := [name for name in names if name not in LOADS]:
        raise argparse.ArgumentTypeError(f"unknown load {unknown[0]!r}; choose from {', '.join(LOADS)}")
    return [name for name in LOADS if name in names]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "contenders",
        nargs="+",
        type=Contender,
        metavar="BINARY[:PARTITIONS][,SETTING...]",
        help="a setting is SECTION.KEY=VALUE for the nodes, or hub:SECTION.KEY=VALUE for the hub",
    )
    parser.add_argument(
        "--loads",
        type=parse_loads,
        default="steady,50x1,500x1,twins,connects,50x16",
        help=f"all, or some of {','.join(LOADS)} (default: %(default)s)",
    )
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--seconds", type=float, default=3, help="of each load")
    parser.add_argument("--generator", type=Path, default=CACHE / "target/release/roost-load")
    parser.add_argument("--first-address", default=Roost.first_address, help="loopback address of the first node")
    arguments = parser.parse_args()
    if arguments.rounds < 1 or arguments.seconds <= 0:
        parser.error("--rounds and --seconds must be positive")
    if not shutil.which(arguments.generator.absolute()):
        parser.error(f"--generator: {arguments.generator} is not a program")
    return arguments


def take_turns(
    contenders: list[Contender], loads: dict[str, Load], rounds: int, generator: Path, seconds: float, address: str
) -> None:
    """Measures the loads with each contender in turn, and adds the figures to its `rounds`."""
    for number in range(rounds):
        first = number % len(contenders)
        for contender in contenders[first:] + contenders[:first]:
            print(f"round {number + 1} of {rounds}: {contender.name}", file=sys.stderr)
            with contender.serve(address) as hub:
                contender.measure(Bench(hub, generator.absolute(), seconds), loads)


def main() -> None:
    arguments = parse_arguments()
    loads = {name: LOADS[name] for name in arguments.loads}
    contenders: list[Contender] = arguments.contenders
    take_turns(contenders, loads, arguments.rounds, arguments.generator, arguments.seconds, arguments.first_address)
    print_summary(contenders, arguments.loads)


if __name__ == "__main__":
    main()
