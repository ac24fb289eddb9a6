#!/usr/bin/env python3
"""Measures what idle hubs cost three nodes: CPU time and memory of the busiest and the largest node."""

import argparse
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).with_name("side_by_side")))
import table  # noqa: E402
from processes import cpu_seconds, resident_bytes  # noqa: E402
from systems import Roost  # noqa: E402

SETTLE_SECONDS = 10
MEASURED_SECONDS = 20


def print_row(hubs: int, cluster: Roost) -> None:
    time.sleep(SETTLE_SECONDS)
    before = {pid: cpu_seconds([pid]) for pid in cluster.pids()}
    time.sleep(MEASURED_SECONDS)
    share = max(cpu_seconds([pid]) - was for pid, was in before.items()) / MEASURED_SECONDS
    memory = max(resident_bytes([pid]) for pid in before)
    print(table.row(str(hubs), f"{share:.1%}", str(memory >> 20)), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--hubs", type=int, default=50)
    arguments = parser.parse_args()
    cluster = Roost(arguments.binary.resolve())
    os.environ["ROOST_DATA"] = str(cluster.folder)

    def roost(*words: str) -> float:
        """Gives the seconds that the command took."""
        begin = time.monotonic()
        done = subprocess.run([cluster.binary, *words], capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(done.stdout + done.stderr)
        return time.monotonic() - begin

    cluster.start()
    try:
        print(table.row("hubs", "of a core", "MiB"), table.row(*["---:"] * 3), sep="\n")
        print_row(1, cluster)
        roost("cluster", "key")
        slowest = max(roost("hub", "create", f"hub{number}.example") for number in range(1, arguments.hubs))
        roost("cluster", "status", "--wait", "1m")
        print_row(arguments.hubs, cluster)
        print(f"\nThe slowest `roost hub create` took {slowest:.1f} s.")
    finally:
        cluster.stop()
        shutil.rmtree(cluster.folder)


if __name__ == "__main__":
    main()
