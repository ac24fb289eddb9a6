import re
import time
from functools import partial
from pathlib import Path

from common import TOPIC, print_event, stopped
from confluent_kafka import Consumer


def print_change(kind, _consumer, partitions):
    for one in partitions:
        print(kind, int(time.time() * 1000), one.partition, sep="\t", flush=True)


consumer = Consumer(dict(re.findall(r"(?m)^([\w.]+)=(.*)", Path("librdkafka.properties").read_text())))
consumer.subscribe([TOPIC], on_assign=partial(print_change, "assigned"), on_revoke=partial(print_change, "revoked"))
while not stopped.is_set():
    if (event := consumer.poll(0.2)) is not None:
        assert not event.error(), event.error()
        _, timestamp = event.timestamp()
        print_event(event.partition(), event.offset(), timestamp, event.key(), event.headers(), event.value())
consumer.close()
