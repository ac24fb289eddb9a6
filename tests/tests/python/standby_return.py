"""Restarts a former primary after a forced failover, with a slow link between the sites.

python standby_return.py ROOST FOLDER FIRST_ADDRESS
"""

import contextlib
import http.client
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from plain.harness import equal, until
from standby.sites import two_sites

# A request with its TLS handshake takes longer than the default of `node.standby_check_timeout`.
ROUND_TRIP = 0.6


def restart(site):
    for node in range(len(site.nodes)):
        site.start(node)


def kill(site):
    for node in range(len(site.nodes)):
        site.kill(node)


def send(site):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return site.request("POST", "/devices/sender/messages/events", "reading")[0]


def main():
    with two_sites(*sys.argv[1:]) as pair:
        home, away = pair.home, pair.away
        home.rest("PUT", "/devices/sender", {"deviceId": "sender"})
        away.create_standby(home)
        pair.catch_up()

        print("a primary starts although its standby does not answer")
        for link in away.links:
            link.round_trip = 3600
        kill(home)
        restart(home)
        until("an acknowledgement", lambda: send(home) == 204)

        print("a former primary acknowledges nothing")
        kill(home)
        pair.fail_over("--force", "--yes")
        for link in home.links + away.links:
            link.round_trip = ROUND_TRIP
        os.environ["ROOST_NODE__STANDBY_CHECK_TIMEOUT"] = "10m"
        with pair.link_cut():
            restart(home)
            for node in range(len(home.nodes)):
                home.await_ready(node)
            equal(until("an answer", lambda: send(home)), 503)
            logs = list(home.folder.glob("restarted-*.log"))
            until("a warning", lambda: any("node.standby_check_timeout" in log.read_text() for log in logs))
        with ThreadPoolExecutor(1) as pool:
            demotion = pool.submit(home.wait_for_status, "the demotion", lambda status: status["role"] == "demoted")
            statuses = set()
            while not demotion.done():
                statuses.add(send(home))
            demotion.result()
        equal(statuses - {None}, {503})
    print("ok")


if __name__ == "__main__":
    main()
