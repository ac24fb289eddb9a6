"""PUBACK latency against offered load, in an open loop."""

import math
from pathlib import Path
from statistics import median

import table
from chart import Curve
from measure import Throughput, paced
from rounds import alternate, logged, rounded
from systems import System

RATES = [1_000, 2_000, 4_000, 8_000, 16_000, 32_000]
CONNECTIONS = 50
WINDOW = 64
# A system keeps up if it acknowledges this share of the offered rate without errors.
MIN_SHARE = 0.9


def measure(load: Path, systems: list[System], rates: list[int], rounds: int, seconds: float, size: int) -> list[Curve]:
    def sweep(system: System) -> dict[int, Throughput]:
        sustained = {}
        for rate in rates:
            run = logged(f"{rate:,} offered", paced(load, system, CONNECTIONS, WINDOW, rate, seconds, size))
            if run.errors or run.acked_per_second < MIN_SHARE * rate:
                break
            sustained[rate] = run
        return sustained

    results = zip(systems, alternate(systems, rounds, sweep), strict=True)
    return [median_curve(f"{system.name}, {system.transport}", rates, sweeps) for system, sweeps in results]


def median_curve(name: str, rates: list[int], sweeps: list[dict[int, Throughput]]) -> Curve:
    """Returns the medians up to the last rate that most rounds sustained."""
    curve = Curve(name, p50={}, p99={})
    for rate in rates:
        runs = [sweep.get(rate) for sweep in sweeps]
        # Leaving out the rounds that fell behind would favour the system.
        p50 = median(run.p50_ms if run else math.inf for run in runs)
        if math.isinf(p50):
            break
        curve.p50[rate] = p50
        curve.p99[rate] = median(run.p99_ms if run else math.inf for run in runs)
    return curve


def lines(curves: list[Curve], rates: list[int]) -> list[str]:
    head = ["p50 / p99 ms at offered msg/s", *(f"{rate:,}" for rate in rates)]
    text = [table.row(*head), table.row("---", *["---:"] * len(rates))]
    for curve in curves:
        cells = {rate: f"{rounded(p50)} / {rounded(curve.p99[rate])}" for rate, p50 in curve.p50.items()}
        text.append(table.row(curve.name, *(cells.get(rate, "–") for rate in rates)))
    return text
