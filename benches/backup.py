#!/usr/bin/env python3
"""Backs up a hub of three nodes beside a steady load, against cp of as many bytes, and restores it. Prints tables."""

import argparse
import ctypes
import hashlib
import json
import os
import shutil
import struct
import subprocess
import sys
import time
import zlib
from collections import Counter
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).with_name("side_by_side")))
sys.path.insert(0, str(Path(__file__).parents[1] / "chaos/archive"))
from follower import MAX_PAYLOAD, decompress, plain_rows  # noqa: E402
from processes import cpu_seconds, resident_bytes  # noqa: E402
from systems import Roost  # noqa: E402

EVENT_BYTES = 64_000
LOAD_SECONDS = 5
ROUNDS = 3
# Kind, partition and length of a backup's frame, and the kind that holds events.
FRAME_HEAD = struct.Struct("<BHI")
EVENTS_FRAME = 4
# Share of a core that three nodes use at most once their compactions are over.
AT_REST = 0.1


class Bench:
    def __init__(self, binaries: Path):
        self.hub = Roost(binaries / "roost")
        self.generator = binaries / "roost-load"
        self.file = self.hub.folder / "hub.backup"
        self.event_lengths = Counter()
        os.environ["ROOST_DATA"] = str(self.hub.folder)

    def roost(self, *words, **options) -> bytes:
        return subprocess.check_output([self.hub.binary, *words], **options)

    def publish(self, *words: str) -> dict:
        command = [self.generator, "publish", *self.hub.target, "--json", *words]
        return json.loads(subprocess.check_output(command))

    def fill(self, devices: int, size: float) -> None:
        self.roost("hub", "set", f"limits.max_identities={devices + 1000}")
        lines = (f'{{"id":"d{n}","tags":{{"site":{n // 20}}}}}\n' for n in range(devices))
        self.roost("import", "-", input="".join(lines).encode())
        self.until_at_rest()
        while size > 0:
            sent = self.publish("-c", "64", "--size", str(EVENT_BYTES), "--seconds", "10")
            size -= sent["acked_in_all"] * EVENT_BYTES
            self.until_at_rest()

    def until_at_rest(self) -> None:
        os.sync()
        while True:
            before = cpu_seconds(self.hub.pids())
            time.sleep(1)
            if cpu_seconds(self.hub.pids()) - before < AT_REST:
                return

    def p99(self) -> float:
        """Milliseconds until PUBACK, at 500 messages a second."""
        return self.publish("-w", "1000", "--rate", "500", "--seconds", str(LOAD_SECONDS))["p99_us"] / 1000

    def start_backup(self, *words) -> subprocess.Popen:
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        return subprocess.Popen([self.hub.binary, "backup", *words], **quiet)

    def p99_beside(self, words: list[str] | None) -> float:
        """Beside a backup with these arguments, or beside nothing."""
        self.until_at_rest()
        if words is None:
            return self.p99()
        backup = self.start_backup(*words)
        p99 = self.p99()
        if backup.poll() is not None:
            print("the backup has ended before the load; give it more --gigabytes", file=sys.stderr)
        backup.terminate()
        backup.wait()
        return p99

    def compare_latencies(self) -> None:
        cases = {
            "nothing": None,
            "`roost backup --rate 16MiB`": [self.file, "--rate", "16MiB"],
            "`roost backup --rate 64MiB`": [self.file, "--rate", "64MiB"],
            "`roost backup`": [self.file],
            "`roost backup /dev/null --rate 64MiB`, as to another disk": ["/dev/null", "--rate", "64MiB"],
            "`roost backup /dev/null`": ["/dev/null"],
        }
        rounds = [[self.p99_beside(words) for words in cases.values()] for _ in range(ROUNDS)]
        usual = median(results[0] for results in rounds)
        print("| beside | p99 of PUBACK, ms | least to most | × |\n| --- | ---: | ---: | ---: |")
        for case, p99s in zip(cases, zip(*rounds)):
            print(f"| {case} | {median(p99s):.1f} | {min(p99s):.1f} to {max(p99s):.1f} | {median(p99s) / usual:.1f} |")
        print(flush=True)

    def back_up(self) -> int:
        """Gives the most by which a node's memory has grown."""
        before = {pid: resident_bytes([pid]) for pid in self.hub.pids()}
        backup, growth = self.start_backup(self.file), 0
        while backup.poll() is None:
            growth = max(growth, *(resident_bytes([pid]) - was for pid, was in before.items()))
            time.sleep(0.05)
        if backup.returncode:
            raise SystemExit("the backup has failed")
        return growth

    def copy(self) -> None:
        copy = self.file.with_suffix(".copy")
        subprocess.run(["cp", "--reflink=never", self.file, copy], check=True)
        subprocess.run(["sync", copy], check=True)

    def digest(self) -> str:
        """Of all devices with keys and tags, of what a backup counts, and of the bytes of all events."""
        digest = hashlib.sha256()
        for line in self.roost("export", "-", stderr=subprocess.DEVNULL).splitlines():
            device = json.loads(line)
            digest.update(repr([device[member] for member in ("id", "eTag", "authentication", "tags")]).encode())
        told = self.roost("backup", "/dev/null", stderr=subprocess.STDOUT)
        digest.update(told[told.index(b"partitions") :])
        digest.update(repr(self.event_checksums()).encode())
        return digest.hexdigest()

    def event_checksums(self) -> dict[int, int]:
        """By partition, as far as the events went at the first call: a restore adds the record of a gap behind them."""
        backup = subprocess.Popen([self.hub.binary, "backup", "-"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        backup.stdout.read(len(b"roost-backup\n") + 1)
        checksums, lengths = Counter(), Counter()
        buffer = ctypes.create_string_buffer(MAX_PAYLOAD)
        while head := backup.stdout.read(FRAME_HEAD.size):
            kind, partition, length = FRAME_HEAD.unpack(head)
            payload = backup.stdout.read(length + 4)[:length]
            if kind == EVENTS_FRAME:
                payload = b"".join(plain_rows(decompress(payload, buffer), buffer))
                if self.event_lengths:
                    payload = payload[: self.event_lengths[partition] - lengths[partition]]
                checksums[partition] = zlib.crc32(payload, checksums[partition])
                lengths[partition] += len(payload)
        if backup.wait():
            raise SystemExit("the backup has failed")
        self.event_lengths = self.event_lengths or lengths
        return dict(sorted(checksums.items()))

    def until_restored(self, node: subprocess.Popen) -> None:
        ask = [self.hub.binary, "device", "list", "--top", "1"]
        while subprocess.run(ask, capture_output=True).returncode:
            if node.poll() is not None:
                raise SystemExit("the restored node has ended")
            time.sleep(0.2)

    def timed(self, what: str, work):
        begin = time.monotonic()
        result = work()
        took = time.monotonic() - begin
        print(f"| {what} | {took:.1f} s | {self.file.stat().st_size / took / 1e6:,.0f} |", flush=True)
        return result

    def measure(self) -> None:
        self.compare_latencies()
        self.until_at_rest()
        print("| what | time | MB/s |\n| --- | ---: | ---: |")
        growth = self.timed("`roost backup`", self.back_up)
        self.timed("`cp` of the backup, and `sync`", self.copy)
        self.file.with_suffix(".copy").unlink()
        self.timed("`roost backup verify`", lambda: self.roost("backup", "verify", self.file))
        original = self.digest()
        self.hub.stop()
        for node in (1, 2, 3):
            shutil.rmtree(self.hub.folder / f"node-{node}")
        config = self.hub.folder / "node-1.toml"
        self.timed("`roost restore`", lambda: self.roost("restore", self.file, "--config", config))
        node = subprocess.Popen([self.hub.binary, "node", "--config", config], stdout=subprocess.DEVNULL)
        try:
            self.until_restored(node)
            equal = "equal" if self.digest() == original else "DIFFER FROM"
        finally:
            node.terminate()
            node.wait()
        print(f"\nThe backup has {self.file.stat().st_size / 1e9:.1f} GB. A node's memory grew by at most")
        print(f"{growth >> 20} MiB. Restored devices and events {equal} the original.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with roost and roost-load")
    parser.add_argument("--devices", type=int, default=1_000_000)
    parser.add_argument("--gigabytes", type=float, default=10, help="of events; the disk needs five times as much")
    arguments = parser.parse_args()
    bench = Bench(arguments.binaries)
    bench.hub.start()
    try:
        # They outlive the development cluster's own file, which goes when it stops.
        found = json.loads(bench.hub.file.read_text())
        os.environ.update(ROOST_CONNECTION_STRING=found["connection_strings"]["iothubowner"], ROOST_CA=found["ca"])
        bench.fill(arguments.devices, arguments.gigabytes * 1e9)
        bench.measure()
    finally:
        bench.hub.stop()
        shutil.rmtree(bench.hub.folder)


if __name__ == "__main__":
    main()
