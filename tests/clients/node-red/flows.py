"""Node-RED forwards what each of two overlapping input nodes receives to a topic of its own."""

import json
import os

from harness import background, equal, main, until

INPUTS = {"exact": "nr/in", "wildcard": "+/in"}
# Without the editor, telemetry and installs, Node-RED opens no port and connects only to the hub.
SETTINGS = {
    "flowFile": "flows.json",
    "credentialSecret": False,
    "httpAdminRoot": False,
    "httpNodeRoot": False,
    "telemetry": {"enabled": False, "updateNotification": False},
    "externalModules": {"autoInstall": False, "palette": {"allowInstall": False}},
}


def configure(hub, user):
    """Returns the command that starts Node-RED. QoS 2 and the clean session are the editor's defaults."""
    broker = {"broker": hub.nodes[1], "port": 1883, "protocolVersion": "5", "keepalive": 60, "cleansession": True}
    flows = [{"id": "tab", "type": "tab"}, {"id": "hub", "type": "mqtt-broker", **broker}]
    for name, topic in INPUTS.items():
        common = {"z": "tab", "x": 0, "y": 0, "broker": "hub"}
        options = {"qos": "2", "datatype": "auto-detect", "rap": True, "rh": 0}
        flows.append({"id": name, "type": "mqtt in", "topic": topic, "wires": [[f"{name}-out"]], **options, **common})
        flows.append({"id": f"{name}-out", "type": "mqtt out", "topic": f"out/{name}", "wires": [], **common})
    folder = hub.folder / "node-red"
    folder.mkdir()
    (folder / "flows.json").write_text(json.dumps(flows))
    (folder / "flows_cred.json").write_text(json.dumps({"hub": {"user": user, "password": hub.passwords[user]}}))
    (folder / "settings.js").write_text(f"module.exports = {json.dumps(SETTINGS)};")
    return ["node", f"{os.environ['NODE_PATH']}/node-red/red.js", "--no-telemetry", "--userDir", folder]


def exchange(app, phase):
    def forwarded(name, prefix):
        payloads = [message.payload.decode() for message in list(app.messages.queue) if message.topic == f"out/{name}"]
        return [payload for payload in payloads if payload.startswith(prefix)]

    def reaches_both(payload, qos):
        app.publish("nr/in", payload, qos)
        return all(forwarded(name, payload) for name in INPUTS)

    until(f"a message at both inputs {phase}", lambda: reaches_both(f"ready {phase}", 1))
    for qos in range(3):
        prefix = f"{phase}, QoS {qos}"
        sent = [f"{prefix}: {number}" for number in range(100)]
        for payload in sent:
            app.publish("nr/in", payload, qos)
        until(f"the last message {prefix}", lambda qos=qos: reaches_both(f"end {phase} {qos}", qos))
        for name in INPUTS:
            equal(forwarded(name, prefix), sent)


def overlapping_inputs_get_every_message_once(hub):
    app = hub.client(hub.device("app", "backend"))
    app.subscribe("out/+")
    with background(configure(hub, hub.device("node-red", "backend"))):
        exchange(app, "before the kill")
        hub.kill(1)
        hub.start(1)
        hub.await_ready(1)
        exchange(app, "after the kill")


if __name__ == "__main__":
    main([], [overlapping_inputs_get_every_message_once])
