"""Prints new events until Ctrl-C. With the argument `earliest` it begins at the oldest one."""

import contextlib
import os
import sys

from azure.eventhub import EventData, EventHubConsumerClient, PartitionContext


def on_event(partition: PartitionContext, event: EventData | None) -> None:
    if event is not None:
        device_id = event.system_properties[b"iothub-connection-device-id"].decode()
        body = b"".join(event.raw_amqp_message.body).decode(errors="replace")
        print(f"{partition.partition_id}/{event.sequence_number} {device_id} {body}")


client = EventHubConsumerClient.from_connection_string(
    os.environ["EVENTS_CONNECTION_STRING"],
    consumer_group=os.environ.get("CONSUMER_GROUP", "$Default"),
    connection_verify=os.environ.get("SSL_CERT_FILE"),
)
with client, contextlib.suppress(KeyboardInterrupt):
    client.receive(on_event, starting_position="-1" if "earliest" in sys.argv else "@latest")
