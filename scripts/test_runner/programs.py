"""Turns the test programs that cargo has built into jobs."""

import json
import os
import platform
import tomllib
from pathlib import Path

from job import ROOT, Job

PROGRAM_TIMEOUT = 45 * 60
# These start last: they need the most CPU time, and by then the self-contained programs have finished.
START_LAST = ["neighbours", "mixed", "it", "nemesis"]
# Programs other than unit tests that bind no port and need no server.
SELF_CONTAINED = ["sim", "seeded_bugs", "surface", "doc", "fuzz"]
# These create network namespaces or mount file systems.
NEED_ROOT = ["moves", "nemesis"]
# The names that `--skip` takes for steps, and therefore not for parts of test names.
STEPS = ["format", "runner", "scripts", "dashboard", "clippy", "rustdoc", "build", "doc", "fuzz"]
RELEASED = Path(os.environ.get("ROOST_RELEASED", ROOT / "../shared/released")).resolve()


def unavailable() -> dict[str, str]:
    """Returns the programs and tests that cannot run on this machine, each with the reason."""
    reasons = {} if os.geteuid() == 0 else dict.fromkeys(NEED_ROOT, "needs root")
    if not RELEASED.is_dir() or platform.machine() != "x86_64":
        reasons["upgrade"] = "needs x86-64, and ROOST_RELEASED naming the folder of the released binaries"
    return reasons


def is_self_contained(job: Job) -> bool:
    return job.name.startswith("unit ") or job.name in SELF_CONTAINED


def from_build(build: Job, environment: dict[str, str], skipped: list[str]) -> list[Job]:
    """Returns a job for each test program in the JSON output of `cargo build`."""
    # RUSTC_BOOTSTRAP lets a test program of a stable toolchain report the time of each test.
    environment = environment | {"RUSTC_BOOTSTRAP": "1", "ROOST_RELEASED": str(RELEASED)}
    cargo_environment = tomllib.loads((ROOT / ".cargo/config.toml").read_text())["env"]
    environment |= {name: value for name, value in cargo_environment.items() if name not in os.environ}
    jobs = []
    for line in build.output.splitlines():
        artifact = json.loads(line) if line.startswith('{"reason":"compiler-artifact"') else {}
        if not artifact.get("executable") or not artifact["profile"]["test"]:
            continue
        folder = Path(artifact["manifest_path"]).parent
        kind = artifact["target"]["kind"][0]
        name = artifact["target"]["name"] if kind == "test" else f"unit {folder.relative_to(ROOT)} {kind}"
        command = [artifact["executable"], "-Zunstable-options", "--report-time"]
        command.append(f"--test-threads={4 if name == 'it' else 2}")
        if name == "upgrade":
            command += ["--include-ignored", "--skip=older_release"]
        jobs.append(Job(name, command, folder, environment, PROGRAM_TIMEOUT))
    filters = set(skipped) - {job.name for job in jobs} - set(STEPS)
    for job in jobs:
        job.command += [f"--skip={name}" for name in filters]
    rank = {name: index for index, name in enumerate(START_LAST)}
    return sorted(jobs, key=lambda job: (rank.get(job.name, -1), job.name))
