"""Writes each section's file in results/, reads its tables back, and fills the marked parts of other pages."""

import os
import platform
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
README = ROOT / "benches/README.md"
FOLDER = ROOT / "benches/results"
# The exit status of a script whose results are complete, but miss a goal or include errors.
MISSED_GOAL = 3


def machine() -> str:
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    model = next((line.split(":", 1)[1].strip() for line in lines if line.startswith("model name")), "unknown")
    return f"{os.cpu_count()} cores ({model}), Linux {platform.release()}"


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


def file_of(section: str) -> Path:
    return FOLDER / f"{section}.md"


def link(section: str, page: Path) -> str:
    return os.path.relpath(file_of(section), page.parent)


def method_heading(section: str) -> str:
    """Returns the heading in README.md under which a section's results are linked."""
    for text in re.split(r"^##+ ", README.read_text(encoding="utf-8"), flags=re.MULTILINE)[1:]:
        if f"[`{section}`]({link(section, README)})" in text:
            return text.partition("\n")[0]
    raise SystemExit(f"{README} has no method that links to the results of {section}")


def publish(section: str, build: str, command: str, text: str) -> None:
    """Replaces a section's file."""
    heading = method_heading(section)
    anchor = re.sub(r"[^\w-]", "", heading.lower().replace(" ", "-"))
    facts = f"- Build: {build}\n- Machine: {machine()}\n- Command: `{command}`\n"
    facts += f"- Method: [{heading}](../README.md#{anchor})"
    file_of(section).write_text(f"# Results of `{section}`\n\n{facts}\n\n{text.strip()}\n", encoding="utf-8")


def fact(section: str, name: str) -> str:
    """Returns an item of the list with which a section's file begins."""
    return file_of(section).read_text(encoding="utf-8").partition(f"\n- {name}: ")[2].partition("\n")[0]


def rows(section: str) -> list[dict[str, str]]:
    """Returns the rows of all tables of a section, each by the names of its columns."""
    found = []
    for block in file_of(section).read_text(encoding="utf-8").split("\n\n"):
        lines = [[cell.strip() for cell in line[1:-1].split("|")] for line in block.splitlines() if line[:1] == "|"]
        found += [dict(zip(lines[0], cells, strict=True)) for cells in lines[2:]]
    return found


def write(page: Path, part: str, text: str) -> None:
    """Replaces the text between the markers of a part."""
    head, begin, rest = page.read_text(encoding="utf-8").partition(f"<!-- {part}: begin -->")
    _, end, tail = rest.partition(f"<!-- {part}: end -->")
    if not end:
        raise SystemExit(f"{page} lacks the markers of {part}")
    page.write_text(f"{head}{begin}\n\n{text.strip()}\n\n{end}{tail}", encoding="utf-8")
