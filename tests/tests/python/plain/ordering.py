"""An older state never follows a newer one."""

import time

from harness import equal
from wire import Wire


def a_backlog_of_several_publishers_arrives_in_order(hub):
    users = [hub.device(f"merged-{number}", "backend") for number in range(4)]
    writers = [Wire(hub, user, number % 3) for number, user in enumerate(users)]
    Wire(hub, users[0], session="merged").subscribe("merged/x").close()
    for number in range(8):
        writers[number % 4].publish("merged/x", number)
        # Messages of the same millisecond have no order.
        time.sleep(0.01)
    reader = Wire(hub, users[0], 1, session="merged")
    equal([int(reader.next().payload) for _ in range(8)], list(range(8)))


def deleting_a_device_does_not_bring_back_what_it_replaced(hub):
    first = Wire(hub, hub.device("door", "backend"))
    for number in range(6):
        user = hub.device(f"door-{number}", "backend")
        first.publish(f"door/{number}", "OPEN", retain=True)
        Wire(hub, user).publish(f"door/{number}", "CLOSED" if number % 2 else "", retain=True)
        hub.run("device", "delete", user)
        equal(hub.retained(f"door/{number}"), [])


def a_retained_message_does_not_overtake_the_backlog(hub):
    user = hub.device("overtake", "backend")
    Wire(hub, user, session="overtake").subscribe("overtake/x").close()
    writer = Wire(hub, user)
    writer.publish_all("overtake/x", range(300), retain=True)
    reader = Wire(hub, user, 1, session="overtake").subscribe("overtake/x")
    writer.publish("overtake/x", "end")
    got = [int(payload) for payload in reader.payloads_before("end")]
    equal(got[:300], list(range(300)))
    assert got[300:] in ([], [299]), got[300:]


def commands_of_mixed_qos_keep_their_order(hub):
    device = Wire(hub, hub.queue_device("mixed"), version=3, session="mixed").subscribe("mixed/set")
    app = Wire(hub, hub.device("mixed-app", "backend"), 1, version=3)
    for number in range(40):
        app.send_publish("mixed/set", number, number % 2)
    # A change of leader may repeat a command.
    got = {}
    while len(got) < 40:
        got[int(device.next().payload)] = True
    equal(list(got), list(range(40)))


PORTABLE = [
    a_backlog_of_several_publishers_arrives_in_order,
    a_retained_message_does_not_overtake_the_backlog,
    commands_of_mixed_qos_keep_their_order,
]
STORIES = [*PORTABLE, deleting_a_device_does_not_bring_back_what_it_replaced]
