"""The Event Hubs client of PyPI, with the retries that it has by default, asks for what does not exist."""

import argparse
import re
import threading

from azure.eventhub import EventHubConsumerClient

PATIENCE = 90  # seconds


def refused(arguments, events, group, place):
    """The first error of a reader. Most errors never get that far: the client attaches again, for ever."""
    client = EventHubConsumerClient.from_connection_string(
        events, group, connection_verify=arguments.ca
    )
    heard, errors = threading.Event(), []

    def on_error(_context, error):
        errors.append(error)
        heard.set()

    reading = threading.Thread(
        target=lambda: client.receive(
            lambda _context, _event: None,
            partition_id="0",
            starting_position=place,
            on_error=on_error,
        ),
        daemon=True,
    )
    reading.start()
    assert heard.wait(PATIENCE), f"nothing heard of {group} at {place}"
    client.close()
    reading.join(PATIENCE)
    return str(errors[0])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--events", required=True, help="connection string of the event stream")
    parser.add_argument("--stream", required=True, help="its name")
    parser.add_argument("--ca", required=True, help="PEM file")
    arguments = parser.parse_args()

    events = arguments.events
    old = re.sub("EntityPath=.*", "EntityPath=iothub-ehub-old-1-2", events)
    for string, group, place, condition, told in [
        (events, "$Default", "9000000000000", "com.microsoft:argument-error", "no event 9000000000000"),
        (events, "nobody", "-1", "amqp:not-found", "$Default"),
    ]:
        text = refused(arguments, string, group, place)
        assert condition in text and told in text, text

    # A question is asked again whatever the answer is, for 12 seconds by default.
    with EventHubConsumerClient.from_connection_string(
        old, "$Default", connection_verify=arguments.ca, retry_total=0
    ) as client:
        try:
            client.get_eventhub_properties()
        except Exception as error:  # pylint: disable=broad-except
            text = str(error).splitlines()[0]
        else:
            text = "no error"
        assert f"EntityPath={arguments.stream}" in text, text
    print("ok")


if __name__ == "__main__":
    main()
