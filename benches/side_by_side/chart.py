"""An SVG chart of latency against offered load: one panel for each percentile, with logarithmic axes."""

import math
from dataclasses import dataclass

from drawing import PANEL_WIDTH, document, label, series
from rounds import rounded

TITLE = "PUBACK latency against offered load"
HEIGHT = 350
TOP = 76
BOTTOM = 290


@dataclass
class Curve:
    """A system's latencies in milliseconds, by offered rate in ascending order."""

    name: str
    p50: dict[int, float]
    p99: dict[int, float]


def svg(curves: list[Curve], rates: list[int]) -> str:
    values = [value for curve in curves for value in (*curve.p50.values(), *curve.p99.values())] or [1.0]
    exponents = range(math.floor(math.log10(min(values))), math.floor(math.log10(max(values))) + 2)
    ticks = [10.0**exponent for exponent in exponents]
    parts = panel(56, "p50", [curve.p50 for curve in curves], rates, ticks)
    parts += panel(452, "p99", [curve.p99 for curve in curves], rates, ticks)
    caption = "Offered messages per second. A line ends at the last rate that the system sustained."
    return document(TITLE, " ".join(map(describe, curves)), HEIGHT, [curve.name for curve in curves], parts, caption)


def describe(curve: Curve) -> str:
    if not curve.p50:
        return f"{curve.name} sustains none of the rates."
    rate = max(curve.p50)
    latency = f"p50 {rounded(curve.p50[rate])} ms and p99 {rounded(curve.p99[rate])} ms"
    return f"{curve.name} sustains {rate:,} messages per second with {latency}."


def panel(left: int, name: str, lines: list[dict[int, float]], rates: list[int], ticks: list[float]) -> list[str]:
    def x(rate: int) -> int:
        return round(left + 20 + (PANEL_WIDTH - 40) * log_fraction(rate, rates[0], rates[-1]))

    def y(latency: float) -> int:
        return round(BOTTOM - (BOTTOM - TOP) * log_fraction(latency, ticks[0], ticks[-1]))

    parts = [f'<text class="heading" x="{left}" y="{TOP - 14}">PUBACK {name}, ms (logarithmic)</text>']
    for tick in ticks:
        parts.append(f'<path class="grid" d="M{left} {y(tick)}h{PANEL_WIDTH}"/>')
        parts.append(label(left - 6, y(tick) + 4, f"{tick:,g}", "end"))
    parts += [label(x(rate), BOTTOM + 20, f"{rate:,}", "middle") for rate in rates]
    for index, line in enumerate(lines):
        points = [(x(rate), y(latency)) for rate, latency in line.items()]
        parts.append(series(index, points, points))
    return parts


def log_fraction(value: float, low: float, high: float) -> float:
    return math.log(value / low) / math.log(high / low) if high > low else 0.5
