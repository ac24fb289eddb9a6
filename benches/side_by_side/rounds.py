"""Alternating rounds of measurements, and their medians."""

import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from statistics import median

from measure import Throughput
from systems import System


def note(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def logged(what: str, run: Throughput) -> Throughput:
    errors = f"; {run.errors} errors: {run.first_error}" if run.errors else ""
    note(f"  {what}: {run.acked_per_second:,.0f}/s, p50 {run.p50_ms:.2f} ms, p99 {run.p99_ms:.2f} ms{errors}")
    return run


@contextmanager
def running(system: System, what: str) -> Iterator[None]:
    """Runs the system with empty data."""
    note(f"{system.name}, {system.transport} ({what})")
    try:
        system.start()
        yield
    finally:
        system.stop()


def alternate[T](systems: Sequence[System], rounds: int, measure: Callable[[System], T]) -> list[list[T]]:
    """Returns each system's results by round. Every other round runs the systems in reverse order.

    A turn is repeated once if a peer's script or the load generator fails.
    """

    def turn(system: System, number: int) -> T:
        with running(system, f"round {number + 1} of {rounds}"):
            return measure(system)

    results: list[list[T]] = [[] for _ in systems]
    order = list(enumerate(systems))
    for number in range(rounds):
        for index, system in order:
            try:
                results[index].append(turn(system, number))
            except subprocess.CalledProcessError as error:
                note(f"  repeating this turn: {error}")
                results[index].append(turn(system, number))
        order.reverse()
    return results


def rounded(value: float) -> str:
    """Formats a value with two significant digits."""
    text = f"{value:.1e}"
    decimals = max(0, 1 - int(text.split("e")[1]))
    return f"{float(text):,.{decimals}f}"


def median_cells(runs: Sequence[Throughput], cpu_divisor: int = 1) -> list[str]:
    """Returns the medians of rate, p50, p99 and CPU time. Errors are summed over the rounds."""
    errors = sum(run.errors for run in runs)
    return [
        rounded(median(run.acked_per_second for run in runs)) + (f" ({errors} errors)" if errors else ""),
        rounded(median(run.p50_ms for run in runs)),
        rounded(median(run.p99_ms for run in runs)),
        rounded(median(run.cpu_seconds_per_million for run in runs) / cpu_divisor),
    ]


def median_ratio(runs: Sequence[Throughput], baseline: Sequence[Throughput] | None) -> str:
    """Returns the median of the rounds' ratios of rates, or a dash without a baseline."""
    if not baseline or not all(run.acked_per_second for run in baseline):
        return "–"
    pairs = zip(runs, baseline, strict=True)
    return rounded(median(run.acked_per_second / other.acked_per_second for run, other in pairs))
