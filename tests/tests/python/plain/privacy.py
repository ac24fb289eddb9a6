"""Messages that other devices must not get, although their permissions match."""

from harness import equal


def a_mapped_topic_that_devices_share_is_private_to_each(hub):
    me = "v1/devices/me"
    mappings = {
        "reported": {"topic": f"{me}/attributes"},
        "desired": f"{me}/attributes",
        "methods": {"request": f"{me}/rpc/request/{{method}}", "response": f"{me}/rpc/response"},
    }
    for profile in ("pumps", "meters"):
        hub.profile(profile, publish=f"{me}/#", subscribe=f"{me}/#", **mappings)
    sender = hub.client(hub.device("pump-a", "pumps"), version=3)
    app = hub.client(hub.device("pump-app", "backend"))
    app.subscribe(f"{me}/#")
    private = [f"{me}/attributes", f"{me}/rpc/request/reboot", f"{me}/rpc/response"]

    def subscribe(name):
        device = hub.client(name, node=1, version=3, client_id=name, clean=False)
        if not device.present:
            device.subscribe(f"{me}/#")
        assert b"$version" in device.next().payload
        return device

    names = [hub.device(*device) for device in [("pump-b", "pumps"), ("meter", "meters"), ("pump-away", "pumps")]]
    *live, away = map(subscribe, names)
    away.close()
    for topic in private:
        sender.publish(topic, '{"setpoint": 22}', retain=True)
        app.expect(topic, '{"setpoint": 22}')
    equal(hub.rest("GET", "/twins/pump-a")["properties"]["reported"]["setpoint"], 22)
    receivers = [*live, subscribe("pump-away"), subscribe(hub.device("pump-late", "pumps"))]
    sender.publish(f"{me}/unmapped", "from a device")
    for device in receivers:
        device.expect(f"{me}/unmapped", "from a device")
    app.publish(private[1], "from the app")
    for device in receivers:
        device.expect(private[1], "from the app")


def a_shelly_answers_back_ends_but_calls_no_device(hub):
    request = '{"id": 1, "src": "x", "method": "Switch.Set"}'
    app = hub.client(hub.device("rpc-app", "backend"))
    app.subscribe("+/rpc")
    hub.profile("panel", publish="+/rpc", subscribe="rpc-panel/rpc")
    panel = hub.client(hub.device("rpc-panel", "panel"))
    panel.subscribe("rpc-panel/rpc")
    for name, profile in [("rpc-shelly", "shelly"), ("rpc-device", "device")]:
        topic = f"{name}/rpc"
        target = hub.client(hub.device(name, profile), version=3)
        target.subscribe(topic)
        panel.publish(topic, "kept", retain=True)
        target.expect(topic, "kept")
        caller = hub.client(hub.device(f"{name}-caller", "shelly"), version=3, will=(topic, "will", 1))
        caller.publish(topic, request, retain=True)
        caller.publish("rpc-panel/rpc", "response")
        panel.expect("rpc-panel/rpc", "response")
        caller.drop()
        until_will = iter(lambda: app.next().payload.decode(), "will")
        assert request in list(until_will)
        # A repeated subscription asks for the retained message.
        target.subscribe(topic)
        target.expect(topic, "kept", retain=True)
        for allowed in (panel, app):
            allowed.publish(topic, "allowed")
            target.expect(topic, "allowed")


STORIES = [a_mapped_topic_that_devices_share_is_private_to_each, a_shelly_answers_back_ends_but_calls_no_device]
