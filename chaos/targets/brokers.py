"""Brokers: librdkafka's mock cluster, NATS JetStream, mosquitto and RabbitMQ."""

import asyncio
import json
import os
import ssl
import subprocess
import sys
import threading
from pathlib import Path

from server import MAX_BYTES, PASSWORD, USER, WRONG, Target, arrival, fault, program

DEVICE = "iothub-connection-device-id"


class Kafka(Target):
    """The mock keeps the last 5 MB of a partition in memory."""

    kind, durable = "kafka", False
    scheme = "kafkas"

    def start(self):
        command = [sys.executable, Path(__file__).with_name("kafka_mock.py"), self.host, self.scheme]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": open(self.folder / "log", "ab")}
        self.process = subprocess.Popen(command, cwd=self.folder, start_new_session=True, **pipes)
        self.brokers = self.process.stdout.readline().decode().split()

    def set(self, changes):
        """Changes the mock's `Behaviour`, given in JSON, and returns its `Counts`."""
        self.process.stdin.write(changes.encode() + b"\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def prepare(self):
        from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

        trust = {"security.protocol": "ssl", "ssl.ca.location": self.ca} if self.scheme == "kafkas" else {}
        self.consumer = Consumer({"bootstrap.servers": ",".join(self.brokers), "group.id": "test", "log_level": 0, "check.crcs": True} | trust)
        partitions = self.consumer.list_topics("events").topics["events"].partitions
        self.consumer.assign([TopicPartition("events", number, OFFSET_BEGINNING) for number in partitions])
        self.arrivals = []
        threading.Thread(target=self.collect, daemon=True).start()

    def collect(self):
        while True:
            for record in self.consumer.consume(1000, 0.2):
                if not record.error():
                    headers = {name: value.decode() for name, value in record.headers()}
                    self.arrivals.append(arrival(record.key().decode(), record.value().decode(), headers) | {"partition": record.partition()})

    def endpoint(self):
        url = ",".join(f"{self.scheme}://{broker}" for broker in self.brokers)
        trust = self.trust() if self.scheme == "kafkas" else {}
        return {"url": url, "topic": "events", "maxMessageSizeInBytes": MAX_BYTES} | trust

    def faults(self):
        return [
            fault({"url": f"kafkas://{self.host}:{self.free_port()}"}, "Transient", "refused"),
            fault({"topic": "absent"}, "NotFound", "absent"),
            fault({"url": f"kafka://{self.brokers[0]}", "caCertificate": None}, "Transient", "use kafkas://"),
            fault({"caCertificate": None}, "Transient", "invalid peer certificate"),
        ]

    def read(self):
        return list(self.arrivals)


class SmallKafka(Kafka):
    """Its topic takes less than a batch, and the endpoint does not say so."""

    def start(self):
        super().start()
        self.set(json.dumps({"max_batch_bytes": MAX_BYTES // 4}))

    def endpoint(self):
        return super().endpoint() | {"maxMessageSizeInBytes": None}


class Nats(Target):
    kind, once = "nats", True

    def command(self):
        where = ["-a", self.host, "-p", str(self.port), "-js", "-sd", "data", "--user", USER, "--pass", PASSWORD]
        return [program("nats-server"), *where, "--tls", "--tlscert", self.certificate, "--tlskey", self.key]

    def login(self):
        return {"tls": ssl.create_default_context(cafile=self.ca), "user": USER, "password": PASSWORD}

    def with_stream(self, work):
        import nats

        async def connected():
            client = await nats.connect(self.endpoint()["url"].split(",")[-1], **self.login())
            try:
                return await work(client.jetstream())
            finally:
                await client.close()

        return asyncio.run(connected())

    def prepare(self):
        limits = {"max_msg_size": MAX_BYTES, "duplicate_window": 3600}
        self.with_stream(lambda streams: streams.add_stream(name="events", subjects=["iot.*"], **limits))

    def endpoint(self):
        where = {"url": f"tls://{self.host}:{self.port}", "subject": "iot.{deviceId}"}
        return where | {"username": USER, "password": PASSWORD} | self.trust()

    def faults(self):
        return [
            fault({"password": WRONG}, "Unauthorized", "authorization violation"),
            fault({"subject": "absent"}, "NotFound", "subject absent: no stream found"),
        ]

    def read(self):
        async def everything(streams):
            count, found = (await streams.stream_info("events")).state.messages, []
            subscription = await streams.subscribe("iot.*", ordered_consumer=True)
            while len(found) < count:
                message = await subscription.next_msg(30)
                found.append(arrival(message.subject.removeprefix("iot."), message.data.decode(), message.headers))
            return found

        return self.with_stream(everything)


class Mosquitto(Target):
    """It asks for a client certificate as well as for a password."""

    kind, durable = "mqtt", False

    def command(self):
        subprocess.run([program("mosquitto_passwd"), "-c", "-b", self.folder / "passwords", USER, PASSWORD], check=True)
        lines = [f"listener {self.port} {self.host}", "password_file passwords", "max_queued_messages 0", "user root"]
        lines += [f"cafile {self.ca}", f"certfile {self.certificate}", f"keyfile {self.key}", "require_certificate true"]
        (self.folder / "mosquitto.conf").write_text("\n".join(lines) + "\n")
        return [program("mosquitto"), "-c", "mosquitto.conf"]

    def prepare(self):
        from paho.mqtt.client import Client

        self.arrivals = []
        self.client = Client()
        self.sign_in()
        self.client.on_message = lambda _client, _data, message: self.arrivals.append(message)
        self.client.connect(self.host, self.port, keepalive=600)
        self.client.loop_start()
        self.subscribe("iot/+")

    def subscribe(self, topics):
        """Adds a subscription."""
        subscribed = threading.Event()
        self.client.on_subscribe = lambda *_: subscribed.set()
        self.client.subscribe(topics, qos=0)
        assert subscribed.wait(90)

    def sign_in(self):
        self.client.username_pw_set(USER, PASSWORD)
        self.client.tls_set(self.ca, self.pki / "node-1.pem", self.pki / "node-1-key.pem")

    def endpoint(self):
        where = {"url": f"mqtts://{self.host}:{self.port}", "topic": "iot/{deviceId}"}
        shown = {"clientCertificate": (self.pki / "node-1.pem").read_text(), "clientKey": (self.pki / "node-1-key.pem").read_text()}
        how = {"encoding": "JSON", "maxMessageSizeInBytes": MAX_BYTES}
        return where | shown | how | {"username": USER, "password": PASSWORD} | self.trust()

    def faults(self):
        return [fault({"password": WRONG}, "Unauthorized", "not authorized")]

    def read(self):
        records = [(message.topic.removeprefix("iot/"), json.loads(message.payload)) for message in list(self.arrivals)]
        return [arrival(device, json.dumps(record["Body"]), record["Properties"]) for device, record in records]


class Rabbit(Target):
    kind = "amqp"

    def begin(self):
        self.arrivals, self.epmd_port = [], str(self.free_port())
        settings = self.settings() | {"listeners.ssl.1": f"{self.host}:{self.port}", "max_message_size": MAX_BYTES}
        settings |= {"ssl_options.certfile": self.certificate, "ssl_options.keyfile": self.key}
        settings |= {"default_user": USER, "default_pass": PASSWORD, "disk_free_limit.absolute": 1000}
        (self.folder / "rabbitmq.conf").write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
        (self.folder / "plugins").write_text("[].")
        names = {"CONFIG_FILE": "rabbitmq.conf", "ENABLED_PLUGINS_FILE": "plugins", "MNESIA_BASE": "data", "LOG_BASE": "logs"}
        self.environment = {f"RABBITMQ_{name}": str(self.folder / file) for name, file in names.items()}
        self.environment |= {"RABBITMQ_NODENAME": "rabbit@localhost", "RABBITMQ_DIST_PORT": str(self.free_port())}
        self.environment |= {"HOME": str(self.folder), "ERL_EPMD_PORT": self.epmd_port, "ERL_EPMD_ADDRESS": "127.0.0.1"}
        super().begin()

    def settings(self):
        return {"listeners.tcp": "none"}

    def command(self):
        return [program("rabbitmq-server")]

    def kill(self):
        """Erlang's name server has left the process group."""
        super().kill()
        if self.process:
            stop = [program("erl"), "-noshell", "-eval", 'os:cmd("epmd -kill"), halt().']
            subprocess.run(stop, env=os.environ | self.environment, check=False)

    def channel(self):
        import pika

        trust = pika.SSLOptions(ssl.create_default_context(cafile=self.ca), self.host)
        login = pika.PlainCredentials(USER, PASSWORD)
        return pika.BlockingConnection(pika.ConnectionParameters(self.host, self.port, credentials=login, ssl_options=trust)).channel()

    def prepare(self):
        self.channel().queue_declare("events", durable=True, arguments={"x-queue-type": "quorum"})

    def endpoint(self):
        where = {"url": f"amqps://{self.host}:{self.port}", "address": "/queues/events"}
        return where | {"username": USER, "password": PASSWORD} | self.trust()

    def faults(self):
        return [
            fault({"password": WRONG}, "Unauthorized", "rejected the user name"),
            fault({"address": "/queues/absent"}, "NotFound", "/queues/absent"),
        ]

    def read(self):
        channel = self.channel()
        channel.basic_qos(prefetch_count=1000)
        for method, properties, body in channel.consume("events", inactivity_timeout=1):
            if method is None:
                break
            self.note(properties, body)
            channel.basic_ack(method.delivery_tag)
        channel.connection.close()
        return self.arrivals

    def note(self, properties, body):
        self.arrivals.append(arrival(properties.headers[DEVICE], body.decode(), {name: str(value) for name, value in properties.headers.items()}))


class RabbitAsServiceBus(Rabbit):
    """The same broker behind a connection string of Azure."""

    kind = "serviceBusQueues"

    def endpoint(self):
        text = f"Endpoint=sb://{self.host}:{self.port}/;SharedAccessKeyName={USER};SharedAccessKey={PASSWORD}"
        return {"connectionString": f"{text};EntityPath=/queues/events"} | self.trust()

    def faults(self):
        return []
