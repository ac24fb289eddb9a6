"""The Event Hubs client for Python."""

import os
import threading
from types import SimpleNamespace

from azure.eventhub import EventData, EventHubConsumerClient, PartitionContext
from protocol import emit, serve


def open_reader(request: SimpleNamespace) -> None:
    client = EventHubConsumerClient.from_connection_string(
        request.connection_string, request.name, connection_verify=os.environ["SSL_CERT_FILE"]
    )

    def on_batch(context: PartitionContext, events: list[EventData]) -> None:
        for event in events:
            emit("read", request.name, event.body_as_str())
        context.update_checkpoint()

    # `receive` takes one event from each partition in turn, and waits 0.2 s at every idle one.
    arguments = {"on_error": lambda _, error: emit("status", request.name, repr(error)), "starting_position": "-1"}
    threading.Thread(target=client.receive_batch, args=[on_batch], kwargs=arguments).start()


serve(open=open_reader)
