#!/usr/bin/env python3
"""Measures a month's report by site, for each format of the payload, and what it costs other devices."""

import json
import struct
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import median
from threading import Event

from dev_hub import KEYS, DevHub, new_hub, parse_arguments, print_head, print_row
from history import call, publish, read_until

DEVICES, SITES = 100, 10
MONTH_SECONDS = 30 * 86_400
BATCH = 100
PROTO = """syntax = "proto3";
message Batch { repeated Reading readings = 1; }
message Reading { fixed64 ts = 1; double kwh = 2; }
"""

type Batch = list[tuple[int, float]]

ENCODERS: dict[str, Callable[[Batch], bytes]] = {
    "json": lambda batch: json.dumps({"readings": [{"ts": ts, "kwh": kwh} for ts, kwh in batch]}).encode(),
    "cbor": lambda batch: (
        b"\xa1\x68readings\x98"
        + bytes([len(batch)])
        + b"".join(struct.pack(">5sI5sd", b"\xa2\x62ts\x1a", ts, b"\x63kwh\xfb", kwh) for ts, kwh in batch)
    ),
    "protobuf": lambda batch: b"".join(struct.pack("<3sQsd", b"\x0a\x12\x09", ts, b"\x11", kwh) for ts, kwh in batch),
}


def path_of(measurement: str, aggregate: str) -> str:
    start = int(time.time() - MONTH_SECONDS - 86_400) * 1000
    query = f"measurement={measurement}&aggregate={aggregate},count&from={start}"
    return f"/readings?{query}&by=site&step=1month&timeZone=Europe/Berlin"


def add_sites(hub: DevHub, names: list[str]) -> None:
    for number, name in enumerate(names):
        hub.call("PATCH", f"/twins/{name}", {"tags": {"site": f"site-{number % SITES}"}})


def upload(hub: DevHub, form: str, count: int, name: str) -> None:
    """Creates a meter, and sends its readings of the last month in batches."""
    hub.call("PUT", f"/devices/{name}", {"deviceId": name, "authentication": {"type": "sas", "symmetricKey": KEYS}})
    start = int(time.time()) - MONTH_SECONDS
    readings = [(start + n * MONTH_SECONDS // count, round(37_000 + n * 0.37, 2)) for n in range(count)]
    with closing(hub.connect()) as connection:
        for first in range(0, count, BATCH):
            body = ENCODERS[form](readings[first : first + BATCH])
            call(connection, f"/devices/{name}/messages/events", hub.owner_token, body)


def store_batches(hub: DevHub, form: str, readings: int) -> str:
    """Returns the path of the report."""
    names = [f"meter-{number}" for number in range(DEVICES)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(partial(upload, hub, form, readings // DEVICES), names))
    add_sites(hub, names)
    proto = hub.system.folder / "batch.proto"
    proto.write_text(PROTO)
    if options := {"cbor": ["--cbor"], "protobuf": ["--protobuf", str(proto), "--message", "Batch"]}.get(form):
        hub.roost("decoder", "set", "meters", "--device-prefix", "meter-", *options)
    hub.call("PUT", "/measurements/kwh", {"sources": [{"path": "readings[*].kwh", "time": "ts"}]})
    return path_of("kwh", "increase")


def store_messages(hub: DevHub, readings: int) -> str:
    """Stores one message with twelve fields for each reading. Returns the path of the report."""
    hub.roost("hub", "set", "retention.age=60d")
    hub.roost("cluster", "status", "--wait")
    hub.system.stop()
    shape = [f"--devices={DEVICES}", f"--readings={readings}", f"--seconds={MONTH_SECONDS}"]
    command = [str(hub.binaries / "roost-load"), "backfill", f"--data={hub.system.folder}", *shape]
    subprocess.run(command, check=True, stdout=sys.stderr)
    hub.system.resume()
    hub.roost("cluster", "status", "--wait")
    add_sites(hub, [f"sensor-{number:07}" for number in range(DEVICES)])
    hub.call("PUT", "/measurements/temperature", {"sources": [{"path": "temperature"}]})
    return path_of("temperature", "avg")


def seconds_of(hub: DevHub, path: str, readings: int) -> float:
    with closing(hub.connect()) as connection:
        began = time.monotonic()
        rows = json.loads(call(connection, path, hub.owner_token))["rows"]
        elapsed = time.monotonic() - began
    if sum(row["count"] for row in rows) != readings:
        raise SystemExit("the report does not count every reading once")
    return elapsed


def puback_beside(hub: DevHub, path: str, seconds: int) -> float:
    """Returns the p99 in milliseconds, beside one report after another."""
    stop = Event()
    with ThreadPoolExecutor(1) as pool:
        reader = pool.submit(read_until, hub, f"{path}&where=is_defined(tags.site)", stop)
        try:
            p99: float = publish(hub, seconds, "--rate", "1000")["p99_us"] / 1000
        finally:
            stop.set()
    reader.result()
    return p99


def measure(binaries: Path, form: str, readings: int, seconds: int) -> None:
    with new_hub(binaries) as hub:
        path = store_messages(hub, readings) if form == "messages" else store_batches(hub, form, readings)
        times = [seconds_of(hub, path, readings) for _ in range(3)]
        name = "a JSON message each" if form == "messages" else f"{form}, in batches of {BATCH}"
        print_row(name, f"{readings:,}", f"{median(times):.2f}", f"{puback_beside(hub, path, seconds):.1f}")


def main() -> None:
    binaries, parts, quick = parse_arguments(__doc__, [*ENCODERS, "messages"])
    readings = 10_000 if quick else 1_000_000
    print_head("a month by site", "readings", "seconds", "others' PUBACK, p99 ms")
    for form in parts:
        for factor in [1, 10] if form == "json" else [1]:
            measure(binaries, form, factor * readings, 2 if quick else 5)


if __name__ == "__main__":
    main()
