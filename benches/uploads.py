#!/usr/bin/env python3
"""Measures file upload: its speed beside three plain copies on one disk, and its memory."""

import argparse
import base64
import json
import os
import shutil
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPSConnection
from pathlib import Path
from statistics import median

from side_by_side.processes import resident_bytes
from side_by_side.systems import Roost

DEVICE = "bench-uploads"
BLOCK = os.urandom(4 << 20)
BLOCKS_AT_ONCE = 4
MEMORY_POLL_SECONDS = 0.05


class Bench:
    def __init__(self, binaries: Path, hub: Roost, blocks: int) -> None:
        self.binaries, self.hub, self.blocks = binaries, hub, blocks
        found = json.loads(hub.file.read_text())
        self.host: str = found["nodes"][0]["address"]
        self.tls = ssl.create_default_context(cafile=found["ca"])
        self.roost("device", "create", DEVICE)
        self.token = self.roost("sas").strip()

    def roost(self, *words: str) -> str:
        environment = os.environ | {"ROOST_DATA": str(self.hub.folder)}
        return subprocess.check_output([self.binaries / "roost", *words], env=environment, text=True)

    def connect(self) -> HTTPSConnection:
        return HTTPSConnection(self.host, context=self.tls)

    def post(self, path: str, document: dict[str, object]) -> bytes:
        return send(self.connect(), "POST", path, json.dumps(document).encode(), {"Authorization": self.token})

    def upload(self, write: Callable[[str], None]) -> None:
        """Uploads as a device does. Each upload replaces the one before."""
        info = json.loads(self.post(f"/devices/{DEVICE}/files", {"blobName": "large.bin"}))
        write("/{containerName}/{blobName}{sasToken}".format(**info))
        self.post(f"/devices/{DEVICE}/files/notifications/{info['correlationId']}", {"isSuccess": True})

    def write_whole(self, url: str) -> None:
        length = {"Content-Length": str(self.blocks * len(BLOCK))}
        send(self.connect(), "PUT", url, (BLOCK for _ in range(self.blocks)), length)

    def write_blocks(self, url: str) -> None:
        ids = [base64.b64encode(b"%06d" % number).decode() for number in range(self.blocks)]

        def write_share(first: int) -> None:
            connection = self.connect()
            for block_id in ids[first::BLOCKS_AT_ONCE]:
                send(connection, "PUT", f"{url}&comp=block&blockid={block_id}", BLOCK, {})

        in_parallel(write_share, BLOCKS_AT_ONCE)
        entries = "".join(f"<Latest>{block_id}</Latest>" for block_id in ids)
        send(self.connect(), "PUT", f"{url}&comp=blocklist", f"<BlockList>{entries}</BlockList>".encode(), {})

    def copy(self, number: int) -> None:
        with (self.hub.folder / f"copy-{number}").open("wb", buffering=0) as file:
            for _ in range(self.blocks):
                file.write(BLOCK)
            os.fsync(file.fileno())

    def speed(self, work: Callable[[], None]) -> float:
        """In megabytes of one file a second."""
        for copy in self.hub.folder.glob("copy-*"):
            copy.unlink()
        os.sync()
        begin = time.monotonic()
        work()
        return self.blocks * len(BLOCK) / (time.monotonic() - begin) / 1e6

    def memory_growth_mb(self, work: Callable[[], None]) -> float:
        """By how much the nodes' resident memory rises at most, all together."""
        pids = self.hub.pids()
        before = peak = resident_bytes(pids)
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(work)
            while not running.done():
                peak = max(peak, resident_bytes(pids))
                time.sleep(MEMORY_POLL_SECONDS)
            running.result()
        return (peak - before) / 1e6

    def measure(self, rounds: int) -> None:
        ways: dict[str, Callable[[], None]] = {
            "one PUT": lambda: self.upload(self.write_whole),
            f"blocks of 4 MiB, {BLOCKS_AT_ONCE} at once": lambda: self.upload(self.write_blocks),
        }
        print(f"| {self.blocks * len(BLOCK) / 1e6:,.0f} MB as | MB/s | three plain copies | ratio ", end="")
        print("| memory of 3 nodes |\n| --- |" + " ---: |" * 4)
        for name, upload in ways.items():
            growth = self.memory_growth_mb(upload)
            runs = [(self.speed(upload), self.speed(lambda: in_parallel(self.copy, 3))) for _ in range(rounds)]
            speed, plain = (median(column) for column in zip(*runs, strict=True))
            print(f"| {name} | {speed:,.0f} | {plain:,.0f} | {speed / plain:.2f} | +{growth:,.0f} MB |", flush=True)


def send(
    connection: HTTPSConnection, method: str, path: str, body: bytes | Iterator[bytes], headers: dict[str, str]
) -> bytes:
    connection.request(method, path, body, headers)
    answer = connection.getresponse()
    text = answer.read()
    if answer.status >= 300:
        raise SystemExit(f"{method} {path.split('?')[0]}: {answer.status} {text.decode()}")
    return text


def in_parallel(work: Callable[[int], None], count: int) -> None:
    with ThreadPoolExecutor(count) as pool:
        list(pool.map(work, range(count)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with roost and roost-load")
    parser.add_argument("--megabytes", type=int, default=1000, help="the size of the file")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    hub = Roost(arguments.binaries / "roost")
    hub.start()
    try:
        blocks = -(-arguments.megabytes * 10**6 // len(BLOCK))
        Bench(arguments.binaries, hub, blocks).measure(arguments.rounds)
    finally:
        hub.stop()
        shutil.rmtree(hub.folder)


if __name__ == "__main__":
    main()
