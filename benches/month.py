#!/usr/bin/env python3
"""Builds hubs with days of a steady fleet's readings, and measures their size, their copies and their history.

Each figure is logged and saved as it comes. At the end, a table shows the saved figures, with a column for each size.
"""

import argparse
import os
import shutil
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Iterable
from ipaddress import IPv4Address
from pathlib import Path
from statistics import median

import month_copies
import month_peers
import results
import sizing
import summary
from dev_hub import clean_environment
from month_hub import Bench
from side_by_side.processes import resident_bytes
from side_by_side.systems import DATA, Roost, SecondRoost
from sustained import MIB, folder_bytes


def disk(bench: Bench) -> None:
    state = bench.built() / "node-1/state"
    bench.record("bytes on disk for a reading", folder_bytes(state) / bench.readings)
    bench.record("files of a node's tables", len(list(state.iterdir())), 0)


def slow(bench: Bench) -> None:
    readings = min(bench.readings, 5_000_000)
    state = bench.backfill(readings, readings // 100, row_readings=1) / "node-1/state"
    bench.record("bytes on disk for a reading, at 100 a second", folder_bytes(state) / readings)


def start(bench: Bench) -> None:
    seconds, memory = [], []
    with bench.full_hub() as hub:
        for _ in range(3):
            hub.system.stop()
            began = time.monotonic()
            hub.system.resume()
            seconds.append(time.monotonic() - began)
            time.sleep(5)
            memory.append(max(resident_bytes([pid]) for pid in hub.system.pids()))
    bench.record("start of all nodes, s", median(seconds), 2)
    bench.record("memory of a node after it, MiB", median(memory) / MIB, 0)


def series(bench: Bench) -> None:
    words = ["telemetry", "sensor-0000007", "--field=temperature", "--since=7d", "--step=1h", "--aggregate=avg,count"]
    words += ["--newest-first", "--csv"]
    with bench.full_hub() as hub:
        began = time.monotonic()
        with subprocess.Popen(hub.command(*words), env=clean_environment(), stdout=subprocess.PIPE) as command:
            assert command.stdout
            points = [(time.monotonic() - began, line) for line in command.stdout if line[:1].isdigit()]
        if command.returncode or not points:
            raise SystemExit("roost telemetry has failed, or has printed no points")
        bench.record("a week's series: first points, s", points[0][0], 2)
        bench.record("a week's series: all, s", time.monotonic() - began, 2)
        bench.record("readings in that series", sum(float(line.split(b",")[-1].strip() or 0) for _, line in points), 0)


def verify(bench: Bench) -> None:
    with bench.full_hub() as hub, bench.beside_load(hub, "cluster verify"):
        hub.roost("cluster", "verify")


PARTS = {
    "disk": disk,
    "slow": slow,
    "start": start,
    "series": series,
    "backup": month_copies.backup,
    "verify": verify,
    "archive": month_copies.archive,
    "archive-log": month_copies.archive_log,
    "returning": month_copies.returning,
    "new-node": month_copies.new_node,
    "repair": month_copies.repair,
    "standby": month_copies.standby,
    "nats": month_peers.nats,
    "kafka": month_peers.kafka,
}
# These do not use the full hub, so they run for the first size only.
ONCE = {"slow", "archive-log", "nats", "kafka"}
# The entry of the saved figures that names the build of each part.
BUILDS = "builds"


def measure(bench: Bench, part: str, run: Callable[[Bench], None]) -> bool:
    """Replaces the figures of a part, and returns whether it has succeeded."""
    shutil.rmtree(bench.work, ignore_errors=True)
    bench.work.mkdir(parents=True)
    bench.part, bench.figures[part] = part, {}
    bench.figures.setdefault(BUILDS, {})[part] = results.build_of(bench.binaries / "roost")
    bench.save()
    os.sync()
    logs = bench.folder / "logs" / part
    try:
        run(bench)
    except (Exception, SystemExit):
        print(f"{traceback.format_exc()}{part} has failed; see {logs}", file=sys.stderr, flush=True)
        return False
    finally:
        logs.mkdir(parents=True, exist_ok=True)
        for log in bench.work.glob("*/*.log"):
            shutil.copy(log, logs / f"{log.parent.name}-{log.name}")
        shutil.rmtree(bench.work, ignore_errors=True)
    return not any(name.endswith("errors of publishers") for name in bench.figures[part])


def measure_parts(bench: Bench, parts: dict[str, Callable[[Bench], None]]) -> bool:
    """Returns whether all parts have succeeded. Deletes a hub that they have built, unless it is to be kept."""
    is_kept = bench.options.keep or (bench.folder / "built").exists()
    outcomes = [measure(bench, part, run) for part, run in parts.items()]
    if not is_kept:
        shutil.rmtree(bench.folder / "built", ignore_errors=True)
    return all(outcomes)


def table(benches: list[Bench], parts: Iterable[str] = PARTS) -> str:
    rows = []
    for part in ["build", *parts]:
        columns = [bench.figures.get(part, {}) for bench in benches]
        names = dict.fromkeys(name for column in columns for name in column)
        rows += [[name, *(column.get(name, "–") for column in columns)] for name in names]
    head = ["10,000 devices", *(f"{bench.readings / 1e6:g} million" for bench in benches)]
    return sizing.table(head, rows, text_columns=1)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binaries", type=Path, nargs="?", help="folder with roost and roost-load; without it, nothing is measured")
    add("--readings", type=int, nargs="+", default=[20_000_000, 200_000_000], metavar="N", help="sizes of the hubs")
    add("--part", choices=PARTS, nargs="+", default=list(PARTS), metavar="PART", help="what to measure")
    add("--folder", type=Path, default=DATA / "month", help="for each size's hub, figures and logs")
    add("--keep", action="store_true", help="keep a hub that this run builds; later runs use it as it is")
    add("--cold", action="store_true", help="begin each part without the hub's tables in the page cache")
    add("--days", type=int, default=7, help="age of a new hub's first reading")
    add("--row-readings", type=int, default=1, help="readings in each row of a new hub")
    add("--rate", type=int, default=1000, help="messages a second beside each copy")
    add("--standby-rate", type=int, default=30_000, help="messages a second beside `standby create`")
    add("--standby-nodes", type=int, default=3, help="each needs the disk space of the hub")
    add("--missed", type=int, default=1_000_000, help="readings that the returning node misses, at least")
    add("--first-address", type=IPv4Address, default=Roost.first_address, help="must stay the same for a kept hub")
    add("--write", action="store_true", help="publish the table, and update the pages that are derived from it")
    add("--note", default="", help="a sentence above the written table")
    options = parser.parse_args()
    options.folder = options.folder.resolve()
    options.binaries = options.binaries and options.binaries.resolve()
    return options


def main() -> None:
    options = parse_arguments()
    if options.write and options.binaries:
        results.require_publishable(results.build_of(options.binaries / "roost"))
    Roost.first_address, SecondRoost.first_address = str(options.first_address), str(options.first_address + 100)
    benches = [Bench(options, readings) for readings in sorted(options.readings)]
    outcomes = []
    for bench in benches if options.binaries else []:
        parts = [part for part in options.part if bench is benches[0] or part not in ONCE]
        outcomes.append(measure_parts(bench, {part: PARTS[part] for part in parts}))
    benches = [bench for bench in benches if any(bench.figures.values())]
    if not benches:
        raise SystemExit(f"{options.folder} has no figures for these sizes")
    print(table(benches))
    if options.write:
        builds = {
            bench.figures.get(BUILDS, {}).get(part, "an unknown build")
            for bench in benches
            for part in PARTS
            if bench.figures.get(part)
        }
        for build in builds:
            results.require_publishable(build)
        text = f"{options.note}\n\n{table(benches)}"
        results.publish("month", "; ".join(sorted(builds)), "benches/month.py --write", text)
        summary.main()
        sizing.main()
    raise SystemExit(not all(outcomes))


if __name__ == "__main__":
    main()
