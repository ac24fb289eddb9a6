"""An SVG chart of latency against offered load: one panel for each percentile, with logarithmic axes."""

import math
from dataclasses import dataclass
from html import escape

from rounds import rounded

TITLE = "PUBACK latency against offered load"
WIDTH = 800
HEIGHT = 350
PANEL_WIDTH = 330
TOP = 76
BOTTOM = 290
# Circle, square and triangle, so that series differ by more than colour.
MARKERS = ["m-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0", "m-4-4h8v8h-8z", "m0-5l5 9h-10z"]
# The background is opaque because a page's theme can differ from the system's.
STYLE = """<style>
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
rect { fill: #fff }
polyline { fill: none; stroke: currentColor; stroke-width: 2 }
.heading { font-weight: 600 }
.grid { stroke: #d8dee4 }
.series0 { color: #0067b0 }
.series1 { color: #b84a00; stroke-dasharray: 7 4 }
.series2 { color: #57606a; stroke-dasharray: 2 3 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  rect { fill: #0d1117 }
  .grid { stroke: #30363d }
  .series0 { color: #62b5f5 }
  .series1 { color: #f5a050 }
  .series2 { color: #aab4bf }
}
</style>"""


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
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}"'
        ' role="img" aria-labelledby="title" aria-describedby="description">',
        f'<title id="title">{TITLE}</title>',
        f'<desc id="description">{escape(" ".join(map(describe, curves)))}</desc>',
        STYLE,
        '<rect width="100%" height="100%" rx="6"/>',
    ]
    left = 16
    for index, curve in enumerate(curves):
        parts.append(series(index, [(left, 22), (left + 36, 22)], [(left + 18, 22)]))
        parts.append(label(left + 42, 26, curve.name, "start"))
        left += 62 + 7 * len(curve.name)
    parts += panel(56, "p50", [curve.p50 for curve in curves], rates, ticks)
    parts += panel(452, "p99", [curve.p99 for curve in curves], rates, ticks)
    caption = "Offered messages per second. A line ends at the last rate that the system sustained."
    return "\n".join([*parts, label(WIDTH // 2, HEIGHT - 14, caption, "middle"), "</svg>", ""])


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


def series(index: int, line: list[tuple[int, int]], markers: list[tuple[int, int]]) -> str:
    points = " ".join(f"{x},{y}" for x, y in line)
    shapes = "".join(f"M{x} {y}{MARKERS[index]}" for x, y in markers)
    return f'<g class="series{index}"><polyline points="{points}"/><path fill="currentColor" d="{shapes}"/></g>'


def label(x: int, y: int, text: str, anchor: str) -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{escape(text)}</text>'
