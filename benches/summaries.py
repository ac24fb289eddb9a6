#!/usr/bin/env python3
"""Measures reports over a year of summaries, beside InfluxDB with the same readings, and the space that they take."""

import json
import os
import random
import subprocess
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import batched
from pathlib import Path
from statistics import median
from typing import Any

from alarms import until, wait_until_idle
from dev_hub import DevHub, new_hub, parse_arguments, print_head, print_row
from history import call
from reports import SITES, add_sites, puback_beside

DAY = 86_400
INTERVAL = 100
BATCH = 2000
INFLUX = "127.0.0.1:18086"

type Readings = list[tuple[int, float]]


def noisy_power(start: int, days: int) -> Readings:
    """Returns watts with one decimal, at times in milliseconds that are up to half a second late."""
    rng = random.Random(1)
    times = range(start * 1000, (start + days * DAY) * 1000, INTERVAL * 1000)
    return [(time + rng.randrange(500), round(max(0, rng.gauss(1500, 300)), 1)) for time in times]


def influx(path: str, body: bytes, **query: str) -> Any:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{INFLUX}/{path}?{urllib.parse.urlencode(query | {'db': 'iot'})}", body) as response:
        return json.loads(response.read() or "null")


@contextmanager
def influxdb(folder: Path) -> Iterator[None]:
    def is_up() -> bool:
        with suppress(OSError):
            return bool(influx("query", b"", q="CREATE DATABASE iot"))
        return False

    settings = {f"INFLUXDB_{name.upper()}_DIR": str(folder / name) for name in ("meta", "data", "data_wal")}
    settings |= {"INFLUXDB_HTTP_BIND_ADDRESS": INFLUX, "INFLUXDB_BIND_ADDRESS": "127.0.0.1:18088"}
    settings |= {"INFLUXDB_REPORTING_DISABLED": "true", "INFLUXDB_MONITOR_STORE_ENABLED": "false"}
    command = ["influxd", "run", "-config", os.devnull]
    with subprocess.Popen(command, env=os.environ | settings, stderr=subprocess.DEVNULL) as server:
        try:
            until("InfluxDB", is_up, 0.2)
            yield
        finally:
            server.kill()


def fill_influxdb(names: list[str], readings: Readings) -> None:
    for batch in batched(readings, BATCH, strict=False):
        lines = "".join(f"power,@ value={value} {time}\n" for time, value in batch)
        series = (lines.replace("@", f"device={name},site=site-{n % SITES}") for n, name in enumerate(names))
        influx("write", "".join(series).encode(), precision="ms")


def fill_roost(hub: DevHub, names: list[str], readings: Readings) -> None:
    bodies = [json.dumps([{"ts": ts, "w": w} for ts, w in it]) for it in batched(readings, BATCH, strict=False)]

    def upload(name: str) -> None:
        hub.call("PUT", f"/devices/{name}", {"deviceId": name})
        with closing(hub.connect()) as connection:
            for body in bodies:
                call(connection, f"/devices/{name}/messages/events", hub.owner_token, body)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(upload, names))
    add_sites(hub, names)
    hub.call("PUT", "/measurements/power", {"sources": [{"path": "[*].w", "time": "ts"}], "keep": {"for": "730d"}})
    until("the summaries", lambda: hub.call("GET", "/measurements/power/summaries")["lagSeconds"] == 0, 1)


def count_in_roost(hub: DevHub, path: str) -> int:
    with closing(hub.connect()) as connection:
        return sum(row["count"] for row in json.loads(call(connection, path, hub.owner_token))["rows"])


def count_in_influxdb(query: str) -> int:
    series = influx("query", b"", q=query)["results"][0]["series"]
    return sum(row[-1] for it in series for row in it["values"])


def milliseconds_of(count: Callable[[], int], expected: int) -> float:
    times = []
    for _ in range(5):
        began = time.monotonic()
        if count() != expected:
            raise SystemExit("a report does not count every reading once")
        times.append((time.monotonic() - began) * 1000)
    return median(times)


def main() -> None:
    binaries, _, quick = parse_arguments(__doc__, [])
    sensors, days = (10, 10) if quick else (100, 365)
    start = (int(time.time()) // DAY - days) * DAY
    names, readings = [f"meter-{n}" for n in range(sensors)], noisy_power(start, days)
    report = f"/readings?measurement=power&aggregate=avg,min,max,count&from={start}000"
    select = f"SELECT mean(value), min(value), max(value), count(value) FROM power WHERE time >= {start}s"
    # InfluxQL has no calendar months.
    cases = [
        ("one sensor by day", 1, "&device=meter-0&step=1d", "AND device = 'meter-0' GROUP BY time(1d)"),
        (f"{sensors} sensors by site and month", sensors, "&by=site&step=1month", "GROUP BY site, time(30d)"),
    ]
    with new_hub(binaries) as hub, influxdb(hub.system.folder / "influxdb"):
        fill_influxdb(names, readings)
        fill_roost(hub, names, readings)
        # A restart writes the summaries to their files.
        hub.system.stop()
        hub.system.resume()
        hub.roost("cluster", "status", "--wait")
        wait_until_idle(hub, 60)
        print_head(f"{days} days", "Roost, ms", "InfluxDB, ms", "InfluxDB ÷ Roost")
        for name, count, path, clause in cases:
            ours = milliseconds_of(partial(count_in_roost, hub, report + path), count * len(readings))
            theirs = milliseconds_of(partial(count_in_influxdb, f"{select} {clause}"), count * len(readings))
            print_row(name, f"{ours:.0f}", f"{theirs:.0f}", f"{theirs / ours:.1f}")
        size = hub.call("GET", "/measurements/power/summaries")["bytes"] / sensors / days * 365
        print_head("summaries", "Roost")
        print_row("disk for a sensor and year, MB", f"{size / 1e6:.2f}")
        print_row("others' PUBACK beside a report, p99 ms", f"{puback_beside(hub, report + cases[1][2], 5):.1f}")


if __name__ == "__main__":
    main()
