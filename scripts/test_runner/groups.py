"""The tests that `make test` leaves to `make test-all`. A test that is in no group always runs.

As a program, this prints the groups that CI adds: those whose files have changed, and one more in rotation.
"""

import os
import subprocess
from dataclasses import dataclass
from fnmatch import fnmatchcase

from job import ROOT

# If CI does not name the commit before a push, the push is assumed to span at most this many seconds.
PUSH_SPAN = 6 * 3600


@dataclass(frozen=True)
class Group:
    summary: str
    # Patterns for whole steps, and for single tests as `STEP/TEST`, separated by spaces.
    members: str
    # The beginnings of the paths whose changes make CI run the group, separated by spaces. `*` matches any text.
    paths: str


GROUPS = {
    "browser": Group("the dashboard in Chromium", "it/dashboard::*", "api/http/ui/"),
    "rustdoc": Group("the Rust docs and their examples", "clippy rustdoc doc", "scripts/doc scripts/clippy.sh"),
    "fuzz": Group("the fuzzers of the AMQP and Kafka decoders", "fuzz", "api/amqp/ api/kafka/ scripts/fuzz.sh"),
}


def contains(names: list[str], member: str) -> bool:
    """Returns whether one of the named groups has a step, or a test written as `STEP/TEST`."""
    return any(fnmatchcase(member, pattern) for name in names for pattern in GROUPS[name].members.split())


def select(changed: list[str], turn: int) -> list[str]:
    """Returns the groups that the changed files affect, and the one of the others whose turn it is."""
    affected = [
        name
        for name, group in GROUPS.items()
        if any(fnmatchcase(file, f"{path}*") for file in changed for path in group.paths.split())
    ]
    others = [name for name in GROUPS if name not in affected]
    return [*affected, others[turn % len(others)]] if others else affected


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=True).stdout.strip()


def for_ci(base: str) -> list[str]:
    """Returns the groups to run for the commits after `base`, or all groups if the history does not reach it."""
    try:
        pushed_after = int(git("log", "-1", "--format=%ct")) - PUSH_SPAN
        base = base or git("rev-list", "-1", f"--before={pushed_after}", "HEAD")
        changed = git("diff", "--name-only", "--no-renames", base, "HEAD").splitlines()
        return select(changed, int(git("rev-list", "--count", "HEAD")))
    except subprocess.CalledProcessError:
        return list(GROUPS)


if __name__ == "__main__":
    print(*for_ci(os.environ.get("CI_BASE", "")))
