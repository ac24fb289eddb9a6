"""The consumer of confluent-kafka, which wraps librdkafka. Each `open` adds a member to a group."""

import os
import threading
from types import SimpleNamespace

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from protocol import emit, serve

# As in Java.
CALL_TIMEOUT = 60
# The errors that an outage or a rebalance causes. The next commit replaces the failed one.
TEMPORARY_ERRORS = {
    KafkaError._ALL_BROKERS_DOWN,
    KafkaError._ASSIGNMENT_LOST,
    KafkaError._TIMED_OUT,
    KafkaError._TIMED_OUT_QUEUE,
    KafkaError._TRANSPORT,
    KafkaError._WAIT_COORD,
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.REBALANCE_IN_PROGRESS,
    KafkaError.STALE_MEMBER_EPOCH,
}


def open_member(request: SimpleNamespace) -> None:
    settings = {
        "sasl.username": "$ConnectionString",
        "sasl.password": request.connection_string,
        "ssl.ca.location": os.environ["SSL_CERT_FILE"],
        "error_cb": lambda error: emit("fault" if error.fatal() else "status", request.name, error),
    }
    consumer = Consumer(request.settings | settings)
    consumer.subscribe([request.topic])
    threading.Thread(target=follow, args=[consumer, request.name]).start()


def follow(consumer: Consumer, name: str) -> None:
    try:
        while True:
            timeout = 1
            while (message := consumer.poll(timeout)) is not None:
                if message.error():
                    raise KafkaException(message.error())
                emit("fetched", name, f"{message.partition()} {message.offset()}")
                emit("read", name, message.value().decode())
                timeout = 0
            if consumer.assignment():
                commit(consumer, name)
    except Exception as error:
        emit("fault", name, repr(error))


def commit(consumer: Consumer, name: str) -> None:
    try:
        emit_offsets(name, consumer.committed(consumer.assignment(), CALL_TIMEOUT))
        emit_offsets(name, [partition for partition in consumer.commit(asynchronous=False) if partition.offset >= 0])
    except KafkaException as error:
        if error.args[0].code() in TEMPORARY_ERRORS:
            emit("status", name, repr(error))
        elif error.args[0].code() != KafkaError._NO_OFFSET:
            raise


def emit_offsets(name: str, partitions: list[TopicPartition]) -> None:
    for partition in partitions:
        if partition.error:
            raise KafkaException(partition.error)
        emit("committed", name, f"{partition.partition} {max(0, partition.offset)}")


serve(open=open_member)
