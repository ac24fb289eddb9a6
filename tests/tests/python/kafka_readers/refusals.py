"""Bad input, missing rights and revocation."""

import contextlib
import socket
import time

from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from kafka_readers.fixture import TOPIC
from kafka_readers.wire import LATEST, PORT, Connection, batches, connect, encode, first_partition, frame
from plain.harness import TIMEOUT, equal, until

WRONG_KEY = "A" * 43 + "="


@contextlib.contextmanager
def reported(hub, reason):
    """Asserts that a refusal is counted, and appears in the operations feed."""

    def count():
        return hub.metric("roost_kafka_refusals_total", f'reason="{reason}"')

    before = count()
    yield
    until(f"a count of {reason}", lambda: count() > before)
    hub.await_feed(reason)


def with_wrong_key(hub):
    return hub.owner.split("SharedAccessKey=")[0] + f"SharedAccessKey={WRONG_KEY}"


def a_connection_that_does_not_authenticate_is_closed(hub):
    authenticated = connect(hub)
    with reported(hub, "AuthenticationTimeout"):
        Connection(hub).expect_close()
    equal(authenticated.list_offset(LATEST).error, 0)


def a_bad_frame_closes_its_connection(hub):
    bystander = connect(hub)
    with reported(hub, "TlsHandshake"), socket.create_connection((hub.nodes[0], PORT), TIMEOUT) as plain:
        plain.sendall(frame(18, 0))
        with contextlib.suppress(ConnectionResetError):
            assert plain.makefile("rb").read()[:1] in (b"", b"\x15"), "expected at most a TLS alert"
    for open_connection, data, reason in [
        (Connection, encode("i", (16 << 10) + 1), "FrameSize"),
        (connect, encode("i", (1088 << 10) + 1), "FrameSize"),
        (connect, frame(3, 1, bytes(256 << 10)), "FrameSize"),
        (Connection, encode("i", -1), "FrameSize"),
        (connect, frame(3, 1, encode("i", 2**31 - 1)), "Malformed"),
        (connect, frame(1, 5, b"\0"), "Malformed"),
        (connect, frame(20, 2), "UnsupportedVersion"),
        (connect, frame(999, 0), "UnsupportedVersion"),
        (connect, frame(1, 3), "UnsupportedVersion"),
        (connect, frame(1, 12, b"\0"), "UnsupportedVersion"),
        (Connection, frame(3, 1, encode("i", -1)), "IllegalSaslState"),
    ]:
        with reported(hub, reason):
            open_connection(hub).expect_close(data)
    hub.await_feed("DeleteTopics")
    assert '"clientId":"wire"' in hub.request("GET", "/admin/events?category=Connections&last=1&text=Malformed")[1]
    # These frames have exactly the largest size.
    equal(Connection(hub).call("SaslHandshake", mechanism="x" * ((16 << 10) - 16)).error, 33)
    topics = bystander.select(0, records=bytes((1088 << 10) - 40 - len(TOPIC)))
    equal(first_partition(bystander.call("Produce", acks=1, topics=topics)).error, 29)


def older_and_newer_handshakes_work(hub):
    client = Connection(hub)
    client.socket.sendall(frame(18, 5, b"\0\2a\2b\0"))
    response = client.receive("ApiVersions")
    equal((response.error, [api.highest for api in response.apis if api.key == 18]), (35, [3]))
    equal(client.call("SaslHandshake", version=0, mechanism="PLAIN").error, 0)
    client.socket.sendall(encode("bytes", f"\0$ConnectionString\0{hub.owner}"))
    equal(client.read_frame(), b"")
    equal((client.call("ApiVersions").error, client.metadata().topics[0].name), (0, TOPIC))


def bad_credentials_are_refused_with_a_text(hub):
    with reported(hub, "UnsupportedSaslMechanism"):
        response = Connection(hub).call("SaslHandshake", mechanism="SCRAM-SHA-256")
    equal((response.error, response.mechanisms), (33, ["PLAIN"]))
    for credentials in [
        (hub.owner, "someone"),
        ("no connection string",),
        (hub.owner.replace(hub.nodes[0], "unknown.local"),),
        (hub.owner.replace("iothubowner", "unknown"),),
        (hub.policy("tunnels", "tunnel-user"),),
        (hub.policy("portal", "contributor", customers=["acme"]),),
        (with_wrong_key(hub),),
    ]:
        client, began = Connection(hub), time.monotonic()
        with reported(hub, "SaslAuthenticationFailed"):
            response = client.authenticate(*credentials)
            assert time.monotonic() - began >= 2, "a refusal must slow the reconnects"
        assert response.error == 58 and response.message, (credentials, response)
        client.expect_close(frame(3, 1, encode("i", -1)))
    errors = []
    settings = {"sasl.password": with_wrong_key(hub), "error_cb": errors.append}
    with contextlib.closing(hub.consumer("unused", settings)) as consumer:
        until("the text in a client's error", lambda: consumer.poll(0) is None and response.message in str(errors))
    feed = hub.run("events", "--json", "--since", "1h")
    assert WRONG_KEY not in feed and hub.owner.split("SharedAccessKey=")[1] not in feed


def other_topics_do_not_exist_and_nothing_can_be_produced(hub):
    client = connect(hub)
    with reported(hub, "UnknownTopicOrPartition"):
        for unknown in ({"topic": "other"}, {"partition": 4}, {"partition": -1}, {"partition": 1 << 16}):
            equal([client.fetch(0, **unknown).error, client.list_offset(LATEST, **unknown).error], [3, 3])
    equal(client.metadata({"id": bytes(16), "name": "other"}).topics[0].error, 3)
    with reported(hub, "UnknownTopicId"):
        equal(client.metadata({"id": b"x" * 16}).topics[0].error, 100)
    with reported(hub, "TopicAuthorizationFailed"):
        for option in ("-Xenable.idempotence=false", "-Xenable.idempotence=true"):
            assert b"Topic authorization failed" in hub.kcat("-P", "-t", TOPIC, option, fails=True)
    client.send("Produce", acks=0, topics=client.select(0, records=b""))
    client.expect_close()


def the_topic_has_the_hubs_retention_and_no_topic_is_created(hub):
    admin, names = AdminClient(hub.client_settings()), (TOPIC, "other")
    own, other = admin.describe_configs([ConfigResource("topic", name) for name in names]).values()
    equal([own.result(TIMEOUT)[key].value for key in ("cleanup.policy", "retention.ms")], ["delete", "86400000"])
    refused = [other, *admin.create_topics([NewTopic(name) for name in names]).values()]
    equal([call.exception(TIMEOUT).args[0].code() for call in refused], [3, 36, 29])


def reading_committing_and_deleting_each_need_their_action(hub):
    hub = hub.create_hub("rights.local")
    reader, consumer, contributor = (connect(hub, hub.policy(r, r)) for r in ("reader", "consumer", "contributor"))
    hub.send(b"one")
    begin = reader.beginning()
    equal((batches(reader.fetch(begin)), consumer.commit("billing", begin + 1)), ([(begin, begin, 1)], 0))
    with reported(hub, "GroupAuthorizationFailed"):
        equal([reader.join_classic("billing").error, reader.join_consumer("billing", "first").error], [30, 30])
        equal([reader.commit("billing", begin), reader.delete("billing"), consumer.delete("billing")], [30, 30, 30])
    equal((consumer.committed("billing"), consumer.join_consumer("other", "first").error), ({0: begin + 1}, 0))
    equal((contributor.delete("billing"), contributor.groups()), (0, {"other"}))


def revocation_ends_a_waiting_fetch(hub):
    hub = hub.create_hub("revocation.local")
    bystander = connect(hub)
    for policy, command in [
        ("rotated", "policy rotate-key rotated primary"),
        ("updated", "policy update updated --role tunnel-user"),
        ("deleted", "policy delete deleted --yes"),
        ("excluded", "hub set access.service_networks=127.0.0.1"),
    ]:
        password = hub.policy(policy, "consumer")
        waiting, idle = (connect(hub, password, source=hub.nodes[0]) for _ in range(2))
        end = waiting.list_offset(LATEST).offset
        for client in (waiting, bystander):
            client.send_fetch(end)
        hub.as_owner(*command.split())
        for client in (waiting, idle):
            # The Fetch must not end by its own timeout.
            client.socket.settimeout(20)
            client.expect_close()
        hub.send(b"after the revocation")
        equal(batches(first_partition(bystander.receive("Fetch"))), [(end, end, 1)])
        equal(Connection(hub, source=hub.nodes[0]).authenticate(password).error, 58)


STORIES = [
    a_connection_that_does_not_authenticate_is_closed,
    a_bad_frame_closes_its_connection,
    older_and_newer_handshakes_work,
    bad_credentials_are_refused_with_a_text,
    other_topics_do_not_exist_and_nothing_can_be_produced,
    the_topic_has_the_hubs_retention_and_no_topic_is_created,
    reading_committing_and_deleting_each_need_their_action,
    revocation_ends_a_waiting_fetch,
]
