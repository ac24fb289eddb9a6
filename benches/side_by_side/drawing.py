"""The elements that all SVG charts share."""

from html import escape

WIDTH = 800
PANEL_WIDTH = 330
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


def document(title: str, description: str, height: int, names: list[str], panels: list[str], caption: str) -> str:
    """Returns a chart with a legend of the series' names above its panels."""
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
        ' role="img" aria-labelledby="title" aria-describedby="description">',
        f'<title id="title">{title}</title>',
        f'<desc id="description">{escape(description)}</desc>',
        STYLE,
        '<rect width="100%" height="100%" rx="6"/>',
    ]
    left = 16
    for index, name in enumerate(names):
        parts.append(series(index, [(left, 22), (left + 36, 22)], [(left + 18, 22)]))
        parts.append(label(left + 42, 26, name, "start"))
        left += 62 + 7 * len(name)
    return "\n".join([*parts, *panels, label(WIDTH // 2, height - 14, caption, "middle"), "</svg>", ""])


def series(index: int, line: list[tuple[int, int]], markers: list[tuple[int, int]]) -> str:
    points = " ".join(f"{x},{y}" for x, y in line)
    shapes = "".join(f"M{x} {y}{MARKERS[index]}" for x, y in markers)
    return f'<g class="series{index}"><polyline points="{points}"/><path fill="currentColor" d="{shapes}"/></g>'


def label(x: int, y: int, text: str, anchor: str) -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{escape(text)}</text>'
