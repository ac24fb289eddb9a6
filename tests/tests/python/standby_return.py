"""Restarts a former primary after a forced failover, with a slow link between the sites.

python standby_return.py ROOST FOLDER FIRST_ADDRESS
"""

import contextlib
import http.client
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from plain.harness import equal, until
from standby.sites import two_sites

ROUND_TRIP = 0.6
COMMAND = "roost standby confirm"


def restart(site):
    for node in range(len(site.nodes)):
        site.start(node)


def kill(site):
    for node in range(len(site.nodes)):
        site.kill(node)


def send(site):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return site.request("POST", "/devices/sender/messages/events", "reading")[0]


def is_primary(site, node):
    with contextlib.suppress(OSError):
        return urllib.request.urlopen(f"http://{site.nodes[node]}:9600/primaryz", timeout=5).status == 200


def start_without_the_standby(home):
    print("a primary that starts without its standby waits for an operator")
    kill(home)
    restart(home)
    equal(until("an answer", lambda: send(home)), 503)
    logs = list(home.folder.glob("restarted-*.log"))
    until("a warning", lambda: any(COMMAND in log.read_text() for log in logs))
    assert any(COMMAND in obstacle for obstacle in home.status()["obstacles"])
    assert COMMAND in home.as_owner("device", "create", "late", fails=True)
    home.as_owner("standby", "confirm", "--yes")
    until("an acknowledgement", lambda: send(home) == 204)

    print("a node that restarts alone asks its peers")
    for node in range(len(home.nodes)):
        home.kill(node)
        home.start(node)
        until("a confirmed node", lambda node=node: is_primary(home, node))
    until("an acknowledgement", lambda: send(home) == 204)


def main():
    with two_sites(*sys.argv[1:]) as pair:
        home, away = pair.home, pair.away
        home.rest("PUT", "/devices/sender", {"deviceId": "sender"})
        away.create_standby(home)
        pair.catch_up()

        with pair.link_cut():
            start_without_the_standby(home)

        print("a former primary acknowledges nothing")
        kill(home)
        pair.fail_over("--force", "--yes")
        for link in home.links + away.links:
            link.round_trip = ROUND_TRIP
        with pair.link_cut():
            restart(home)
            for node in range(len(home.nodes)):
                home.await_ready(node)
            equal(until("an answer", lambda: send(home)), 503)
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
