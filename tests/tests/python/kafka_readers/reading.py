"""Reading without a group."""

import base64
import contextlib
import threading
import time
from datetime import datetime

from azure.eventhub import EventHubConsumerClient
from confluent_kafka import OFFSET_BEGINNING, TIMESTAMP_LOG_APPEND_TIME, KafkaError, TopicPartition
from kafka_readers.fixture import DEVICES, PARTITIONS, TOPIC
from kafka_readers.wire import EARLIEST, LATEST, PORT, batches, connect, first_partition
from plain.harness import TIMEOUT, equal, until

LARGEST = bytes(range(256)) * (4 << 12)
HIGHEST_LIMITS = {"max_message_bytes": len(LARGEST), "max_batch_bytes": len(LARGEST)}


def endpoint_form(hub):
    return f"Endpoint=sb://{hub.nodes[0]}/;{hub.owner.split(';', 1)[1]};EntityPath={TOPIC}"


def read_with_amqp(hub, partition, count):
    events = []
    client = EventHubConsumerClient.from_connection_string(endpoint_form(hub), "$Default", connection_verify=hub.ca)
    options = {"partition_id": str(partition), "starting_position": "-1"}
    with client:
        arguments = [lambda _, event: events.append(event)]
        threading.Thread(target=client.receive, args=arguments, kwargs=options, daemon=True).start()
        until("the events over AMQP", lambda: len(events) >= count)
    return events


def check_same_event(message, event):
    system, headers = event.system_properties, {name.encode(): value for name, value in message.headers()}
    equal(len(headers), len(message.headers()))
    equal((message.offset(), message.key()), (event.sequence_number, system[b"iothub-connection-device-id"]))
    equal(message.timestamp(), (TIMESTAMP_LOG_APPEND_TIME, system[b"x-opt-enqueued-time"]))
    assert message.value() == b"".join(event.body), f"the body of {event.sequence_number}"
    equal(datetime.fromisoformat(headers[b"iothub-enqueuedtime"].decode()), event.enqueued_time)
    for name in (b"iothub-connection-device-id", b"iothub-connection-module-id", b"iothub-message-source"):
        equal(headers.get(name), system.get(name))
    equal(headers.get(b"message-id"), event.message_id and event.message_id.encode())
    equal({name: headers.get(name) for name in event.properties}, event.properties)


def both_clients_read_what_amqp_reads(hub):
    hub.rest("PATCH", "/admin/hub", {"limits": HIGHEST_LIMITS})
    hub.rest("PUT", f"/devices/{DEVICES[0]}/modules/filter", {}, status=201)
    hub.send(b"")
    hub.send(b"\0\xff", headers={"iothub-messageid": "m-1", "iothub-app-site": "north"})
    hub.send(LARGEST)
    hub.send(b"of a module", f"{DEVICES[0]}/modules/filter")
    properties = {"iothub-app-unit": "°C"}
    batch = [{"body": base64.b64encode(bytes(size)).decode(), "properties": properties} for size in range(200)]
    hub.send(batch, headers={"Content-Type": "application/vnd.microsoft.iothub.json"})
    count = hub.rest("GET", "/messages/events")["partitions"][0]["lastEnqueuedSequenceNumber"] + 1
    events = read_with_amqp(hub, 0, count)

    with contextlib.closing(hub.consumer("unused", {"sasl.password": endpoint_form(hub)})) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
        messages = consumer.consume(count, TIMEOUT)
        equal(consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), TIMEOUT), (0, count))
    for message, event in zip(messages, events, strict=True):
        equal(message.error(), None)
        check_same_event(message, event)
    assert {b"", LARGEST} <= {message.value() for message in messages}
    assert ("unit", "°C".encode()) in messages[-1].headers()
    assert "unused" not in connect(hub).groups()

    def line(message):
        headers = b",".join(name.encode() + b"=" + value for name, value in message.headers())
        fields = (message.offset(), message.timestamp()[1], message.key(), headers, len(message), message.value())
        return b"%d %d %b %b %d %b\n" % fields

    printed = hub.kcat("-Ce", "-t", TOPIC, "-p0", "-Xcheck.crcs=true", "-f", "%o %T %k %h %S %s\n")
    assert printed == b"".join(map(line, messages)), printed[:1000]
    # This offset is inside a batch.
    equal(hub.kcat_offsets(-3), list(range(count - 3, count)))


def a_time_selects_the_first_event_at_or_after_it(hub):
    for _ in range(3):
        hub.send(b"timed")
    printed = hub.kcat("-Ce", "-t", TOPIC, "-p0", "-f", "%o %T\n")
    times = dict(map(int, line.split()) for line in printed.splitlines())
    *_, middle, last = times.values()
    with contextlib.closing(hub.consumer("unused")) as consumer:
        for at in (0, middle - 1, middle, middle + 1, last, last + 1, 2**63 - 1):
            [found] = consumer.offsets_for_times([TopicPartition(TOPIC, 0, at)], TIMEOUT)
            equal((found.error, found.offset), (None, next((offset for offset in times if times[offset] >= at), -1)))
    equal(hub.kcat_offsets(f"s@{middle}"), [offset for offset in times if times[offset] >= middle])
    equal(connect(hub).list_offset(middle).time, middle)


def the_hub_is_one_broker_at_the_name_that_was_dialed(hub):
    for name in (hub.nodes[0], "roost.local"):
        client = connect(hub, name=name)
        for broker in (*client.metadata().brokers, client.call("FindCoordinator", group="any", kind=0)):
            equal((broker.id, broker.host, broker.port), (0, name, PORT))
    equal(client.topic.name, TOPIC)
    equal([(each.index, each.leader, each.epoch) for each in client.topic.partitions], [(n, 0, -1) for n in PARTITIONS])
    equal(client.metadata({"id": client.topic.id}).topics, [client.topic])


def a_fetch_waits_for_events_and_keeps_to_its_limits(hub):
    hub = hub.create_hub("fetch.local")
    client = connect(hub)
    begin = client.beginning()
    last, end = begin + 4, begin + 5
    client.send_fetch(begin)
    hub.send(bytes(1000))
    equal(batches(first_partition(client.receive("Fetch"))), [(begin, begin, 1)])
    for _ in range(4):
        hub.send(bytes(1000))
    client = connect(hub)
    for max_bytes, count in [(1, 1), (3000, 2), (1 << 20, 5)]:
        fetched = client.fetch(begin, max_bytes=max_bytes)
        equal(sum(records for _, _, records in batches(fetched)), count)
        equal((fetched.start, fetched.stable, fetched.end), (begin, end, end))
    for offset, min_bytes, expected in [(end, 1, []), (last, 100_000, [(last, last, 1)])]:
        began = time.monotonic()
        fetched = client.fetch(offset, wait=1000, min_bytes=min_bytes)
        equal((fetched.error, batches(fetched), time.monotonic() - began > 0.9), (0, expected, True))
    equal([client.fetch(offset).error for offset in (-1, end + 1, 2**63 - 1)], [1, 1, 1])


def an_offset_that_retention_has_deleted_is_out_of_range(hub):
    hub.rest("PATCH", "/admin/hub", {"limits": HIGHEST_LIMITS})
    client = connect(hub)
    for _ in range(5):
        hub.send(LARGEST)
    assert len(LARGEST) < len(client.fetch(0, min_bytes=1 << 30, max_bytes=1 << 30).records) <= 16 << 20
    hub.rest("PATCH", "/admin/hub", {"retention": {"partition_size": "16MiB"}})
    end = client.list_offset(LATEST).offset
    until("retention", lambda: client.list_offset(EARLIEST).offset >= end - 3)
    begin = client.list_offset(EARLIEST).offset
    equal([client.fetch(offset).error for offset in (0, begin - 1, begin)], [1, 1, 0])
    hub.await_feed("OffsetOutOfRange")
    # Sarama resets such a position without a Fetch.
    equal((client.commit("overtaken", 0), client.committed("overtaken"), client.delete("overtaken")), (0, {0: 0}, 0))
    hub.await_feed("kafkaEventsDeleted")
    with contextlib.closing(hub.consumer("unused")) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        equal(consumer.poll(TIMEOUT).error().code(), KafkaError._AUTO_OFFSET_RESET)
    equal(hub.kcat_offsets(0, "-Xauto.offset.reset=earliest"), list(range(begin, end)))


STORIES = [the_hub_is_one_broker_at_the_name_that_was_dialed, a_fetch_waits_for_events_and_keeps_to_its_limits]
IN_TURN = [
    a_time_selects_the_first_event_at_or_after_it,
    both_clients_read_what_amqp_reads,
    an_offset_that_retention_has_deleted_is_out_of_range,
]
