"""The tests that `make test` leaves to `make test-all`. A test that is in no group always runs.

As a program, this prints the groups that CI chooses: those whose files have changed, and one more in rotation.
"""

import os
import subprocess
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from job import ROOT

# If CI does not name the commit before a push, the push is assumed to span at most this many seconds.
PUSH_SPAN = 6 * 3600
# CI runs at most this many changed groups, because a first build and all groups would exceed its 90 minutes.
MAX_CHANGED = 3
# .ci/run always adds this group.
ALWAYS_IN_CI = "upgrade"
# It never chooses this one, because `make setup` installs neither a JDK nor Maven.
NEVER_IN_CI = "keycloak"
# The releases that the tests of chaos/tests/chaos run.
PREVIOUS_RELEASE = "0.7.0"
RELEASE_BELOW_FLOOR = "0.6.0"


@dataclass(frozen=True)
class Group:
    summary: str
    # Patterns for whole steps, and for single tests as `STEP/TEST`, separated by spaces.
    members: str
    # The beginnings of the paths whose changes make CI run the group, separated by spaces. `*` matches any text.
    paths: str
    # The earlier releases that it runs. Such a group is one step.
    releases: tuple[str, ...] = ()


GROUPS = {
    "browser": Group(
        "the dashboard in Chromium, except its main test of single sign-on",
        "it/dashboard::the_* it/dashboard::a_first_* it/dashboard::single_sign_on_*",
        "api/http/ui/ api/http/src/dashboard tests/tests/browser/ tests/tests/it/dashboard",
    ),
    "keycloak": Group(
        "single sign-on with Keycloak; needs a JDK and Maven",
        "keycloak",
        "",
    ),
    "guides": Group(
        "the guides, the examples and the demo",
        "it/examples::* it/dev::the_demo_*",
        "docs/guides/ docs/start/ docs/operations/ examples/ tests/tests/python/*guides.py tests/tests/it/examples",
    ),
    "package": Group(
        "the Debian package and its alerts",
        "it/package::*",
        "node/package/ scripts/package.sh scripts/third_party/ tests/tests/it/package",
    ),
    "sdks": Group(
        "further combinations of SDKs, transports and credentials, and mosquitto's bridges",
        "it/sdk::device::*_with_a_token_* it/sdk::device::*_web_sockets_* it/sdk::amqp::*_steals_* "
        "it/files::sdk::node_* it/jobs::sdk::node_* it/plain::mosquitto_bridges_*",
        "api/mqtt/ api/amqp/ scripts/python-requirements.txt tests/tests/node/ tests/tests/it/*sdk",
    ),
    "endpoints": Group(
        "routes to Alertmanager, and the errors and transports of other endpoints",
        "it/routes::alertmanager::* it/routes::endpoints::* it/routes::kafka::*_its_test_*",
        "api/sinks/ chaos/targets/ tests/tests/python/alertmanager.py tests/tests/it/routes",
    ),
    "load": Group(
        "the load generator, and tests with a thousand clients or large uploads",
        "fleet neighbours soak it/device_actors::* it/*a_thousand_* it/files::clients::*_250_mb_*",
        "benches/src/ benches/tests/",
    ),
    "moves": Group(
        "moves of hubs with floating IPs; the simulated moves always run",
        "moves",
        "chaos/*moves cluster/src/control/moves cluster/src/*address node/core/src/daemon/address_daemon",
    ),
    "upgrade": Group(
        "the rolling upgrade from the previous release, and its rollback",
        "upgrade",
        "",
        (PREVIOUS_RELEASE,),
    ),
    "floor": Group(
        "clusters of a release that cannot run beside this one",
        "floor",
        "storage/model/src/level.rs cluster/src/control/bootstrap cluster/src/net/rpc/handshake chaos/*/floor",
        (RELEASE_BELOW_FLOOR, PREVIOUS_RELEASE),
    ),
    "sites": Group(
        "the upgrade of a primary and its standby, in either order",
        "sites",
        "storage/model/src/level.rs cluster/src/site actors/src/*/site */src/*standby tests/tests/python/standby",
        (PREVIOUS_RELEASE,),
    ),
    "seeded-bugs": Group(
        "whether the simulation finds planted bugs",
        "seeded_bugs",
        "chaos/sim/ storage/engine/src/seeded.rs",
    ),
    "fuzz": Group(
        "the fuzzers of the AMQP and Kafka decoders",
        "fuzz",
        "api/amqp/ api/kafka/ scripts/fuzz.sh",
    ),
    "rustdoc": Group(
        "the Rust docs and their examples, and clippy on the libraries without their tests",
        "clippy rustdoc doc",
        "scripts/doc scripts/clippy.sh",
    ),
}


def contains(names: list[str], member: str) -> bool:
    """Returns whether one of the named groups has a step, or a test written as `STEP/TEST`."""
    return any(fnmatchcase(member, pattern) for name in names for pattern in GROUPS[name].members.split())


def releases(names: list[str]) -> list[str]:
    """Returns the earlier releases that the named groups run."""
    return sorted({version for name in names for version in GROUPS[name].releases})


def optional_in_ci(*, has_binaries: bool) -> list[str]:
    """Returns the groups that CI chooses from. Unless it can unpack releases, it has time to build only one."""
    built = set(GROUPS[ALWAYS_IN_CI].releases)
    names = [name for name in GROUPS if name not in (ALWAYS_IN_CI, NEVER_IN_CI)]
    return [name for name in names if has_binaries or built >= {*GROUPS[name].releases}]


def select(names: list[str], changed: list[str], turn: int) -> list[str]:
    """Returns the named groups that the changed files affect, and the one of the others whose turn it is."""
    affected = [
        name
        for name in names
        if any(fnmatchcase(file, f"{path}*") for file in changed for path in GROUPS[name].paths.split())
    ]
    chosen = take_in_turn(affected, turn, MAX_CHANGED)
    return chosen + take_in_turn([name for name in names if name not in chosen], turn, 1)


def take_in_turn(names: list[str], turn: int, count: int) -> list[str]:
    return [names[(turn + index) % len(names)] for index in range(min(count, len(names)))]


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=True).stdout.strip()


def for_ci(base: str) -> list[str]:
    """Returns the groups for the commits after `base`. If the history does not reach it, all files count as changed."""
    committed = int(git("log", "-1", "--format=%ct"))
    base = base or git("rev-list", "-1", f"--before={committed - PUSH_SPAN}", "HEAD")
    try:
        changed = git("diff", "--name-only", "--no-renames", base, "HEAD")
    except subprocess.CalledProcessError:
        changed = git("ls-files")
    binaries = Path(ROOT, os.environ.get("ROOST_RELEASED", "../shared/released"))
    names = optional_in_ci(has_binaries=any(binaries.glob(f"*/roost-{os.uname().machine}.xz")))
    return select(names, changed.splitlines(), int(git("rev-list", "--count", "HEAD")))


if __name__ == "__main__":
    print(*for_ci(os.environ.get("CI_BASE", "")))
