#!/usr/bin/env python3
"""Runs three nodes at full load, samples them, and looks for every acknowledged reading in a backup.

Prints a table with a column for each run. The samples are logged as they come, and saved for later comparisons.
"""

import argparse
import json
import math
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from itertools import pairwise
from pathlib import Path

from dev_hub import DevHub, new_hub, print_head, print_row
from node_counters import node_series
from results import MISSED_GOAL, build_of, require_publishable
from side_by_side.drawing import MARKERS, PANEL_WIDTH, document, label, series
from side_by_side.processes import resident_bytes
from side_by_side.systems import DATA, Roost

DEVICES, WINDOW, BODY_BYTES = 1000, 16, 256
MIB = 1 << 20
TITLE = "Rate, wait, log and memory under sustained load"
PANEL_HEIGHT = 160
MEMORY_PARTS = ["log_memtables", "log_entries", "state_memtables", "state_block_cache", "remainder"]


@dataclass
class Sample:
    # Since the start of the load.
    seconds: float
    # Since the previous sample.
    acked: int
    longest_wait: float
    failed_connections: int
    # The sum of the partitions' Raft terms.
    terms: int
    # For each node.
    log_mib: list[int]
    resident_mib: list[int]
    written_mib: list[int]
    # The largest of all nodes. None before 0.7, or if a node has not responded.
    backlog_mib: int | None = None
    # Each buffer and cache of the node with the most allocated memory, and the `remainder` of that memory.
    memory_mib: dict[str, int] = field(default_factory=dict)


@dataclass
class Run:
    name: str
    samples: list[Sample]
    # None unless the readings were read back.
    missing: int | None = None

    @staticmethod
    def read(file: Path) -> Run:
        saved = json.loads(file.read_text())
        return Run(saved["name"], [Sample(**sample) for sample in saved["samples"]], saved["missing"])

    def rate(self, until: float = math.inf) -> float:
        samples = [sample for sample in self.samples if round(sample.seconds) <= until]
        return sum(sample.acked for sample in samples) / samples[-1].seconds

    def peaks(self, value: Callable[[Sample], int | None]) -> str:
        """Returns the highest value in each third of the run."""
        thirds: dict[int, int] = {}
        for index, sample in enumerate(self.samples):
            if (mib := value(sample)) is not None:
                third = 3 * index // len(self.samples)
                thirds[third] = max(thirds.get(third, 0), mib)
        return f"{'; '.join(f'{mib:,}' for mib in thirds.values())} MiB" if thirds else "not reported"

    def memory_peaks(self, name: str) -> str:
        return self.peaks(lambda sample: sample.memory_mib.get(name))

    def figures(self, baseline: Run | None) -> dict[str, str]:
        samples, first, last = self.samples, self.samples[0], self.samples[-1]
        acked = sum(sample.acked for sample in samples)
        written = max(after - before for before, after in zip(first.written_mib, last.written_mib, strict=True))
        ratio = {f"that rate, against {baseline.name}": f"{self.rate() / baseline.rate():.2f}"} if baseline else {}
        return {
            "minutes": f"{last.seconds / 60:.1f}",
            "messages a second": f"{self.rate():,.0f}",
            "that rate, against the first minute": f"{self.rate() / self.rate(until=60):.2f}",
            **ratio,
            "longest wait for a PUBACK": f"{max(sample.longest_wait for sample in samples):.1f} s",
            "elections of partitions' leaders": f"{last.terms - first.terms:,}",
            "failed connections": f"{sum(sample.failed_connections for sample in samples):,}",
            "largest log of a node": f"{max(max(sample.log_mib) for sample in samples):,} MiB",
            "most memory of a node": f"{max(max(sample.resident_mib) for sample in samples):,} MiB",
            "that memory, in each third of the run": self.peaks(lambda sample: max(sample.resident_mib)),
            **{
f"of that, `{name}`": self.memory_peaks(name) for name in MEMORY_PARTS            },
            "largest backlog of compaction, in each third": self.peaks(lambda sample: sample.backlog_mib),
            "bytes that a node writes, for a byte of body": f"{written * MIB / (acked * BODY_BYTES):.2f}",
            "acknowledged readings": f"{acked:,}",
            "of those, read back": "not checked" if self.missing is None else f"{acked - self.missing:,}",
        }


def folder_bytes(folder: Path) -> int:
    total = 0
    for file in folder.rglob("*"):
        with suppress(FileNotFoundError):
            total += file.stat().st_size
    return total


def written_bytes(pid: int) -> int:
    counters = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return int(counters["write_bytes"])


def sample_nodes(hub: DevHub) -> dict[str, list[int]]:
    nodes = hub.manifest["nodes"]
    try:
        return {
            "log_mib": [folder_bytes(hub.system.folder / f"node-{node['id']}/log") // MIB for node in nodes],
            "resident_mib": [resident_bytes([node["pid"]]) // MIB for node in nodes],
            "written_mib": [written_bytes(node["pid"]) // MIB for node in nodes],
        }
    except (FileNotFoundError, StopIteration):
        raise SystemExit("a node has exited") from None


def sum_of_terms(hub: DevHub) -> int:
    return sum(partition["term"] or 0 for partition in hub.call("GET", "/admin/cluster")["partitions"])


def largest_backlog_mib(hub: DevHub) -> int | None:
    name = "roost_storage_backlog_bytes"
    nodes = [[size for key, size in node.items() if key.startswith(name)] for node in node_series(hub)]
    return int(max(map(sum, nodes))) // MIB if all(nodes) else None


def memory_mib(hub: DevHub) -> dict[str, int]:
    def allocated(node: dict[str, float]) -> float:
        return sum(size for key, size in node.items() if key.startswith("roost_memory_allocated_bytes"))

    node = max(node_series(hub), key=allocated)
    sizes = {key.split('"')[1]: size for key, size in node.items() if key.startswith("roost_memory_buffer_bytes")}
    sizes["remainder"] = allocated(node) - sum(sizes.values())
    return {name: int(size) // MIB for name, size in sizes.items() if size >= MIB}


def measure(hub: DevHub, options: argparse.Namespace) -> Run:
    # The default would delete readings before they are read back.
    hub.roost("hub", "set", "retention.partition_size=1024GiB")
    if options.retention:
        hub.roost("hub", "set", f"retention.age={options.retention}", "--yes")
    if options.keep:
        source = {"path": "temperature", "sensor": options.keep}
        hub.call("PUT", "/measurements/temperature", {"sources": [source], "keep": {"for": "730d"}})
    run = Run(options.name, [])
    terms = sum_of_terms(hub)
    command = [str(hub.binaries / "roost-load"), "sustained", *hub.target, "-c", str(DEVICES), "-w", str(WINDOW)]
    command += ["--seconds", str(options.seconds)]
    load = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert load.stdin and load.stdout
    try:
        for report in map(json.loads, load.stdout):
            is_last = report.pop("is_last")
            report |= sample_nodes(hub)
            # An overloaded node may not respond. The next sample then has the elections.
            with suppress(OSError, SystemExit):
                terms = max(terms, sum_of_terms(hub))
                report["backlog_mib"] = largest_backlog_mib(hub)
                report["memory_mib"] = memory_mib(hub)
            run.samples.append(Sample(**report, terms=terms))
            print(run.samples[-1], file=sys.stderr, flush=True)
            if is_last:
                break
        else:
            raise SystemExit("roost-load has failed")
        if options.keep:
            print(hub.roost("measurement", "list"), file=sys.stderr)
            today = time.strftime("%F", time.gmtime())
            print(hub.roost("report", "temperature", "--aggregate=count", "--from", today), file=sys.stderr)
        if not options.no_read_back and not options.retention:
            hub.roost("backup", "-", output=load.stdin.fileno())
            run.missing = json.loads(load.communicate()[0])["missing"]
    finally:
        load.kill()
        options.save.write_text(json.dumps(asdict(run)))
        for log in hub.system.folder.glob("node-*.log"):
            shutil.copy(log, options.save.with_suffix(f".{log.name}"))
    return run


def ticks(highest: float) -> list[float]:
    """Returns round numbers from 0 to `highest` or just beyond."""
    highest = highest or 1
    unit = 10.0 ** math.floor(math.log10(highest / 7))
    step = next(unit * factor for factor in (1, 2, 5, 10) if 7 * unit * factor >= highest)
    return [step * number for number in range(math.ceil(highest / step - 0.1) + 1)]


def panel(left: int, top: int, heading: str, lines: list[dict[float, float]]) -> list[str]:
    minutes = ticks(max(max(line) for line in lines))
    values = ticks(max(max(line.values()) for line in lines))

    def x(minute: float) -> int:
        return round(left + PANEL_WIDTH * minute / minutes[-1])

    def y(value: float) -> int:
        return round(top + PANEL_HEIGHT * (1 - value / values[-1]))

    parts = [f'<text class="heading" x="{left}" y="{top - 14}">{heading}</text>']
    for tick in values:
        parts.append(f'<path class="grid" d="M{left} {y(tick)}h{PANEL_WIDTH}"/>')
        parts.append(label(left - 6, y(tick) + 4, f"{tick:,g}", "end"))
    parts += [label(x(tick), y(0) + 20, f"{tick:g}", "middle") for tick in minutes]
    for index, line in enumerate(lines):
        points = [(x(minute), y(value)) for minute, value in line.items()]
        parts.append(series(index, points, points[-1:]))
    return parts


def chart(runs: list[Run]) -> str:
    quantities: dict[str, Callable[[Sample, Sample], float]] = {
        "Thousand messages a second": lambda before, now: now.acked / (now.seconds - before.seconds) / 1000,
        "Longest wait for a PUBACK, s": lambda _, now: now.longest_wait,
        "Largest log of a node, MiB": lambda _, now: max(now.log_mib),
        "Most memory of a node, MiB": lambda _, now: max(now.resident_mib),
    }
    parts = []
    for index, (heading, value) in enumerate(quantities.items()):
        lines = [{now.seconds / 60: value(before, now) for before, now in pairwise(run.samples)} for run in runs]
        parts += panel(56 + 396 * (index % 2), 76 + 230 * (index // 2), heading, lines)
    description = " ".join(f"{run.name} sustains {run.rate():,.0f} messages a second." for run in runs)
    return document(TITLE, description, 526, [run.name for run in runs], parts, "Minutes of full load")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, nargs="?", help="folder with roost and roost-load, for a new run")
    parser.add_argument("--seconds", type=int, default=1800)
    parser.add_argument("--name", default="Roost", help="of the new run, in the table and the chart")
    parser.add_argument("--first-address", default=Roost.first_address)
    parser.add_argument("--keep", metavar="FIELD", help="keep the temperature, with this field as its sensor")
    parser.add_argument("--retention", metavar="AGE", help="delete older events, and do not read back")
    parser.add_argument("--no-read-back", action="store_true")
    parser.add_argument("--save", type=Path, default=DATA / "sustained.json", help="the nodes' logs go beside it")
    parser.add_argument("--runs", type=Path, nargs="+", default=[], metavar="FILE", help="saved runs to show first")
    parser.add_argument("--chart", type=Path, metavar="FILE", help="draw the runs as SVG")
    options = parser.parse_args()
    count = len(options.runs) + bool(options.binaries)
    if not count:
        parser.error("name the folder of the binaries, or --runs")
    if options.chart and count > len(MARKERS):
        parser.error(f"a chart has at most {len(MARKERS)} runs, not {count}")
    return options


def main() -> None:
    options = parse_arguments()
    runs = [Run.read(file) for file in options.runs]
    if options.binaries:
        if options.chart:
            require_publishable(build_of(options.binaries.resolve() / "roost"))
        options.save.parent.mkdir(parents=True, exist_ok=True)
        Roost.first_address = options.first_address
        with new_hub(options.binaries.resolve()) as hub:
            runs.append(measure(hub, options))
    if options.chart:
        options.chart.write_text(chart(runs), encoding="utf-8")
        print(f"![{TITLE}]({options.chart.name})")
    print_head(f"{DEVICES:,} × {WINDOW}", *(run.name for run in runs))
    columns = [run.figures(baseline=runs[0] if len(runs) > 1 else None) for run in runs]
    for name in columns[0]:
        print_row(name, *(column[name] for column in columns))
    raise SystemExit(MISSED_GOAL if any(run.missing for run in runs) else 0)


if __name__ == "__main__":
    main()
