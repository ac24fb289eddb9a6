"""Runs a command with its own log, and measures it."""

import contextlib
import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import scratch

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("ROOST_CACHE", Path.home() / ".cache/roost"))
LOGS = CACHE / "test-logs"
# The folders of the tests' nodes.
TEST_DATA = Path(os.environ.get("CARGO_TARGET_DIR", CACHE / "target")) / "tmp"
# Tests use fixed folders and addresses, so only one run at a time may use a cache.
LOCK = CACHE / "test.lock"
# Seconds between two looks at the log of a running job.
LOG_INTERVAL = 0.5
TEST_COUNT = re.compile(r"^running (\d+) tests?$", re.MULTILINE)
ENDED_TEST = re.compile(r"^test .* \.\.\. (?:ok|FAILED|ignored)", re.MULTILINE)
FAILED_TEST = re.compile(r"^test (\S+).* \.\.\. FAILED", re.MULTILINE)
STARTED_CRATE = re.compile(r"^ +(?:Compiling|Checking|Documenting) (\S+)", re.MULTILINE)


@dataclass
class Job:
    name: str
    command: list[str]
    folder: Path = ROOT
    environment: dict[str, str] = field(default_factory=dict)
    # Seconds after which the job counts as hung.
    timeout: float = threading.TIMEOUT_MAX
    # Its share of the capacity of its queue.
    weight: float = 1
    process: subprocess.Popen[bytes] | None = None
    wall: float = 0
    cpu: float = 0

    @property
    def log(self) -> Path:
        return LOGS / (re.sub(r"\W+", "-", self.name) + ".log")

    @property
    def output(self) -> str:
        return self.log.read_text(errors="replace") if self.process else ""

    @property
    def passed(self) -> bool:
        return self.process is not None and self.process.returncode == 0

    def run(self) -> None:
        started = time.monotonic()
        record = self.log.with_suffix(".scratch")
        ended = threading.Event()
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                self.command,
                cwd=self.folder,
                env=os.environ | self.environment | {scratch.RECORD_VARIABLE: str(record)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )
            timer = threading.Timer(self.timeout, self.stop)
            timer.start()
            remover = threading.Thread(target=scratch.remove_as_tests_pass, args=(record, follow(self.log, ended)))
            remover.start()
            _, status, usage = os.wait4(self.process.pid, 0)
            timer.cancel()
            ended.set()
            self.process.returncode = os.waitstatus_to_exitcode(status)
            self.wall = time.monotonic() - started
            self.cpu = usage.ru_utime + usage.ru_stime
            if self.wall >= self.timeout:
                log.write(f"\nstopped: still running after {self.timeout:.0f} s\n")
        remover.join()
        if self.passed:
            scratch.remove_recorded(record)
        print(self.row() if self.passed else f"{self.row()}\n{self.failure()}", flush=True)

    def stop(self) -> None:
        if self.process and self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGTERM)

    def row(self) -> str:
        return f"{'ok' if self.passed else 'FAILED':6} {self.wall:5.0f} s {self.cpu:5.0f} s CPU  {self.name}"

    def progress(self) -> str:
        """Returns the name of a running job, and how far its output says that it is."""
        output = self.output
        if total := sum(map(int, TEST_COUNT.findall(output))):
            failures = "".join(f", FAILED {test}" for test in FAILED_TEST.findall(output))
            return f"{self.name} ({len(ENDED_TEST.findall(output))} of {total} tests{failures})"
        if crates := STARTED_CRATE.findall(output):
            compiled = output.count('"fresh":false')
            targets = f", {compiled} targets compiled" if compiled else ""
            return f"{self.name} (crate {len(crates)}: {crates[-1]}{targets})"
        return self.name

    def failure(self) -> str:
        """Returns the output without passed tests and cargo's progress."""
        noise = re.compile(r'test .* \.\.\. ok|\{"reason":|\s+(Compiling|Checking) ')
        return "\n".join(line for line in self.output.splitlines() if not noise.match(line))


def follow(log: Path, ended: threading.Event) -> Iterator[str]:
    """Yields the lines of a growing file until its writer has ended."""
    with log.open(errors="replace") as file:
        rest, is_last = "", False
        while not is_last:
            is_last = ended.wait(LOG_INTERVAL)
            *lines, rest = (rest + file.read()).split("\n")
            yield from lines
