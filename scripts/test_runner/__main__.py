"""Runs all checks and tests, cheapest first. A failure is printed at once and does not stop the other steps."""

import argparse
import fcntl
import os
import shutil
import signal
import sys
import time

import programs
import scratch
from job import LOCK, LOGS, ROOT, TEST_DATA, Job, run_all
from report import summarize

CARGO = "scripts/dev-cargo.sh"
CORES = len(os.sched_getaffinity(0))
# A cluster under load occupies two cores. More at once save no time, because their load runs for as long as they do.
CLUSTERS_AT_ONCE = max(1, min(CORES // 2, 4))


class Run:
    def __init__(self, scope: str, skipped: list[str]) -> None:
        self.scope = scope
        self.excluded = dict.fromkeys(skipped, "--skip")
        self.finished: list[Job] = []
        self.environment = {"ROOST_BINARY": str(ROOT / "roost")}

    def phase(self, title: str, *queues: list[Job], at_once: int = 1) -> None:
        selected = [[job for job in queue if job.name not in self.excluded] for queue in queues]
        self.finished += run_all(title, selected, at_once)

    def check_sources(self) -> None:
        formatting = Job("format", ["cargo", "fmt", "--all", "--", "--check"])
        # The house rules do not link RocksDB, so they need not wait for its build.
        house = Job("house", [CARGO, "test", "--test", "house"], environment={"ROOST_WITHOUT_ROCKSDB": "1"})
        own_tests = [sys.executable, "-B", "-m", "unittest", "discover", "tests"]
        runner = Job("runner", own_tests, ROOT / "scripts/test_runner")
        self.phase("format and house rules", [formatting, runner], [house])

    def check_scripts(self) -> None:
        sdks = {
            "ROOST_PYTHON": Job("Python SDKs", ["scripts/python-env.sh"]),
            "ROOST_NODE_PATH": Job("npm SDKs", ["scripts/node-env.sh"]),
        }
        lints = [Job("scripts", ["scripts/lint-scripts.sh"]), Job("dashboard", ["scripts/dashboard.sh", "--check"])]
        # One at a time, because they install into the same folders.
        self.phase("Python and JavaScript", [*sdks.values(), *lints])
        self.environment |= {name: job.output.splitlines()[-1] for name, job in sdks.items() if job.passed}

    def build_and_test(self) -> None:
        clippy = Job("clippy", ["scripts/clippy.sh"])
        options = ["--dev", "--tests", "--keep-going", "--message-format=json-render-diagnostics"]
        build = Job("build", ["scripts/build.sh", *options])
        docs = [] if self.scope == "quick" else [Job("rustdoc", ["scripts/doc.sh"])]
        self.phase("clippy and build", [Job("RocksDB", ["scripts/build-rocksdb.sh"]), clippy, *docs, build])

        if self.scope == "all":
            self.excluded |= programs.unavailable()
        jobs = [job for job in programs.from_build(build, self.environment, [*self.excluded]) if job.name != "house"]
        if build.passed and not jobs:
            sys.exit(f"error: {build.log} names no test programs")
        if self.scope == "quick":
            jobs = [job for job in jobs if job.name.startswith("unit ")]
        else:
            if self.scope == "unprivileged" or not build.passed:
                reason = "starts a hub" if build.passed else "the build failed"
                self.excluded |= {job.name: reason for job in jobs if not programs.is_self_contained(job)}
            jobs += [Job("doc", [CARGO, "test", "--doc", "--no-fail-fast"]), Job("fuzz", ["scripts/fuzz.sh"])]
        with_hub = [job for job in jobs if not programs.is_self_contained(job) and job.name not in self.excluded]
        others = [job for job in jobs if programs.is_self_contained(job)]
        self.phase("tests", with_hub, others, at_once=CLUSTERS_AT_ONCE if with_hub else CORES)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/test_runner", description=__doc__)
    parser.add_argument("scope", nargs="?", choices=["all", "unprivileged", "quick"], default="all")
    parser.add_argument("--skip", nargs="*", default=[], metavar="NAME", help="a step, or a part of test names")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    LOCK.parent.mkdir(parents=True, exist_ok=True)
    lock = os.open(LOCK, os.O_CREAT | os.O_WRONLY, 0o666)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        print("waiting for another test run that uses this cache", flush=True)
        fcntl.flock(lock, fcntl.LOCK_EX)
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    if arguments.scope == "all":
        scratch.remove_leftovers(TEST_DATA)
    print(f"each step writes its output to {LOGS}")

    started = time.monotonic()
    run = Run(arguments.scope, arguments.skip)
    run.check_sources()
    if arguments.scope == "all":
        run.check_scripts()
    run.build_and_test()
    summarize(run.finished, run.excluded, time.monotonic() - started)
    if not all(job.passed for job in run.finished):
        sys.exit(1)
    if arguments.scope == "all":
        # The shared clusters were still stopping when their program ended.
        for record in LOGS.glob("*.scratch"):
            scratch.remove_recorded(record)


try:
    main()
except KeyboardInterrupt:
    sys.exit("interrupted")
