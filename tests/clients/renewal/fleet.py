"""Devices renew over MQTT and EST through killed leaders, a change of CA, a planned failover and a restore.

They never use their enrollment keys again, so a device whose certificate expires is locked out, and fails the test.
"""

import argparse
import contextlib
import http.client
import ipaddress
import itertools
import shutil
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from certificate_client import Device, Refused, csr, new_key, refused
from dev_cluster import DevCluster, sign, until
from standby.sites import HUB, two_sites

# CONNACK 3, and the codes of an unavailable hub.
TRANSIENT = (3, 503, 503001)


class Fleet:
    def __init__(self, site, size, seconds):
        # A run has at most 18 periods, which keeps each device within its 20 certificates an hour.
        self.lifetime = max(60, seconds // 10)
        self.period = self.lifetime * 0.58
        site.as_owner("ca", "create", "first", "--lifetime", f"{self.lifetime}s")
        self.site, self.size, self.stop = site, size, threading.Event()
        # The site that devices try after a failure, as if the hub's name resolved to both.
        self.fallback = None
        # On a busy machine, more threads would starve this process, which also links the sites.
        self.turns = threading.Semaphore(16)
        self.scope = site.rest("GET", "/admin/provisioning")["idScope"]
        self.etag = None
        self.enroll("first")
        self.devices, self.renewed_at, self.waits, self.retries, self.tasks = {}, {}, [], [], []

    def enroll(self, ca):
        fields = {"certificateAuthorityName": ca, "etag": self.etag}
        group = self.site.rest("PUT", "/enrollmentGroups/line?api-version=2026-11-01", fields)
        self.etag = group["etag"]
        self.key = group["attestation"]["symmetricKey"]["primaryKey"]

    def member(self, name, site):
        return Device(site.nodes[0], site.ca, HUB, self.scope, name, sign(self.key, name))

    def run_device(self, number):
        self.stop.wait(self.period * number / self.size)
        device, protocol = self.member(f"device-{number}", self.site), Device.register
        while not self.stop.is_set():
            began, key = time.monotonic(), new_key()
            for attempt in itertools.count(number):
                site = self.fallback if self.fallback and (attempt - number) % 2 else self.site
                device = replace(device, address=site.nodes[attempt % len(site.nodes)], trust=site.ca)
                try:
                    with self.turns:
                        device = device.obtain(protocol, key)
                    break
                except (Refused, OSError, http.client.HTTPException) as error:
                    self.retries.append(getattr(error, "code", "no connection"))
                    is_transient = not isinstance(error, Refused) or error.code in TRANSIENT
                    waited = time.monotonic() - began
                    assert is_transient and waited < self.lifetime, f"{device.name} is locked out after {waited:.0f} s"
                    if self.stop.wait(1):
                        return
            self.devices[number], self.renewed_at[number] = device, began
            self.waits.append(time.monotonic() - began)
            protocol = Device.renew if number % 2 else Device.est
            issued_at = device.certificate.not_valid_after_utc.timestamp() - self.lifetime
            self.stop.wait(issued_at + self.period - time.time())

    def await_renewals(self, not_before=0):
        """Waits until every device has obtained another certificate, and until the given time."""
        began = time.monotonic()

        def is_done():
            for task in self.tasks:
                if task.done():
                    task.result()
            return time.monotonic() > not_before and all(self.renewed_at.get(n, 0) > began for n in range(self.size))

        until("a renewal of every device", is_done, 12 * self.lifetime)


def kill_leaders(fleet, _pair):
    # Every partition loses its leader, because each node is killed in turn.
    for node in range(3):
        fleet.site.kill(node)
        goal = len(fleet.waits) + fleet.size // 4
        until("renewals without the node", lambda goal=goal: len(fleet.waits) > goal, 2 * fleet.lifetime)
        fleet.site.start(node)
        fleet.site.await_ready(node)


def change_ca(fleet, _pair):
    fleet.site.as_owner("ca", "create", "second", "--lifetime", f"{fleet.lifetime}s", "--renews", "first")
    fleet.enroll("second")
    fleet.await_renewals()
    assert all("CN=second" in device.certificate.issuer.rfc4514_string() for device in fleet.devices.values())
    fleet.site.as_owner("ca", "delete", "first", "--yes")


def fail_over(fleet, pair):
    revoked = fleet.member("revoked", pair.primary).obtain(Device.est)
    pair.primary.as_owner("device", "revoke-certificates", "revoked")
    pair.catch_up()
    refused(503, fleet.member("early", pair.standby).est, csr("early"))
    fleet.fallback = pair.standby
    pair.fail_over()
    fleet.site, fleet.fallback = pair.primary, None
    refused(5, replace(revoked, address=fleet.site.nodes[0], trust=fleet.site.ca).connect)


def restore(fleet, pair):
    """When the devices move to the restored hub, all their certificates are newer than its backup."""
    backup = pair.primary.folder / "hub.backup"
    pair.primary.as_owner("backup", backup)
    fleet.await_renewals()
    pair.spare.run("cluster", "key")
    pair.spare.run("hub", "alias", "remove", HUB)
    pair.spare.run("restore", backup, "--cluster")
    fleet.site = pair.spare


def lose_quorum(fleet, pair):
    """Uses the site that the fleet has left."""
    site = pair.primary
    member = fleet.member("waiting", site)
    device = member.obtain(Device.est)
    with device.connect() as connection, ThreadPoolExecutor(4) as pool:
        site.kill(1)
        site.kill(2)
        cases = [(503001, member.register), (503001, connection.renew), (503, device.est), (503, member.est)]
        for error in pool.map(lambda case: refused(*case, csr("waiting")), cases):
            assert error.retry_after, error


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--address", required=True, help="the first of 21 loopback addresses")
    parser.add_argument("--seconds", type=int, default=600, help="the minimum length; each step awaits all devices")
    parser.add_argument("--devices", type=int, default=200)
    given = parser.parse_args()
    folder = Path(tempfile.mkdtemp())
    print(f"logs are in {folder}, which is kept after a failure", flush=True)
    spare = ["--nodes", "1", "--hub", "third.local", "--first-address", str(ipaddress.ip_address(given.address) + 20)]
    with two_sites(given.binary, folder, given.address) as pair, contextlib.ExitStack() as stack:
        pair.spare = stack.enter_context(contextlib.closing(DevCluster(given.binary, folder / "spare", *spare)))
        fleet = Fleet(pair.home, given.devices, given.seconds)
        pair.away.create_standby(pair.home)
        pool = stack.enter_context(ThreadPoolExecutor(fleet.size))
        stack.callback(fleet.stop.set)
        began = time.monotonic()
        fleet.tasks = [pool.submit(fleet.run_device, number) for number in range(fleet.size)]
        for step in [kill_leaders, change_ca, fail_over, restore, lose_quorum]:
            fleet.await_renewals()
            print(f"{time.monotonic() - began:.0f} s, {len(fleet.waits)} certificates: {step.__name__}", flush=True)
            step(fleet, pair)
        fleet.await_renewals(began + given.seconds)
        print(f"{fleet.size} devices got {len(fleet.waits)} certificates in {time.monotonic() - began:.0f} s")
        print(f"longest wait: {max(fleet.waits):.1f} s; retries: {dict(Counter(fleet.retries))}", flush=True)
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
