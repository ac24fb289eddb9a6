"""Runs a real server as the endpoint of a route, and reads it back with a client that is not the hub's.

    python chaos/targets KIND HOST PKI

The server listens on HOST with `server.pem` of the folder PKI. The first line printed describes the endpoint, or is
`{"missing": PROGRAM}`. Then each line read calls a method of the target (`down`, `up`, `read`, `sql STATEMENT`), and
is answered with one line of JSON. When standard input ends, the server and its data go.
"""

import json
import logging
import os
import sys
import tempfile
from pathlib import Path

import apache_kafka
import brokers
import databases
import files
import nats_releases
import variants
import webhook
from server import Missing

KINDS = {
    "webhook": webhook.Webhook,
    "webhook-batches": webhook.BatchedWebhook,
    "folder": files.Folder,
    "minio": files.Minio,
    "azurite": files.Azurite,
    "postgresql": databases.Postgres,
    "influxdb": databases.Influx,
    "kafka": brokers.Kafka,
    "small-kafka": brokers.SmallKafka,
    "apache-kafka": apache_kafka.ApacheKafka,
    "nats": brokers.Nats,
    "mosquitto": brokers.Mosquitto,
    "rabbitmq": brokers.Rabbit,
    "service-bus": brokers.RabbitAsServiceBus,
    "plain-kafka": variants.PlainKafka,
    "self-signed-kafka": variants.SelfSignedKafka,
    "locked-minio": variants.LockedMinio,
    "plain-nats": variants.PlainNats,
    "nats-credentials": variants.NatsWithCredentials,
    "plain-mosquitto": variants.PlainMosquitto,
    "old-mqtt": variants.OldMqtt,
    "plain-influxdb": variants.PlainInflux,
    "self-signed-postgresql": variants.SelfSignedPostgres,
    "pgbouncer": variants.PgBouncer,
    "nginx": variants.Nginx,
    "classic-rabbitmq": variants.ClassicRabbit,
    "small-rabbitmq": variants.SmallRabbit,
    "tls-first-nats": nats_releases.TlsFirstNats,
    **nats_releases.CLUSTERS,
}


def answer(document) -> None:
    print(json.dumps(document), flush=True)


def main() -> None:
    kind, host, pki = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix=f"roost-{kind}-", ignore_cleanup_errors=True) as folder:
        target = KINDS[kind](Path(folder), host, Path(pki))
        try:
            target.begin()
            answer(target.describe())
            for line in sys.stdin:
                word, *arguments = line.strip().split(" ", 1)
                answer(getattr(target, word)(*arguments))
        except Missing as missing:
            answer({"missing": str(missing)})
        finally:
            target.kill()


logging.disable(logging.WARNING)
main()
# The clients' threads would wait for their servers.
os._exit(0)
