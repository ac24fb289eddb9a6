"""The settings and the output of the Python readers."""

import os
import signal
import ssl
import threading

BROKER, TOPIC, GROUP, PASSWORD = (os.environ[f"KAFKA_{name}"] for name in ["BROKER", "TOPIC", "GROUP", "PASSWORD"])
# kafka-python and aiokafka have the same options.
OPTIONS = {
    "bootstrap_servers": BROKER,
    "security_protocol": "SASL_SSL",
    "ssl_context": ssl.create_default_context(),
    "sasl_mechanism": "PLAIN",
    "sasl_plain_username": "$ConnectionString",
    "sasl_plain_password": PASSWORD,
    "group_id": GROUP,
    "auto_offset_reset": os.environ["KAFKA_START"],
}

stopped = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopped.set())


def print_event(partition, offset, time, key, headers, body):
    pairs = ",".join(f"{name}={value.decode()}" for name, value in headers)
    print("event", partition, offset, time, key.decode(), pairs, body.decode(), sep="\t", flush=True)


def print_batches(batches):
    for batch in batches.values():
        for record in batch:
            print_event(record.partition, record.offset, record.timestamp, record.key, record.headers, record.value)
