"""The summary at the end of a run."""

import re

from job import FAILED_TEST, LOGS, Job
from scratch import PASSED_COUNT

SLOWEST_SHOWN = 20
TIMED_TEST = re.compile(r"^test (\S+).* \.\.\. \w+ <([\d.]+)s>", re.MULTILINE)
# A step reports in this way what it had to leave out.
LEFT_OUT = re.compile(r"^NOT RUN  .*", re.MULTILINE)
# scripts/rustc.sh writes this file.
COMPILE_TIMES = LOGS / "compile-times.txt"


def print_compile_times() -> None:
    if not COMPILE_TIMES.exists():
        return
    lines = (line.strip().split(" ", 1) for line in COMPILE_TIMES.read_text().splitlines())
    times = sorted(((int(seconds), crate) for seconds, crate in lines), reverse=True)
    print(f"\n== slowest of {len(times)} compilations, which took {sum(time for time, _ in times)} s together")
    for time, crate in times[:SLOWEST_SHOWN]:
        print(f"{time:6} s  {crate}")


def summarize(jobs: list[Job], excluded: dict[str, str], wall: float) -> None:
    print_compile_times()
    times = [(float(time), job.name, test) for job in jobs for test, time in TIMED_TEST.findall(job.output)]
    print("\n== slowest tests")
    for time, program, test in sorted(times, reverse=True)[:SLOWEST_SHOWN]:
        print(f"{time:6.0f} s  {program}: {test}")

    print(f"\n== {wall / 60:.1f} min, {sum(job.cpu for job in jobs) / 60:.1f} min CPU; the logs are in {LOGS}")
    for name, reason in excluded.items():
        print(f"NOT RUN  {name}: {reason}")
    for job in jobs:
        for line in LEFT_OUT.findall(job.output):
            print(line)
    failures = [
        f"{job.name}: {test}"
        for job in jobs
        if not job.passed
        for test in FAILED_TEST.findall(job.output) or [f"see {job.log.name}"]
    ]
    for failure in failures:
        print(f"FAILED   {failure}")
    passed = sum(int(count) for job in jobs for count in PASSED_COUNT.findall(job.output))
    print(f"{passed} passed, {len(failures)} failed")
