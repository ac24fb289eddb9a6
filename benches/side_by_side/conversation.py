"""What devices and back ends say to each other besides telemetry: twins, messages, methods."""

from dataclasses import dataclass
from pathlib import Path
from statistics import median

import table
from measure import Throughput, commands, requests
from rounds import alternate, logged, median_cells, median_ratio, rounded
from systems import Roost, System, etcd

# Connections and window of each measurement.
CASES = [(50, 1), (200, 1), (50, 16)]
PUTS = "puts"
PATCHES = "reported patches"


@dataclass
class Sample:
    what: str
    system: System
    case: table.Case
    result: Throughput
    durable_p99_ms: float | None


def measure(binaries: Path, rounds: int, seconds: float, size: int) -> list[tuple[Sample, ...]]:
    """Returns the table's rows, each with one sample per round."""
    load = binaries / "roost-load"

    def sample(system: System, what: str, verb: str, case: table.Case) -> Sample:
        durable = None
        if verb == "commands":
            result, durable = commands(load, system, *case, seconds, size)
        else:
            result = requests(load, verb, system, *case, seconds, size)
        return Sample(what, system, case, logged(f"{what}, {case[0]} × {case[1]}", result), durable)

    def writes(system: System) -> list[Sample]:
        what, verb = (PATCHES, "twins") if isinstance(system, Roost) else (PUTS, "etcd")
        return [sample(system, what, verb, case) for case in CASES]

    def calls(system: System) -> list[Sample]:
        verbs = {"messages to devices": "commands", "method round trips": "methods"}
        return [sample(system, what, verb, case) for what, verb in verbs.items() for case in CASES]

    roost = Roost(binaries / "roost")
    results = alternate([etcd(), roost], rounds, writes) + alternate([roost], rounds, calls)
    return [row for turns in results for row in zip(*turns, strict=True)]


def lines(rows: list[tuple[Sample, ...]]) -> list[str]:
    head = ["what", "system", "connections × window", "per second", "p50 ms", "p99 ms"]
    head += ["CPU s per million", "× etcd", ""]
    text = [table.row(*head), table.row(*["---"] * 3, *["---:"] * 5, "---")]
    puts = {row[0].case: [sample.result for sample in row] for row in rows if row[0].what == PUTS}
    for row in rows:
        first = row[0]
        runs = [sample.result for sample in row]
        durable = [sample.durable_p99_ms for sample in row if sample.durable_p99_ms is not None]
        text.append(
            table.row(
                first.what,
                f"{first.system.name}, {first.system.transport}",
                f"{first.case[0]} × {first.case[1]}",
                *median_cells(runs),
                median_ratio(runs, puts[first.case] if first.what in (PUTS, PATCHES) else None),
                f"durable p99 {rounded(median(durable))} ms" if durable else "",
            )
        )
    return text
