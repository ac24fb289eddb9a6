#!/usr/bin/env python3
"""Measures a twin job and a configuration for a fleet: their time and memory."""

import argparse
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from side_by_side.processes import resident_bytes
from side_by_side.systems import Roost

CONDITION = "tags.fleet = 'bench'"
POLL_SECONDS = 0.1


class Bench:
    def __init__(self, binaries: Path, hub: Roost, devices: int) -> None:
        self.binaries, self.hub, self.devices, self.round = binaries, hub, devices, 0
        self.roost("hub", "set", f"limits.max_identities={devices + 1000}")
        lines = (json.dumps({"id": f"job-{number}", "tags": {"fleet": "bench"}}) for number in range(devices))
        self.roost("import", "-", text="\n".join(lines))

    def roost(self, *words: str, text: str = "") -> str:
        environment = os.environ | {"ROOST_DATA": str(self.hub.folder)}
        command = [str(self.binaries / "roost"), *words]
        return subprocess.check_output(command, env=environment, text=True, input=text, stderr=subprocess.DEVNULL)

    def job(self) -> None:
        self.round += 1
        desired = json.dumps({"job": self.round})
        self.roost("job", "create", f"bench-{self.round}", "--where", CONDITION, "--desired", desired, "--wait")

    def configuration(self) -> None:
        self.round += 1
        name, content = f"bench-{self.round}", json.dumps({"configuration": self.round})
        self.roost("configuration", "create", name, "--where", CONDITION, "--content", content)
        while self.applied(name) < self.devices:
            time.sleep(POLL_SECONDS)

    def applied(self, name: str) -> int:
        return int(json.loads(self.roost("configuration", "show", name))["systemMetrics"]["results"]["appliedCount"])

    def seconds_and_growth_mb(self, work: Callable[[], None]) -> tuple[float, float]:
        pids = self.hub.pids()
        before = peak = resident_bytes(pids)
        begin = time.monotonic()
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(work)
            while not running.done():
                peak = max(peak, resident_bytes(pids))
                time.sleep(POLL_SECONDS)
            running.result()
        return time.monotonic() - begin, (peak - before) / 1e6

    def measure(self) -> None:
        print(f"| for {self.devices:,} devices | time | memory of 3 nodes |")
        print("| --- |" + " ---: |" * 2)
        for name, work in {"a twin job": self.job, "a configuration": self.configuration}.items():
            seconds, growth = self.seconds_and_growth_mb(work)
            print(f"| {name} | {seconds:.1f} s | +{growth:,.0f} MB |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with roost and roost-load")
    parser.add_argument("--devices", type=int, default=100_000)
    arguments = parser.parse_args()
    hub = Roost(arguments.binaries / "roost")
    hub.start()
    try:
        Bench(arguments.binaries, hub, arguments.devices).measure()
    finally:
        hub.stop()
        shutil.rmtree(hub.folder)


if __name__ == "__main__":
    main()
