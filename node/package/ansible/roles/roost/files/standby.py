"""Waits for a standby, or rehearses a failover.

Runs on the control machine, and reads the pair's part of the plan as JSON from standard input.
"""

import argparse
import http.client
import json
import math
import secrets
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from wait import RETRY_SECONDS, run

PROBE_TIMEOUT_SECONDS = 10
# Shorter than roost_timeout, because clients may be unable to reach the hub until a rehearsal has failed back.
CHECK_TIMEOUT_SECONDS = 60


class Failure(Exception):
    """A command or a check has failed."""


class Site:
    def __init__(self, plan: dict[str, Any], access: dict[str, Any]) -> None:
        self.plan = plan
        self.access = access
        self.name: str = access["name"]

    def attempt(self, credential: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        return run([self.plan["command"], *arguments, *self.access[credential]])

    def roost(self, credential: str, *arguments: str) -> str:
        result = self.attempt(credential, *arguments)
        if result.returncode != 0:
            command = " ".join(arguments[:2])
            raise Failure(f"`roost {command}` has failed at the {self.name} site:\n{result.stdout}{result.stderr}")
        return result.stdout

    def status(self) -> dict[str, Any]:
        """Returns the output of `roost standby status`, whether or not the site is ready."""
        result = self.attempt("as_operator", "standby", "status", self.plan["hub"], "--json")
        if not result.stdout:
            raise Failure(f"the {self.name} site does not answer: {result.stderr}")
        return dict(json.loads(result.stdout))

    def check(self, role: str) -> None:
        """Checks that the site is healthy, has the role, and is ready for a failover."""
        self.roost("as_operator", "cluster", "status")
        self.roost("as_operator", "standby", "status", self.plan["hub"])
        if (found := self.status()["role"]) != role:
            raise Failure(f"the role of the {self.name} site is {found} instead of {role}")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.plan["ca"])
        for node in self.access["probed"]:
            connection = http.client.HTTPSConnection(node, timeout=PROBE_TIMEOUT_SECONDS, context=context)
            try:
                connection.request("GET", f"/primaryz?hub={self.plan['hub']}")
                code = connection.getresponse().status
            except (OSError, http.client.HTTPException) as error:
                raise Failure(f"cannot read /primaryz at {node}: {error}") from error
            finally:
                connection.close()
            if code != (200 if role == "primary" else 503):
                raise Failure(f"{node} is a node of the {role}, but answers /primaryz with {code}")


def wait_until_following(standby: Site, allows_obstacles: bool) -> None:
    """Waits until the replicated time advances. The timeout starts again while the standby is catching up."""
    first_time, least_lag, advanced_at = None, math.inf, time.monotonic()
    while True:
        try:
            status = standby.status()
            first_time = first_time or status["replicatedTime"]
            has_advanced = status["replicatedTime"] not in (None, first_time)
            if has_advanced and (allows_obstacles or not status["obstacles"]):
                return
            if (lag := status["lagMilliseconds"]) is not None and lag // 1000 < least_lag:
                least_lag, advanced_at = lag // 1000, time.monotonic()
            cause = "; ".join(status["obstacles"]) or "it does not follow the primary"
        except Failure as failure:
            cause = str(failure)
        if time.monotonic() - advanced_at >= standby.plan["timeout"]:
            raise Failure(
                f"the standby is not ready: {cause}\n"
                f"If it needs a new copy, run install.yml with -e roost_discard_site={standby.name}"
            )
        time.sleep(RETRY_SECONDS)


class Rehearsal:
    def __init__(self, plan: dict[str, Any], primary: Site, standby: Site) -> None:
        self.plan = plan | plan["rehearsal"]
        self.home, self.away = (standby, primary) if self.plan["only_fails_back"] else (primary, standby)
        self.record = Path(self.plan["record"])
        self.device: str = self.plan["device"]

    def run(self) -> None:
        if not self.plan["only_fails_back"]:
            self.begin()
        self.fail_over(self.away, self.home)
        self.clean_up()

    def begin(self) -> None:
        if self.record.exists():
            self.clean_up()
        self.home.check("primary")
        self.away.check("standby")
        print("both sites are healthy, and ready for a failover")
        self.record.write_text(json.dumps({"epoch": self.plan["epoch"], "device": self.device}))
        self.home.roost("as_owner", "device", "create", self.device, "--disabled")
        try:
            self.fail_over(self.home, self.away)
        except Failure as failure:
            # Clients may be unable to use the other site, so a failed check must not leave the hub there.
            print(failure, file=sys.stderr)
            if self.home.status()["role"] != "primary":
                self.promote(self.home)
            self.clean_up()
            raise Failure(f"the rehearsal has failed; the {self.home.name} site is the primary") from failure

    def fail_over(self, old: Site, new: Site) -> None:
        token = self.write(old)
        self.promote(new)
        twin = json.loads(retry(lambda: new.roost("as_owner", "twin", "show", self.device, "--json")))
        if twin["tags"].get("token") != token:
            raise Failure(f"the {new.name} site lacks the last write of the {old.name}")
        self.write(new)
        if old.attempt("as_owner", "twin", "show", self.device).returncode == 0:
            raise Failure(f"the {old.name} site still serves clients")
        retry(lambda: new.check("primary"))
        retry(lambda: old.check("standby"))
        print(f"the {new.name} site has the last write and accepts new ones; the {old.name} is its standby")

    def write(self, site: Site) -> str:
        token = secrets.token_hex(8)
        tags = json.dumps({"token": token})
        retry(lambda: site.roost("as_owner", "twin", "update", self.device, "--tags", tags))
        return token

    def promote(self, site: Site) -> None:
        wait_until_following(site, allows_obstacles=False)
        began = time.monotonic()
        site.roost("as_operator", "standby", "promote", self.plan["hub"])
        print(f"failed over to the {site.name} site in {time.monotonic() - began:.1f} s")
        self.move_name(site)

    def move_name(self, site: Site) -> None:
        if command := self.plan["after_failover"]:
            result = run(["sh", "-c", f'cd "$1" && {command} {site.name}', "sh", self.plan["folder"]])
            if result.returncode != 0:
                raise Failure(f"roost_after_failover has failed for the {site.name} site: {result.stderr}")

    def clean_up(self) -> None:
        if (result := self.home.attempt("as_owner", "device", "delete", self.device)).returncode != 0:
            print(f"warning: cannot delete the device {self.device}: {result.stderr}")
        self.record.unlink()


def retry(check: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + CHECK_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        try:
            return check()
        except Failure:
            time.sleep(RETRY_SECONDS)
    return check()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("operation", help="the value of roost_operation")
    operation = parser.parse_args().operation
    plan = json.load(sys.stdin)
    primary, standby = (Site(plan, access) for access in plan["sites"])
    try:
        if operation == "rehearse":
            Rehearsal(plan, primary, standby).run()
        else:
            # Some stages of an upgrade allow no failover.
            wait_until_following(standby, allows_obstacles=operation == "upgrade")
            result = standby.attempt("as_operator", "standby", "status", plan["hub"])
            print(f"the {standby.name} site:\n{result.stdout}{result.stderr}")
    except (Failure, OSError) as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main()
