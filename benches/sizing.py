#!/usr/bin/env python3
"""Derives the tables of docs/operations/sizing.md from the files in results/, by the method that the page states."""

import math
import re
from dataclasses import dataclass

import results

PAGE = results.ROOT / "docs/operations/sizing.md"
FLEETS = [1_000, 10_000, 100_000, 1_000_000]
SECONDS_PER_MESSAGE = 10
SECONDS_PER_CONNECT = 3600
# The rate of the load `steady`.
STEADY_RATE = 1_000
# The part of each resource that may be in use while one node is down.
UTILIZATION = 0.5
CORES = [2, 4, 8, 12, 16, 24, 32, 48, 64]
GIBIBYTES = [2, 4, 8, 16, 24, 32, 48, 64, 96, 128]
PARTITIONS = [4, 8, 16, 32, 64, 128]
NODES = 3
CLUSTERS = [3, 6, 9]
CORES_PER_NODE = 8
WINDOWS = [1, 16]
DAY_SECONDS = 86_400
# How long a returning node was down.
ABSENCE_SECONDS = 4 * 3600


@dataclass
class Inputs:
    steady_us: float
    connect_us: float
    # By window and number of nodes.
    message_us: dict[tuple[int, int], float]
    # Messages per second, by window.
    partition_limit: dict[int, float]
    node_mib: float
    connection_kib: float
    stored_bytes: float


def figure(part: str, columns: list[str], where: dict[str, str]) -> float:
    """Returns the number in the last row with these cells, from the first of the columns that has one."""
    rows = [row for row in results.rows(part) if where.items() <= row.items()]
    for column in columns:
        for row in reversed(rows):
            cell = next((text for name, text in row.items() if name.startswith(column)), "")
            if number := re.match(r"[\d,.]+", cell):
                return float(number[0].replace(",", ""))
    raise SystemExit(f"the results of {part} lack {columns[0]!r} for {where}, so {PAGE.name} is left as it is")


def sustained_node_mib() -> float:
    """Returns a node's peak memory in the newest run, which is the table's last column."""
    label, *_, newest = results.rows("sustained")[0]
    return figure("sustained", [newest], {label: "most memory of a node"})


def read_inputs() -> Inputs:
    return Inputs(
        steady_us=figure("cost", ["CPU µs"], {"load": "`steady`"}),
        connect_us=figure("cost", ["CPU µs"], {"load": "`connects`"}),
        message_us={
            (window, nodes): figure("scaling", ["CPU µs"], {"window": str(window), "nodes": str(nodes)})
            for window in WINDOWS
            for nodes in CLUSTERS
        },
        partition_limit={
            window: figure("scaling", ["limit", "msg/s"], {"one partition, window": str(window)}) for window in WINDOWS
        },
        node_mib=sustained_node_mib(),
        connection_kib=figure("memory", ["KiB"], {"system": "Roost, 3 nodes"}),
        stored_bytes=figure("scaling", ["stored bytes"], {}),
    )


def table(head: list[str], rows: list[list[str]], text_columns: int = 0) -> str:
    rule = ["---"] * text_columns + ["---:"] * (len(head) - text_columns)
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [head, rule, *rows])


def rounded(value: float) -> str:
    return f"{float(f'{value:.2g}'):,.10g}"


def at_least(need: float, sizes: list[int]) -> int:
    return next(size for size in sizes if size >= need)


def machine_row(inputs: Inputs, devices: int) -> list[str]:
    rate = devices / SECONDS_PER_MESSAGE
    microseconds = min(rate, STEADY_RATE) * inputs.steady_us + max(rate - STEADY_RATE, 0) * inputs.message_us[1, NODES]
    microseconds += devices / SECONDS_PER_CONNECT * inputs.connect_us
    cores = at_least(microseconds / 1e6 / (NODES - 1) / UTILIZATION, CORES)
    mebibytes = inputs.node_mib + devices / (NODES - 1) * inputs.connection_kib / 1024
    memory = at_least(mebibytes / 1024 / UTILIZATION, GIBIBYTES)
    partitions = at_least(rate / inputs.partition_limit[1] / UTILIZATION, PARTITIONS)
    daily = rounded(rate * inputs.stored_bytes * DAY_SECONDS / 1e9)
    return [f"{devices:,}", f"{rate:,.0f}", str(NODES), str(cores), f"{memory} GiB", f"{daily} GB", str(partitions)]


def input_rows(inputs: Inputs) -> list[list[str]]:
    def row(name: str, part: str, value: float, unit: str) -> list[str]:
        return [f"[{name}]({results.link(part, PAGE)})", f"{rounded(value)} {unit}"]

    return [
        row("CPU time of a message at 1,000 a second", "cost", inputs.steady_us, "µs"),
        row("CPU time of a message at full load", "scaling", inputs.message_us[1, NODES], "µs"),
        row("CPU time of a connect", "cost", inputs.connect_us, "µs"),
        row("memory of a busy node", "sustained", inputs.node_mib, "MiB"),
        row("memory of a connection", "memory", inputs.connection_kib, "KiB"),
        row("size of a stored event", "scaling", inputs.stored_bytes, "bytes"),
        row("estimated limit of a partition", "scaling", inputs.partition_limit[1], "messages a second"),
    ]


def capacity_rows(inputs: Inputs) -> list[list[str]]:
    rows = []
    for nodes in CLUSTERS:
        microseconds = (nodes - 1) * CORES_PER_NODE * UTILIZATION * 1e6
        rates = (rounded(microseconds / inputs.message_us[window, nodes]) for window in WINDOWS)
        rows.append([f"{nodes} nodes with {CORES_PER_NODE} cores each", *rates])
    return [*rows, ["one partition", *(rounded(inputs.partition_limit[window] * UTILIZATION) for window in WINDOWS)]]


def per_reading(name: str, count: str = "readings") -> float | None:
    """Returns a figure of the largest hub for which it was measured, divided by that run's `count`, if any."""
    rows = {next(iter(row.values())): list(row.values())[1:] for row in results.rows("month")}
    for column, cell in reversed(list(enumerate(rows.get(name, [])))):
        if cell[:1].isdigit():
            return float(cell.replace(",", "")) / (float(rows[count][column].replace(",", "")) if count else 1)
    return None


def gigabytes(size: float) -> str:
    return f"{rounded(size / 1e9)} GB"


def with_arrivals(cost: float, rate: float) -> float:
    """Returns the seconds in which a copy gains one reading on the devices, if it needs `cost` seconds for each."""
    return cost / (1 - cost * rate) if cost * rate < 1 else math.inf


def duration(seconds: float) -> str:
    if math.isinf(seconds):
        return "never finishes"
    unit, length = ("h", 3600) if seconds >= 5400 else ("min", 60) if seconds >= 90 else ("s", 1)
    return f"{rounded(seconds / length)} {unit}"


def volume_rows() -> list[list[str]]:
    """Returns the rows whose inputs have been measured."""
    disk, month = per_reading("bytes on disk for a reading", ""), 30 * DAY_SECONDS
    returning = per_reading("returning node, s", "readings that a node missed")
    rows = [
        ("disk of a node, for a day", disk, DAY_SECONDS, gigabytes),
        ("for a week", disk, 7 * DAY_SECONDS, gigabytes),
        ("for 30 days", disk, month, gigabytes),
        ("a backup of 30 days", per_reading("bytes in a backup for a reading", ""), month, gigabytes),
        ("taking it", per_reading("backup, s"), month, duration),
        ("`cluster verify`, with 30 days", per_reading("cluster verify, s"), month, duration),
    ]
    # These end only when they have also copied what arrives meanwhile.
    copies = [
        ("replacing a node, with 30 days", per_reading("new node, s"), month),
        ("creating a standby, with 30 days", per_reading("standby create, s"), month),
        ("a node catches up after four hours", returning, ABSENCE_SECONDS),
    ]
    rates = [devices / SECONDS_PER_MESSAGE for devices in FLEETS]
    return [
        [name, *(show(cost * seconds * rate) for rate in rates)]
        for name, cost, seconds, show in rows
        if cost is not None
    ] + [
        [name, *(duration(with_arrivals(cost, rate) * seconds * rate) for rate in rates)]
        for name, cost, seconds in copies
        if cost is not None
    ]


def main() -> None:
    inputs = read_inputs()
    head = ["devices", "messages a second", "nodes", "cores each", "memory each", "raw events a day", "partitions"]
    results.write(PAGE, "machines", table(head, [machine_row(inputs, devices) for devices in FLEETS]))
    results.write(PAGE, "inputs", table(["input", "value"], input_rows(inputs), text_columns=1))
    head = ["messages a second", *(f"{window} in flight for each device" for window in WINDOWS)]
    results.write(PAGE, "capacity", table(head, capacity_rows(inputs), text_columns=1))
    if rows := volume_rows():
        results.write(PAGE, "volume", table(["devices", *(f"{devices:,}" for devices in FLEETS)], rows, text_columns=1))


if __name__ == "__main__":
    main()
