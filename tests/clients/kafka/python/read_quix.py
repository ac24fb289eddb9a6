import os
import re
from pathlib import Path

from common import GROUP, TOPIC, print_event
from quixstreams import Application, message_context
from quixstreams.kafka import ConnectionConfig


def print_row(body: bytes, key: bytes, timestamp: int, headers: list[tuple[str, bytes]]) -> None:
    context = message_context()
    print_event(context.partition, context.offset, timestamp, key, headers, body)


settings = dict(re.findall(r"(?m)^([\w.]+)=(.*)", Path("librdkafka.properties").read_text()))
broker = ConnectionConfig.from_librdkafka_dict(settings, ignore_extras=True)
application = Application(broker, consumer_group=GROUP, auto_offset_reset=os.environ["KAFKA_START"])
application.dataframe(application.topic(TOPIC, value_deserializer="bytes")).update(print_row, metadata=True)
application.run()
