"""Imports of mosquitto's files that fail, are repeated, or have unusual users. They change the hub's settings."""

import contextlib
import json
import re
import subprocess

from differential import Mosquitto
from harness import equal, main, mosquitto
from wire import Wire

PRINTERS = [f"printer_SN{number:03}" for number in range(150)]


def hashed(hub, password):
    file = hub.folder / "one-password"
    subprocess.run(["mosquitto_passwd", "-c", "-b", file, "user", password], check=True)
    return file.read_text().strip().split(":")[1]


def logins(hub, names, password="secret"):
    digest = hashed(hub, password)
    hub.passwords |= dict.fromkeys(names, password)
    return [f"{name}:{digest}" for name in names]


def run_import(hub, passwords, acl, *options, fails=False, force=True):
    """Imports the lines of the files that are not None, and returns all output."""
    for name, lines in [("passwords", passwords), ("acl", acl)]:
        if lines is not None:
            (hub.folder / f"import-{name}").write_text("\n".join(lines) + "\n")
            options += (f"--mosquitto-{name}", hub.folder / f"import-{name}")
    done = hub.command("import", *options, *["--force"] * force)
    assert (done.returncode != 0) == fails, done
    return done.stdout + done.stderr


def profiles(hub):
    return {profile["name"]: profile for profile in hub.rest("GET", "/admin/profiles") if not profile["builtIn"]}


def state(hub):
    lines = map(json.loads, hub.run("export", "-").splitlines())
    contents = {name: {**profile, "etag": None} for name, profile in profiles(hub).items()}
    return contents, {line["id"]: line.get("mqtt") for line in lines if "moduleId" not in line}


def profile_of(hub, device):
    return hub.rest("GET", f"/devices/{device}/mqtt")["profile"]


@contextlib.contextmanager
def setting(hub, section, name, value):
    before = hub.rest("GET", "/admin/hub")[section][name]
    hub.rest("PATCH", "/admin/hub", {section: {name: value}})
    try:
        yield
    finally:
        hub.rest("PATCH", "/admin/hub", {section: {name: before}})


def an_import_that_fails_changes_nothing_and_names_the_setting(hub):
    acl = ["user kept", "topic kept/old"]
    run_import(hub, logins(hub, ["kept"]), acl)
    before = state(hub)
    names = [f"unlike-{number}" for number in range(40)]
    passwords = logins(hub, ["kept", *names], "changed")
    acl += ["topic kept/new", "user unlike-0", "topic x", "user unlike-1", "topic y"]
    count = len(before[0])
    assert "may have been revoked: kept;" in run_import(hub, passwords, acl, fails=True, force=False)
    with setting(hub, "mqtt", "max_profiles", count):
        for options in [["--dry-run"], []]:
            told = run_import(hub, passwords, acl, *options, fails=True)
            assert f"roost hub set mqtt.max_profiles={count + 4}" in told, told
    equal(state(hub), before)

    identities = len(hub.run("export", "-").splitlines())
    with setting(hub, "limits", "max_identities", identities + 3):
        told = run_import(hub, passwords, acl, fails=True)
        assert f"roost hub set limits.max_identities={identities + 40}" in told, told
        # This caller cannot read the limit, so its import fails after some devices.
        writer = re.search(r"HostName=\S+", hub.run("policy", "show", "registryReadWrite", "--keys"))[0]
        options = ["--profile", "device", "--connection-string", writer, "--ca", hub.ca]
        told = run_import(hub, passwords, None, *options, fails=True)
        assert "nothing was imported: cannot import" in told and "max_identities" in told, told
    equal(state(hub), before)
    hub.client("kept", password="secret").publish("kept/old")

    with setting(hub, "mqtt", "max_profiles", count + 4):
        run_import(hub, passwords, acl)
    hub.client("kept", password="changed").publish("kept/new")


def granted_topics(broker, user, topics):
    watcher = Wire(broker, "overseer").subscribe("#")
    writer = Wire(broker, user, version=3)
    for topic in topics:
        writer.publish(topic, f"probe {topic}")
    writer.publish("probe-end", "probe end")
    payloads = watcher.payloads_before("probe end")
    watcher.close()
    return [payload.removeprefix("probe ") for payload in payloads if payload.startswith("probe ")]


def users_that_differ_by_a_name_share_a_profile_and_get_mosquittos_rights(hub):
    odd = ["printer_devices", "scanner_SN001", "long", "twice"]
    passwords = [*logins(hub, ["twice"], "older"), "empty:", "bare", *logins(hub, [*PRINTERS, *odd, "overseer"])]
    acl = ["pattern write probe-end", "user overseer", "topic read #", "user twice", "topic write twice"]
    for name in [*PRINTERS, *odd[:2]]:
        serial = name.partition("_")[2]
        acl += [f"user {name}", f"topic write {serial}/#", f"topic deny {serial}/set", f"topic write log/x-{name}"]
    acl += ["user long", *(f"topic long/{number}" for number in range(1200))]
    before = len(profiles(hub))
    told = run_import(hub, passwords, acl)
    for warning in ['"twice" is listed twice', '"empty" has no password', "line 3: the line is skipped", "150 users"]:
        assert warning in told, told
    equal(len(profiles(hub)) - before, 6)
    hub.client("twice", password="older", connack=0x86)

    topics = ["SN001/status", "SN001/set", "SN002/status", "printer_SN001/status", "devices/a", "twice"]
    topics += ["log/x-printer_SN001", "log/x-SN001", "long/0", "long/1199", "long/1200"]
    users = [*PRINTERS[1:3], *odd]
    reference = Mosquitto(hub.folder, hub.nodes[0])
    reference.passwords = hub.passwords
    files = f"password_file {hub.folder}/import-passwords\nacl_file {hub.folder}/import-acl\n"
    with mosquitto(reference, reference.port, files):
        expected = {user: granted_topics(reference, user, topics) for user in users}
    equal(expected["printer_SN001"], ["SN001/status", "log/x-printer_SN001"])
    equal({user: granted_topics(hub, user, topics) for user in users}, expected)

    watcher = Wire(hub, "overseer").subscribe("SN007/will")
    Wire(hub, "printer_SN007", will=("SN007/will", "gone", 1, False, {})).drop()
    equal(watcher.next().payload, "gone")
    told = hub.run("device", "set-profile", "long", profile_of(hub, "printer_SN001"), fails=True)
    assert "must match {user:printer_*}" in told, told


def an_import_builds_on_what_release_0_4_has_left(hub):
    """That release made a profile for each of these users, and left the profiles behind if it failed."""
    names = [f"meter_{number}" for number in range(4)]
    common = {"connections": "many", "offline": "stream", "onDenied": "drop"}
    common |= {"description": "Imported from a mosquitto ACL file", "queueQos0": False, "queueWithoutSession": False}
    for number in range(3):
        hub.profile(f"acl-90{number}", publish=[f"m/{number}"], **common)
    hub.device("meter_0", "acl-900")
    passwords = logins(hub, names)
    acl = [line for number, name in enumerate(names) for line in [f"user {name}", f"topic write m/{number}"]]
    before = profiles(hub)
    with setting(hub, "mqtt", "max_profiles", len(before)):
        told = run_import(hub, passwords, acl)
    assert "deleted the unused profile" in told and "3 users" in told, told
    equal(len(before.keys() - profiles(hub).keys()), 1)
    equal(profile_of(hub, "meter_0"), "acl-900")
    for number, name in enumerate(names):
        Wire(hub, name).publish(f"m/{number}", "allowed")


def users_with_certificates_get_their_profiles(hub):
    pki = hub.folder / "import-pki"
    hub.run("pki", "device-ca", "--pki", pki, "--name", "mosquitto")
    hub.run("ca", "add", "mosquitto", pki / "ca.pem")
    hub.run("ca", "verify", "mosquitto", "--pki", pki)
    acl = ["pattern write signed/%u", "user signed-1", "topic write signed/extra"]
    assert "line 2: create signed-1" in run_import(hub, None, acl, "--dry-run")
    told = run_import(hub, None, acl)
    hub.run("device", "create", "signed-2", "--x509-ca", "--profile", told.partition("--profile ")[2].split("`")[0])
    for name, topic in [("signed-1", "signed/extra"), ("signed-2", "signed/signed-2")]:
        hub.run("pki", "device-cert", name, "--pki", pki)
        files = (pki / f"{name}.pem", pki / f"{name}-key.pem")
        watcher = Wire(hub, hub.device(f"{name}-watcher", "backend")).subscribe(topic)
        hub.client(None, certificate=files).publish(topic, name)
        equal(watcher.next().payload, name)
    hub.client("signed-1", password="", connack=0x86)

    told = run_import(hub, logins(hub, ["unsigned"]), acl)
    assert '"signed-1" is not in the password file' in told and "signed-2" not in told, told


def warnings_name_removed_users_and_reserved_topics(hub):
    names = ["stays", "left-both", "left-passwords"]
    acl = {name: [f"user {name}", f"topic write devices/{name}/messages/events/#"] for name in names}
    told = run_import(hub, logins(hub, names), [line for name in names for line in acl[name]])
    equal(told.count("reserved for the hub"), 3)

    def warnings():
        told = run_import(hub, logins(hub, ["stays"]), acl["stays"] + acl["left-passwords"])
        return [line for line in told.splitlines() if "can still log in" in line]

    absent, with_password = warnings()
    assert "left-both" in absent and "stays" not in absent, absent
    assert "left-passwords" in with_password, with_password
    for name in names[1:]:
        hub.run("device", "disable", name)
    assert "left-" not in "".join(warnings())

    hub.profile("moved", publish=["#"])
    run_import(hub, logins(hub, ["gone-1", "here-1"]), None, "--profile", "moved")
    told = run_import(hub, logins(hub, ["here-1"]), None, "--profile", "moved")
    assert "gone-1" in told and "here-1" not in told, told


IN_TURN = [
    an_import_that_fails_changes_nothing_and_names_the_setting,
    warnings_name_removed_users_and_reserved_topics,
    users_with_certificates_get_their_profiles,
    an_import_builds_on_what_release_0_4_has_left,
    users_that_differ_by_a_name_share_a_profile_and_get_mosquittos_rights,
]

if __name__ == "__main__":
    main([], IN_TURN)
