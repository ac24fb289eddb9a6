"""Several hubs in a cluster, of which only one has a standby: provisioning links, and the probe for load balancers."""

import contextlib
import copy
import json
import ssl
import urllib.error
import urllib.request

from dev_cluster import sign, token
from plain.harness import TIMEOUT, equal, until
from standby.data import KEY
from standby.sites import HUB

LINKED = "linked.local"
SCOPE = "0neSTANDBY"


def enroll(site, **fields):
    keys = {"type": "symmetricKey", "symmetricKey": {"primaryKey": KEY, "secondaryKey": KEY}}
    group = {"enrollmentGroupId": "line", "attestation": keys, **fields}
    assert site.rest("POST", "/enrollmentGroups", {"mode": "update", "enrollmentGroups": [group]})["isSuccessful"]


def start_registration(site, device, status):
    resource = f"{SCOPE}/registrations/{device}"
    headers = {"Authorization": token(resource, sign(KEY, device), "registration")}
    return site.rest("PUT", f"/{resource}/register", {"registrationId": device}, status=status, headers=headers)


def register(site, device):
    """Returns whether the device is assigned to the linked hub."""
    start_registration(site, device, 202)
    path = f"/registrations/{device}"
    until("the end of the registration", lambda: site.rest("GET", path)["status"] != "assigning")
    state = site.rest("GET", path)
    assert state["status"] == "assigned", state
    return state["assignedHub"] == LINKED


def check_refused(site, device):
    equal(start_registration(site, device, 503)["errorCode"], 503001)
    site.rest("GET", f"/devices/{device}", status=404)


@contextlib.contextmanager
def linked_hub_only_at_home(pair):
    """Yields a check to run while `away` is the primary. The block must end with the primary at `home`."""
    home, away = pair.home, pair.away
    home.run("cluster", "key")
    linked = copy.copy(home)
    created = json.loads(home.run("hub", "create", LINKED, "--partitions", "1", "--json"))
    linked.owner = created["connectionStrings"]["iothubowner"]
    home.rest("PATCH", "/admin/provisioning", {"idScope": SCOPE})
    home.as_owner("provisioning", "link", LINKED, "--target-connection-string", linked.owner)
    enroll(home, iotHubs=[HUB])
    assert not register(home, "own")
    enroll(home, iotHubs=[LINKED])
    assert register(home, "stolen")
    linked.rest("PATCH", "/twins/stolen", {"tags": {"kept": True}})
    linked.as_owner("device", "disable", "stolen")
    pair.catch_up()
    done = away.command("standby", "status", HUB)
    assert done.returncode == 1 and LINKED in done.stdout + done.stderr, done

    def check_away():
        check_primary_probe(pair)
        check_refused(away, "new")
        never = {"updateHubAssignment": False, "migrateDeviceData": False}
        for fields in [{"iotHubs": [LINKED]}, {"allocationPolicy": "static"}, {"reprovisionPolicy": never}, {}]:
            enroll(away, **fields)
            check_refused(away, "stolen")
            assert not register(away, "own")
        assert not any(register(away, f"new-{number}") for number in range(4))
        print("another hub of that name is not the linked one, and neither is its deletion")
        for command in (["create", LINKED, "--partitions", "1"], ["delete", LINKED, "--yes"]):
            away.run("hub", *command)
            check_refused(away, "stolen")
        equal(away.rest("GET", "/registrations/stolen")["assignedHub"], LINKED)

    yield check_away
    enroll(home, iotHubs=[LINKED])
    assert register(home, "stolen")
    twin = linked.rest("GET", "/twins/stolen")
    equal((twin["tags"], twin["status"]), ({"kept": True}, "disabled"))

    print("the devices of a deleted hub are assigned again")
    enroll(home)
    home.run("hub", "delete", LINKED, "--yes")
    assert not register(home, "stolen")
    home.as_owner("provisioning", "unlink", LINKED)
    away.wait_for_status("the end of the warning", lambda status: LINKED not in str(status["warnings"]))


def probe(site, path):
    """Returns the statuses with which both listeners of all nodes respond."""
    trust, found = ssl.create_default_context(cafile=site.ca), set()
    for node in site.nodes:
        for url in (f"http://{node}:9600{path}", f"https://{node}{path}"):
            try:
                found.add(urllib.request.urlopen(url, context=trust, timeout=TIMEOUT).status)
            except urllib.error.HTTPError as error:
                found.add(error.code)
    return found


def check_primary_probe(pair):
    """The standby's cluster is the primary of another hub."""
    until("a ready standby", lambda: probe(pair.standby, "/readyz") == {200})
    for path in ("/primaryz", f"/primaryz?hub={HUB}"):
        until(f"{path} at the primary", lambda path=path: probe(pair.primary, path) == {200})
        equal(probe(pair.standby, path), {503})
    equal(probe(pair.away, "/primaryz?hub=spare.local"), {200})
    equal(probe(pair.home, "/primaryz?hub=spare.local"), {503})
