"""Writes results between the markers of a Markdown page, and reads their tables back."""

import os
import platform
import subprocess
import sys
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
README = ROOT / "benches/README.md"
# The exit status of a script whose results are complete, but miss a goal or include errors.
MISSED_GOAL = 3


def machine() -> str:
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    model = next((line.split(":", 1)[1].strip() for line in lines if line.startswith("model name")), "unknown")
    return f"{os.cpu_count()} cores ({model}), Linux {platform.release()}"


def machine_note(page: Path) -> str:
    """Names this machine, unless the page's introduction does."""
    introduction = page.read_text(encoding="utf-8").partition("<!--")[0]
    return "" if machine() in introduction else f"Measured on {machine()}."


@cache
def build_of(binary: Path) -> str:
    """Returns the version and the build profile of a `roost`, and prints them once. Releases before 0.7 report none."""
    version = subprocess.check_output([binary, "--version"], text=True).split()[-1]
    profile = subprocess.run([binary, "--build-profile"], capture_output=True, text=True).stdout.strip()
    build = f"Roost {version}, {profile or 'unknown'} build"
    print(f"measuring {binary}: {build}", file=sys.stderr, flush=True)
    return build


def require_publishable(build: str) -> None:
    """Exits unless `build`, a result of `build_of`, is known to be as fast as what users run."""
    if not build.endswith(("packaged build", "optimized build")):
        advice = "use `make build`, or only print them, as `run.sh --dry-run` does"
        raise SystemExit(f"figures of {build} are not published: {advice}")


def split(page: Path, part: str) -> tuple[str, str, str]:
    """Returns the text up to and with a part's first marker, that between its markers, and the rest."""
    head, begin, rest = page.read_text(encoding="utf-8").partition(f"<!-- {part}: begin -->")
    body, end, tail = rest.partition(f"<!-- {part}: end -->")
    if not end:
        raise SystemExit(f"{page} lacks the markers of {part}")
    return head + begin, body, end + tail


def write(page: Path, part: str, text: str) -> None:
    head, _, tail = split(page, part)
    page.write_text(f"{head}\n\n{text.strip()}\n\n{tail}", encoding="utf-8")


def rows(page: Path, part: str) -> list[dict[str, str]]:
    """Returns the rows of all tables of a part, each by the names of its columns."""
    found = []
    for block in split(page, part)[1].split("\n\n"):
        lines = [[cell.strip() for cell in line[1:-1].split("|")] for line in block.splitlines() if line[:1] == "|"]
        found += [dict(zip(lines[0], cells, strict=True)) for cells in lines[2:]]
    return found
