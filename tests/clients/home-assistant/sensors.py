"""Home Assistant's core and its MQTT integration, set up as in the dialog: an address, a user name and a password.

No other integration is started, since some search the network or call external services.
"""

import asyncio
import logging
import os

from harness import equal, main, until
from homeassistant import bootstrap, config_entries, core, loader
from wire import Wire

SENSORS = int(os.environ.get("SENSORS", "1000"))
DISCOVERY = """{
  "name": "Probe NUMBER", "unique_id": "probe-NUMBER",
  "state_topic": "probes/NUMBER/state", "availability_topic": "probes/NUMBER/availability"
}"""


async def start(hass, hub, user):
    hass.config.skip_pip = True
    loader.async_setup(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, {})
    await bootstrap.async_load_base_functionality(hass)
    # MQTT needs the web server only for uploads of certificates.
    for unused in ("http", "file_upload"):
        hass.config.components.add(unused)
    await hass.async_start()
    dialog = await hass.config_entries.flow.async_init("mqtt", context={"source": "user"})
    entered = {"broker": hub.nodes[1], "port": 1883, "username": user, "password": hub.passwords[user]}
    result = await hass.config_entries.flow.async_configure(dialog["flow_id"], entered)
    equal((result["type"], result.get("errors")), ("create_entry", None))


def exercise(hass, hub):
    device = Wire(hub, hub.device("probes", "esphome"), version=3)

    def publish(topic, payload, retain):
        for number in map(str, range(SENSORS)):
            device.publish(topic.replace("NUMBER", number), payload.replace("NUMBER", number), retain=retain)

    def expect(value):
        def count():
            return sum(hass.states.is_state(f"sensor.probe_{number}", f"{value} {number}") for number in range(SENSORS))

        try:
            until(f"the value {value!r} at all sensors", lambda: count() == SENSORS)
        finally:
            print(f"{value}: {count()} of {SENSORS} sensors", flush=True)

    publish("homeassistant/sensor/probes/NUMBER/config", DISCOVERY, retain=True)
    publish("probes/NUMBER/availability", "online", retain=True)
    publish("probes/NUMBER/state", "discovered NUMBER", retain=True)
    expect("discovered")

    hub.kill(2)
    publish("probes/NUMBER/state", "another node killed NUMBER", retain=False)
    expect("another node killed")
    hub.start(2)
    hub.await_ready(2)

    hub.kill(1)
    publish("probes/NUMBER/state", "its node killed NUMBER", retain=True)
    hub.start(1)
    hub.await_ready(1)
    expect("its node killed")
    publish("probes/NUMBER/state", "reconnected NUMBER", retain=False)
    expect("reconnected")


def all_sensors_have_values_before_and_after_a_node_is_killed(hub):
    user = hub.device("home-assistant", "backend")
    folder = hub.folder / "home-assistant"
    folder.mkdir()
    (folder / "configuration.yaml").touch()

    async def run():
        hass = core.HomeAssistant(str(folder))
        try:
            await start(hass, hub, user)
            await asyncio.to_thread(exercise, hass, hub)
        finally:
            await hass.async_stop(force=True)

    asyncio.run(run())


if __name__ == "__main__":
    logging.basicConfig()
    main([], [all_sensors_have_values_before_and_after_a_node_is_killed])
