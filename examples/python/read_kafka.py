"""Prints events as a member of a Kafka consumer group, until Ctrl-C."""

import argparse
import contextlib
import math
import sys
from pathlib import Path

from confluent_kafka import Consumer

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("config", type=Path, help="a file with the output of `roost kafka config`")
parser.add_argument("--topic", default="roost", help="the first label of the hub's name")
parser.add_argument("--group", default="analytics")
parser.add_argument("--count", type=int, default=math.inf, help="stop after this many events")
options = parser.parse_args()
lines = options.config.read_text().splitlines()
properties = dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))

consumer = Consumer(
    {
        **properties,
        "group.id": options.group,
        "group.protocol": "consumer",
        "auto.offset.reset": "earliest",  # where a new group starts
        "enable.auto.offset.store": False,  # commit only what has been processed
    }
)
consumer.subscribe([options.topic])
with contextlib.closing(consumer), contextlib.suppress(KeyboardInterrupt):
    processed = 0
    while processed < options.count:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            sys.exit(str(message.error()))
        print(f"{message.partition()}/{message.offset()}", message.key(), message.value())
        consumer.store_offsets(message)  # committed every five seconds, and on closing
        processed += 1
