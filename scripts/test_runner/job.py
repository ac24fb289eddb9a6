"""Runs commands side by side, each with its own log, and measures them."""

import contextlib
import os
import re
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("ROOST_CACHE", Path.home() / ".cache/roost"))
LOGS = CACHE / "test-logs"
# The folders of the tests' nodes, which are kept only after a failure.
TEST_DATA = Path(os.environ.get("CARGO_TARGET_DIR", CACHE / "target")) / "tmp"
# Tests use fixed folders and addresses, so only one run at a time may use a cache.
LOCK = CACHE / "test.lock"


@dataclass
class Job:
    name: str
    command: list[str]
    folder: Path = ROOT
    environment: dict[str, str] = field(default_factory=dict)
    # Seconds after which the job counts as hung.
    timeout: float = threading.TIMEOUT_MAX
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
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                self.command,
                cwd=self.folder,
                env=os.environ | self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )
            timer = threading.Timer(self.timeout, self.stop)
            timer.start()
            _, status, usage = os.wait4(self.process.pid, 0)
            timer.cancel()
            self.process.returncode = os.waitstatus_to_exitcode(status)
            self.wall = time.monotonic() - started
            self.cpu = usage.ru_utime + usage.ru_stime
            if self.wall >= self.timeout:
                log.write(f"\nstopped: still running after {self.timeout:.0f} s\n")
        print(self.row() if self.passed else f"{self.row()}\n{self.failure()}", flush=True)

    def stop(self) -> None:
        if self.process and self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGTERM)

    def row(self) -> str:
        return f"{'ok' if self.passed else 'FAILED':6} {self.wall:5.0f} s {self.cpu:5.0f} s CPU  {self.name}"

    def failure(self) -> str:
        """Returns the output without passed tests and cargo's progress."""
        noise = re.compile(r'test .* \.\.\. ok|\{"reason":|\s+(Compiling|Checking) ')
        return "\n".join(line for line in self.output.splitlines() if not noise.match(line))


def run_all(title: str, queues: list[list[Job]], at_once: int) -> list[Job]:
    """Runs the queues side by side, `at_once` jobs of each, and returns the finished jobs. An interrupt stops them."""
    print(f"\n== {title}", flush=True)
    jobs = [job for queue in queues for job in queue]
    pools = [ThreadPoolExecutor(at_once) for _ in queues]
    try:
        futures = [pool.submit(job.run) for pool, queue in zip(pools, queues, strict=True) for job in queue]
        for future in futures:
            future.result()
    finally:
        for pool in pools:
            pool.shutdown(wait=False, cancel_futures=True)
        for job in jobs:
            job.stop()
    return jobs
