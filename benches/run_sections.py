"""Measures the packaged binary, and writes each section's results into its file in benches/results/.

It then derives the figures of benches/README.md, README.md and docs/operations/sizing.md from those files. A section
that fails keeps its old results, and does not stop the others. Other options go to the commands of the chosen parts or,
without --part, to the comparisons with other systems (`python3 benches/side_by_side --help`).
"""

import argparse
import os
import shlex
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import results
import sizing
import summary
from sections import SECTIONS, Section
from side_by_side.systems import DATA

# A section counts as hanging after so many times its usual duration, and a time for installing its servers.
TIMEOUT_FACTOR = 4
INSTALL_MINUTES = 5
STOP_SECONDS = 30
OK, MISSED = "ok", "measured, but with a missed goal or errors"


def parse_arguments() -> tuple[argparse.Namespace, list[str]]:
    listed = "\n".join(f"  {section.name:<14}{section.minutes:>4g}  {section.summary}" for section in SECTIONS)
    total = sum(section.minutes for section in SECTIONS)
    parser = argparse.ArgumentParser(
        prog="benches/run.sh",
        description=__doc__,
        epilog=f"sections, and their approximate minutes on two cores ({total:.0f} in all):\n{listed}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    parser.add_argument("--binaries", type=Path, metavar="DIR", help="use its roost and roost-load; build nothing")
    parser.add_argument("--part", type=names, action="extend", metavar="NAMES", help="only these sections")
    parser.add_argument("--skip", type=names, action="extend", default=[], metavar="NAMES", help="not these sections")
    parser.add_argument("--dry-run", action="store_true", help="leave the pages and the chart as they are")
    parser.add_argument("--quick", action="store_true", help="a short trial of each section; implies --dry-run")
    parser.add_argument(
        "--output",
        type=Path,
        default=DATA / "results",
        metavar="DIR",
        help="for each section's results and log (default: %(default)s)",
    )
    options, further = parser.parse_known_args()
    options.dry_run |= options.quick
    for program in ("roost", "roost-load") if options.binaries else ():
        if not os.access(options.binaries / program, os.X_OK):
            parser.error(f"--binaries: {options.binaries / program} is not a program; `make build` makes it")
    return options, further


def names(text: str) -> list[str]:
    for name in text.split(","):
        if not any(section.name == name for section in SECTIONS):
            raise argparse.ArgumentTypeError(f"there is no section {name!r}; --help lists them")
    return text.split(",")


def build() -> Path:
    built = subprocess.run([results.ROOT / "scripts/build-dist.sh"], stdout=subprocess.PIPE, text=True)
    if built.returncode:
        raise SystemExit("the build has failed")
    return Path(built.stdout.splitlines()[-1])


def execute(command: str, binaries: Path, output: Path, timeout_minutes: float) -> str:
    """Runs a command with its results in `output` and its log beside it, and returns the outcome.

    The command has a process group of its own, so that none of its servers remains to disturb the next section.
    """
    # These would direct the commands of a benchmark to another hub, or change its nodes' settings.
    environment = {name: value for name, value in os.environ.items() if name[:6] != "ROOST_" or name == "ROOST_CACHE"}
    with output.open("w") as text, output.with_suffix(".log").open("w") as log:
        process = subprocess.Popen(
            ["bash", "-c", command],
            cwd=results.ROOT,
            env=environment | {"BINARIES": str(binaries)},
            stdin=subprocess.DEVNULL,
            stdout=text,
            stderr=log,
            start_new_session=True,
        )
    try:
        status = process.wait(timeout_minutes * 60)
        return {0: OK, results.MISSED_GOAL: MISSED}.get(status, f"failed with status {status}")
    except subprocess.TimeoutExpired:
        return f"stopped after {timeout_minutes:g} minutes"
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                process.wait(STOP_SECONDS)
            os.killpg(process.pid, signal.SIGKILL)


def measure(section: Section, options: argparse.Namespace, further: list[str]) -> str:
    further = further if options.part or section.is_side_by_side else []
    words = [section.command, section.quick if options.quick else "", "" if options.dry_run else section.chart]
    words.append(shlex.join(further))
    if options.dry_run and section.is_side_by_side:
        words.append("--dry-run")
    output = options.output / f"{section.name}.md"
    log = output.with_suffix(".log")
    print(f"{time.strftime('%H:%M')} {section.name}: {section.summary}; the log is {log}", file=sys.stderr, flush=True)
    # The previous section's writes should not compete for the disk.
    os.sync()
    outcome = execute(" ".join(words), options.binaries, output, TIMEOUT_FACTOR * section.minutes + INSTALL_MINUTES)
    text = output.read_text().strip()
    print(f"\n{text}\n", flush=True)
    if outcome != OK:
        print(*log.read_text().splitlines()[-10:], f"{section.name}: {outcome}\n", sep="\n", file=sys.stderr)
    if outcome in (OK, MISSED) and text and not options.dry_run:
        command = shlex.join(["benches/run.sh", "--part", section.name, *further])
        results.publish(section.name, options.build, command, text)
    return outcome


def main() -> None:
    options, further = parse_arguments()
    chosen = [s for s in SECTIONS if (not options.part or s.name in options.part) and s.name not in options.skip]
    for section in chosen:
        results.method_heading(section.name)
    options.binaries = (options.binaries or build()).resolve()
    options.build = results.build_of(options.binaries / "roost")
    if not options.dry_run:
        results.require_publishable(options.build)
    options.output.mkdir(parents=True, exist_ok=True)
    outcomes = []
    for section in chosen:
        began = time.monotonic()
        outcome = measure(section, options, further)
        outcomes.append((section.name, (time.monotonic() - began) / 60, outcome))
    for name, minutes, outcome in outcomes:
        print(f"{name:<14}{minutes:>5.1f} min  {outcome}", file=sys.stderr)
    if not options.dry_run:
        summary.main()
        sizing.main()
    raise SystemExit(any(outcome != OK for _, _, outcome in outcomes))


if __name__ == "__main__":
    main()
