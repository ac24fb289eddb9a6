"""Builds a hub with days of readings, runs linked copies of it, and records figures about them."""

import argparse
import copy
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from dev_hub import DevHub
from side_by_side.systems import Roost

DAY_SECONDS = 86_400
# For work that grows with the hub.
TIMEOUT = 4 * 3600


class Bench:
    """The hub of one size, and its figures, which are saved by part."""

    def __init__(self, options: argparse.Namespace, readings: int) -> None:
        self.options, self.readings = options, readings
        self.binaries: Path = options.binaries
        self.folder: Path = options.folder / str(readings)
        # Emptied after each part.
        self.work = self.folder / "work"
        self.file = self.folder / "figures.json"
        self.figures: dict[str, dict[str, str]] = json.loads(self.file.read_text()) if self.file.exists() else {}
        self.part = ""
        self.has_tried_to_build = False

    def record(self, name: str, value: float, digits: int = 1, part: str = "") -> None:
        text = f"{value:,.{digits}f}"
        print(f"{self.readings:,} readings: {name}: {text}", file=sys.stderr, flush=True)
        self.figures.setdefault(part or self.part, {})[name] = text
        self.save()

    def save(self) -> None:
        self.file.write_text(json.dumps(self.figures, indent=2))

    @contextmanager
    def timed(self, name: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        self.record(f"{name}, s", time.monotonic() - began, 2)

    @contextmanager
    def empty_hub(self, kind: type[Roost] = Roost, nodes: int = 3) -> Iterator[DevHub]:
        system = kind(self.binaries / "roost", folder=self.work / kind.folder_name)
        system.nodes = nodes
        try:
            system.start()
            yield DevHub(self.binaries, system)
        finally:
            system.stop()

    def backfill(self, readings: int, seconds: int, row_readings: int) -> Path:
        with self.empty_hub() as hub:
            # A hub that is kept loses nothing for a month.
            age = f"retention.age={seconds // DAY_SECONDS + 31}d"
            hub.roost("hub", "set", age, "retention.partition_size=1024GiB")
            hub.roost("cluster", "status", "--wait")
        shape = [f"--readings={readings}", f"--seconds={seconds}", f"--row-readings={row_readings}"]
        subprocess.run([self.binaries / "roost-load", "backfill", "--data", hub.system.folder, *shape], check=True)
        return hub.system.folder

    def built(self) -> Path:
        """Returns the folder of the full hub, which is built at the first use and never started."""
        folder, options = self.folder / "built", self.options
        if not folder.exists():
            if self.has_tried_to_build:
                raise SystemExit("the hub could not be built")
            self.has_tried_to_build = True
            began = time.monotonic()
            self.backfill(self.readings, options.days * DAY_SECONDS, options.row_readings).rename(folder)
            shape = {"readings": self.readings, "days": options.days, "readings in a row": options.row_readings}
            for name, value in (shape | {"building the hub, s": time.monotonic() - began}).items():
                self.record(name, value, 0, part="build")
        return folder

    @contextmanager
    def full_hub(self, **raft_settings: str) -> Iterator[DevHub]:
        system = Roost(self.binaries / "roost", folder=self.work / "copy")
        system.environment = {f"ROOST_CLUSTER__RAFT__{name.upper()}": value for name, value in raft_settings.items()}
        shutil.copytree(self.built(), system.folder, copy_function=link_or_copy)
        try:
            system.resume()
            hub = DevHub(self.binaries, system)
            hub.roost("cluster", "status", "--wait")
            if self.options.cold:
                evict_tables(system.folder)
            yield hub
        finally:
            system.stop()

    @contextmanager
    def beside_load(self, hub: DevHub, name: str, rate: int = 0) -> Iterator[None]:
        """Records the duration of the block, and the latency of publishers meanwhile."""
        command = [str(self.binaries / "roost-load"), "publish", *at_nodes(hub, 1, 2).target, "--json"]
        command += ["-c", "50", "-w", "64", f"--rate={rate or self.options.rate}", f"--seconds={TIMEOUT}"]
        load = subprocess.Popen([*command, "--until-stdin-closes"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        try:
            # The publishers connect and warm up.
            time.sleep(2)
            with self.timed(name):
                yield
            report = json.loads(load.communicate(timeout=600)[0])
        finally:
            load.kill()
            load.wait()
        self.record(f"{name}: PUBACK's p99, ms", report["p99_us"] / 1000)
        if rate:
            self.record(f"{name}: messages a second", report["acked_per_second"], 0)
        if report["errors"]:
            self.record(f"{name}: errors of publishers", report["errors"], 0)
            print(report["first_error"], file=sys.stderr)


def evict_tables(folder: Path) -> None:
    """Removes the table files from the page cache."""
    for table in folder.glob("node-*/state/*.sst"):
        with suppress(FileNotFoundError), table.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def link_or_copy(source: str, target: str) -> None:
    """Links table files, which never change, and leaves out sockets."""
    if source.endswith((".sst", ".blob")):
        os.link(source, target)
    elif os.path.isfile(source):
        shutil.copy2(source, target)


def at_nodes(hub: DevHub, *ids: int) -> DevHub:
    """Returns the hub with its requests, metrics and load limited to these nodes."""
    limited = copy.copy(hub)
    limited.manifest = hub.manifest | {"nodes": [node for node in hub.manifest["nodes"] if node["id"] in ids]}
    file = hub.system.folder / f"nodes-{'-'.join(map(str, ids))}/dev.json"
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps(limited.manifest))
    limited.target = ["--hub", str(file)]
    return limited
