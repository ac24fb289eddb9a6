"""The tables of the comparisons with other systems."""

from measure import Throughput
from rounds import median_cells, median_ratio
from systems import System

# Names of the sections, as in sections.py.
TELEMETRY = "measured"
KAFKA_HIVEMQ = "kafka-hivemq"
MEMORY = "memory"
LATENCY = "latency"
CONVERSATION = "conversation"
QUERY = "query"
STREAM = "stream"

Case = tuple[int, int]


def row(*cells: str) -> str:
    return "| " + " | ".join(cells) + " |"


def baselines(systems: list[System]) -> list[int | None]:
    """Returns the indexes of NATS and of mosquitto over TLS."""
    nats = (i for i, s in enumerate(systems) if s.name.startswith("NATS"))
    mosquitto = (i for i, s in enumerate(systems) if s.name.startswith("mosquitto") and s.transport == "TLS")
    return [next(nats, None), next(mosquitto, None)]


def compared_rows(systems: list[System], runs: list[list[Throughput]], cpu_divisor: int = 1) -> list[list[str]]:
    """Returns each system's cells: name, transport, medians, and ratios to the baselines."""
    others = [None if index is None else runs[index] for index in baselines(systems)]
    return [
        [system.name, system.transport, *median_cells(own, cpu_divisor), *(median_ratio(own, o) for o in others)]
        for system, own in zip(systems, runs, strict=True)
    ]


def throughput_table(
    systems: list[System], cases: list[Case], results: list[list[dict[Case, Throughput]]]
) -> list[str]:
    """`results` is indexed by system, round and case."""
    lines = [
        row(
            "connections × window",
            "system",
            "transport",
            "acked msg/s",
            "p50 ms",
            "p99 ms",
            "CPU s per million",
            "× NATS",
            "× mosquitto TLS",
        ),
        row("---", "---", "---", "---:", "---:", "---:", "---:", "---:", "---:"),
    ]
    for case in cases:
        runs = [[turn[case] for turn in turns] for turns in results]
        lines += [row(f"{case[0]} × {case[1]}", *cells) for cells in compared_rows(systems, runs)]
    return lines


def visits_table(systems: list[System], runs: list[list[Throughput]], devices: int) -> list[str]:
    head = [f"{devices:,} devices that connect for every message", "transport", "connections/s"]
    head += ["p50 ms", "p99 ms", "CPU ms each", "× NATS", "× mosquitto TLS"]
    lines = [row(*head), row(*["---"] * 2, *["---:"] * 6)]
    return lines + [row(*cells) for cells in compared_rows(systems, runs, cpu_divisor=1000)]


def memory_table(systems: list[System], idle: dict[int, float], connections: int) -> list[str]:
    lines = [
        row("system", "transport", f"KiB per idle connection ({connections:,} of them)"),
        row("---", "---", "---:"),
    ]
    for index, per_connection in idle.items():
        system = systems[index]
        lines.append(row(system.name, system.transport, f"{per_connection / 1024:.1f}"))
    return lines


def promise_table(systems: list[System]) -> list[str]:
    promises = {system.name: system.promise for system in systems}
    lines = [row("system", "when PUBACK arrives, the message is"), row("---", "---")]
    return lines + [row(name, promise) for name, promise in promises.items()]
