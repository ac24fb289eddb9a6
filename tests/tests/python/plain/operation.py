"""Logins, profiles and retained messages from the command line; certificates; a second hub."""

import json
import os
import subprocess
import sys

from harness import equal


def a_change_of_password_or_profile_cuts_the_connection(hub):
    hub.profile("changing", publish=["ch/{device}"])
    name = hub.device("changing", "changing")
    second = json.loads(hub.run("device", "password", name, "--key", "secondary", "--length", 15, "--json"))["password"]
    equal((len(hub.passwords[name]), len(second)), (24, 15))
    device = hub.client(name, password=second)
    hub.run("device", "password", name, "--set", "-", stdin="chosen by hand\r\n")
    identity = hub.rest("GET", "/devices/changing")
    hub.rest("PUT", "/devices/changing", identity, headers={"If-Match": "*"})
    device.publish("ch/changing")
    hub.rest("PUT", "/devices/changing/mqtt", {"secondaryPassword": None})
    equal(device.closed(), 0x87)
    device = hub.client(name, node=1, password="chosen by hand")
    hub.profile("changing", publish=["ch/{device}/#"])
    equal(device.closed(), 0x87)
    device = hub.client(name, node=2, password="chosen by hand")
    hub.run("device", "set-profile", name, "device")
    equal(device.closed(), 0x87)


def mosquittos_passwords_survive_import_and_export(hub):
    file, exported = hub.folder / "passwd", hub.folder / "logins.txt"
    subprocess.run(["mosquitto_passwd", "-c", "-b", file, "moved-1", "first"], check=True)
    subprocess.run(["mosquitto_passwd", "-H", "sha512", "-b", file, "moved-2", "second"], check=True)
    file.write_bytes(b"\xef\xbb\xbf" + file.read_bytes().replace(b"\n", b"\r\n"))
    assert "2 users" in hub.run("import", "--mosquitto-passwords", file, "--profile", "device")
    hub.run("export", exported)
    lines = [line for line in exported.read_text().splitlines() if '"moved-' in line]
    hub.run("device", "delete", "moved-1")
    hub.client("moved-1", password="first", connack=0x86)
    exported.write_text("\n".join(lines))
    hub.run("import", exported)
    hub.client("moved-1", password="first").publish("moved-1/a")
    hub.client("moved-2", password="second").publish("moved-2/a")


def a_certificates_common_name_is_the_device(hub):
    certificate, key = hub.folder / "certified.pem", hub.folder / "certified-key.pem"
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    files = ["-subj", "/CN=certified", "-keyout", key, "-out", certificate]
    subprocess.run(request + files, check=True, capture_output=True)
    printed = subprocess.check_output(["openssl", "x509", "-in", certificate, "-noout", "-fingerprint", "-sha256"])
    hub.device("certified", "device", "--thumbprint", printed.decode().split("=")[1].strip())
    equal(hub.passwords["certified"], None)
    for version in (3, 5):
        hub.client(None, version=version, certificate=(certificate, key)).publish("certified/a")


def the_command_line_tests_profiles_and_manages_retained_messages(hub):
    told = hub.run("profile", "test", "tasmota", "--device", "lamp", "tele/lamp/STATE")
    assert "publish    allowed" in told and "subscribe  refused" in told and "reported.state of lamp" in told, told
    assert "tasmota" in hub.run("profile", "list")
    hub.run("profile", "set", "copy", "--file", "-", stdin=hub.run("profile", "show", "tasmota"))
    for number in range(4):
        writer = hub.client(hub.device(f"keeper-{number}", "backend"))
        writer.publish("kept/same", str(number), retain=True)
        writer.publish(f"kept/{number}", b"\xff", retain=True)
    listed = [json.loads(line) for line in hub.run("retained", "list", "kept/#", "--json").splitlines()]
    equal([message.get("payload") for message in listed], [None] * 4 + ["3"])
    page = hub.rest("GET", "/messages/retained?filter=kept/%2B&max=2&after=kept/0")
    equal(([message["topic"] for message in page["value"]], page["next"]), (["kept/1", "kept/2"], "kept/2"))
    hub.run("retained", "delete", "kept/same")
    assert "kept/same" not in hub.run("retained", "list", "kept/#")
    assert "no retained message" in hub.run("retained", "delete", "kept/same", fails=True)


def an_sdks_telemetry_has_a_topic_that_it_cannot_choose(hub):
    app = hub.client(hub.device("sdk-app", "backend"))
    app.subscribe("devices/sdk/messages/events")
    app.subscribe("forged")
    hub.run("device", "create", "sdk")
    script = """import sys
from azure.iot.device import IoTHubDeviceClient, Message
ca = open(sys.argv[2]).read()
client = IoTHubDeviceClient.create_from_connection_string(sys.argv[1], server_verification_cert=ca)
message = Message("hello")
message.custom_properties["mqtt-topic"] = "forged"
client.send_message(message)
client.shutdown()
"""
    own = hub.run("device", "connection-string", "sdk").strip()
    subprocess.run([sys.executable, "-c", script, own, hub.ca], check=True, timeout=120)
    app.expect("devices/sdk/messages/events", "hello")


def the_service_sdk_sends_commands_over_amqp(hub):
    device = hub.client(hub.device("commanded", "device"))
    device.subscribe("commanded/#")
    script = """import sys
from azure.iot.hub import IoTHubRegistryManager
manager = IoTHubRegistryManager.from_connection_string(sys.argv[1])
for topic in ["other/set", "commanded/set"]:
    try:
        manager.send_c2d_message("commanded", topic, {"mqtt-topic": topic})
    except Exception:
        print("refused", topic)
"""
    environment = {**os.environ, "SSL_CERT_FILE": hub.ca, "REQUESTS_CA_BUNDLE": hub.ca}
    told = subprocess.check_output([sys.executable, "-c", script, hub.owner], env=environment, text=True, timeout=120)
    equal(told, "refused other/set\n")
    device.expect("commanded/set", "commanded/set")


def a_renewed_certificate_can_keep_its_key(hub):
    pki = hub.folder / "renewal"
    hub.run("pki", "init", "--pki", pki, "--hub", "hub.example.com")
    issue = ["pki", "issue", "server", "--pki", pki, "--dns", "hub.example.com"]
    assert "--keep-key" in hub.run(*issue, "--keep-key", fails=True)
    hub.run(*issue)
    read = ["openssl", "x509", "-in", pki / "server.pem", "-noout"]
    before = [subprocess.check_output([*read, part]) for part in ("-pubkey", "-serial")]
    hub.run(*issue, "--keep-key")
    key, serial = (subprocess.check_output([*read, part]) for part in ("-pubkey", "-serial"))
    assert key == before[0] and serial != before[1]


def no_topic_reaches_another_hub(hub):
    first = hub.client(hub.device("twin-app", "backend"))
    first.publish("hubs/retained", "first", retain=True)
    hub.run("cluster", "key")
    hub.run("hub", "create", "b.local")
    created = hub.run("device", "create", "twin-app", "--profile", "backend", "--json", "--hub", "b.local")
    hub.client("twin-app@b.local", password=hub.passwords["twin-app"], connack=0x86)
    second = hub.client("twin-app@b.local", password=json.loads(created)["password"])
    second.subscribe("#")
    first.publish("hubs/live", "first")
    second.publish("hubs/live", "second")
    second.expect("hubs/live", "second")


STORIES = [
    a_change_of_password_or_profile_cuts_the_connection,
    mosquittos_passwords_survive_import_and_export,
    a_certificates_common_name_is_the_device,
    the_command_line_tests_profiles_and_manages_retained_messages,
    an_sdks_telemetry_has_a_topic_that_it_cannot_choose,
    the_service_sdk_sends_commands_over_amqp,
    a_renewed_certificate_can_keep_its_key,
]
IN_TURN = [no_topic_reaches_another_hub]
