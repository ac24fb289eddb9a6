"""The same servers as people also run them: without TLS, behind a pooler or a proxy, with limits."""

import base64
import binascii
import json
import subprocess
import threading
import time
from pathlib import Path
from typing import Any

import brokers
import databases
import files
import webhook
from server import MAX_BYTES, PASSWORD, USER, Target, fault, program

Fields = dict[str, Any]


class Fronted:
    """A target with a second program before it, which listens on `front_port`."""

    front: subprocess.Popen[bytes] | None = None
    folder: Path
    user: str | None

    def start_front(self, command: list[str]) -> None:
        with open(self.folder / "log", "ab") as log:
            self.front = subprocess.Popen(command, cwd=self.folder, user=self.user, stdout=log, stderr=log)

    def kill_front(self) -> None:
        if self.front:
            self.front.kill()
            self.front.wait()


def sign_itself(target: Target) -> None:
    """Replaces a target's certificate by the one that `openssl req -x509` makes."""
    request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=server"]
    request += ["-addext", f"subjectAltName=IP:{target.host}"]
    request += ["-keyout", str(target.key), "-out", str(target.certificate)]
    subprocess.run([program("openssl"), *request], check=True, capture_output=True)


class SelfSignedKafka(brokers.Kafka):
    def begin(self) -> None:
        self.other_trust = self.trust()
        sign_itself(self)
        self.ca = self.certificate
        super().begin()

    def faults(self) -> list[Fields]:
        return [fault(self.other_trust, "Transient", "invalid peer certificate")]


class LockedMinio(files.Minio):
    """Its bucket has Object Lock, and keeps every file for a day."""

    def prepare(self) -> None:
        from minio.objectlockconfig import DAYS, ObjectLockConfig

        self.client().make_bucket("events", object_lock=True)
        self.client().set_object_lock_config("events", ObjectLockConfig("COMPLIANCE", 1, DAYS))

    def faults(self) -> list[Fields]:
        return []


class PlainKafka(brokers.Kafka):
    scheme = "kafka"

    def faults(self) -> list[Fields]:
        return []


class PlainNats(brokers.Nats):
    """Two further users lack one right each."""

    def command(self) -> list[str]:
        users: list[Fields] = [
            {"user": USER},
            {"user": "mute", "permissions": {"publish": {"deny": "iot.>"}}},
            {"user": "deaf", "permissions": {"subscribe": {"deny": "_INBOX.>"}}},
        ]
        return self.with_settings({"authorization": {"users": [user | {"password": PASSWORD} for user in users]}})

    def with_settings(self, settings: Fields) -> list[str]:
        (self.folder / "nats.conf").write_text(json.dumps(settings))
        return [program("nats-server"), "-a", self.host, "-p", str(self.port), "-js", "-sd", "data", "-c", "nats.conf"]

    def login(self) -> Fields:
        return {"user": USER, "password": PASSWORD}

    def endpoint(self) -> Fields:
        url = f"nats://{self.host}:{self.free_port()},nats://{self.host}:{self.port}"
        return {"url": url, "subject": "iot.{deviceId}", "username": USER, "password": PASSWORD}

    def faults(self) -> list[Fields]:
        only = f"nats://{self.host}:{self.port}"
        return [
            fault({"url": only, "username": "mute"}, "Unauthorized", "Permissions Violation for Publish"),
            fault({"url": only, "username": "deaf"}, "Unauthorized", "Permissions Violation for Subscription"),
            fault({"url": only.replace("nats", "tls")}, "Transient", "has no TLS"),
        ]


class NatsKey:
    """An Ed25519 key in the text form of NATS, whose first letter tells its role."""

    def __init__(self, role: str):
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

        self.key = Ed25519PrivateKey.generate()
        prefix = (ord(role) - ord("A")) << 3
        self.public = self.text(bytes([prefix]) + self.key.public_key().public_bytes_raw())
        self.seed = self.text(bytes([18 << 3 | prefix >> 5, (prefix & 31) << 3]) + self.key.private_bytes_raw())

    @staticmethod
    def text(raw: bytes) -> str:
        return base64.b32encode(raw + binascii.crc_hqx(raw, 0).to_bytes(2, "little")).decode().rstrip("=")

    def sign(self, text: str) -> bytes:
        return base64.urlsafe_b64encode(self.key.sign(text.encode())).rstrip(b"=")

    def issue(self, subject: NatsKey, claims: Fields) -> str:
        body = {"iat": int(time.time()), "iss": self.public, "sub": subject.public, "nats": claims | {"version": 2}}
        parts = [json.dumps(part).encode() for part in ({"typ": "JWT", "alg": "ed25519-nkey"}, body)]
        signed = b".".join(base64.urlsafe_b64encode(part).rstrip(b"=") for part in parts).decode()
        return f"{signed}.{self.sign(signed).decode()}"


class NatsWithCredentials(PlainNats):
    def command(self) -> list[str]:
        operator, system, account, self.person = (NatsKey(role) for role in "OAAU")
        unlimited = dict.fromkeys(["subs", "data", "payload"], -1)
        limits = unlimited | dict.fromkeys(["conn", "disk_storage", "streams", "consumer"], -1)
        self.jwt = account.issue(self.person, {"type": "user"} | unlimited)
        accounts = {
            system.public: operator.issue(system, {"type": "account"}),
            account.public: operator.issue(account, {"type": "account", "limits": limits}),
        }
        trust = {"operator": operator.issue(operator, {"type": "operator"}), "system_account": system.public}
        return self.with_settings(trust | {"resolver": "MEMORY", "resolver_preload": accounts})

    def login(self) -> Fields:
        return {"user_jwt_cb": self.jwt.encode, "signature_cb": self.person.sign}

    def credentials(self, key: NatsKey) -> str:
        blocks = [("NATS USER JWT", self.jwt), ("USER NKEY SEED", key.seed)]
        return "\r\n".join(f"-----BEGIN {name}-----\r\n{text}\r\n------END {name}------\r\n" for name, text in blocks)

    def endpoint(self) -> Fields:
        where = {"url": f"nats://{self.host}:{self.port}", "subject": "iot.{deviceId}"}
        return where | {"credentials": self.credentials(self.person)}

    def faults(self) -> list[Fields]:
        return [fault({"credentials": self.credentials(NatsKey("U"))}, "Unauthorized", "authorization violation")]


class PlainMosquitto(brokers.Mosquitto):
    """The endpoint does not know its limit of size, and may write below `iot` only. Version 5 tells it both."""

    def command(self) -> list[str]:
        command: list[str] = super().command()
        self.plain_port = self.free_port()
        (self.folder / "rights").write_text(f"user {USER}\ntopic readwrite iot/#\n")
        with open(self.folder / "mosquitto.conf", "a") as settings:
            settings.write(f"listener {self.plain_port} {self.host}\nmax_packet_size {MAX_BYTES}\nacl_file rights\n")
        return command

    def endpoint(self) -> Fields:
        where = {"url": f"mqtt://{self.host}:{self.plain_port}", "topic": "iot/{deviceId}", "encoding": "JSON"}
        return where | {"username": USER, "password": PASSWORD}

    def faults(self) -> list[Fields]:
        forbidden = {"topic": "forbidden", "encoding": None}
        return [fault(forbidden, "InternalError", "not authorized") | {"setAside": 2}]


class OldMqtt(brokers.Mosquitto):
    """The MQTT listener of NATS, which knows version 3.1.1 only."""

    def command(self) -> list[str]:
        mqtt = {"listen": f"{self.host}:{self.port}"}
        (self.folder / "nats.conf").write_text(json.dumps({"server_name": "old", "mqtt": mqtt}))
        where = ["-a", self.host, "-p", str(self.free_port())]
        return [program("nats-server"), *where, "-js", "-sd", "data", "-c", "nats.conf"]

    def sign_in(self) -> None:
        """It asks for nothing."""

    def endpoint(self) -> Fields:
        where = {"url": f"mqtt://{self.host}:{self.port}?client_id=hub-{{partition}}", "topic": "iot/{deviceId}"}
        return where | {"encoding": "JSON", "maxMessageSizeInBytes": MAX_BYTES}

    def faults(self) -> list[Fields]:
        return []


class SelfSignedPostgres(databases.Postgres):
    """Its certificate is the one that `openssl req -x509` makes."""

    def begin(self) -> None:
        sign_itself(self)
        super().begin()

    def endpoint(self) -> Fields:
        url = f"{self.url()}?sslmode=require&channel_binding=require&connect_timeout=10&application_name=hub"
        return {"url": url, "table": "events", "caCertificate": Path(self.certificate).read_text()}

    def faults(self) -> list[Fields]:
        return [fault(self.trust(), "Transient", "invalid peer certificate")]


class PgBouncer(Fronted, databases.Postgres):
    """It pools by transaction, has no TLS, and discards a session's statements after each transaction."""

    def begin(self) -> None:
        pooler = program("pgbouncer")
        super().begin()
        self.front_port = self.free_port()
        (self.folder / "users").write_text(f'"{USER}" "{PASSWORD}"\n')
        lines = ["[databases]", f"* = host={self.host} port={self.port}", "[pgbouncer]", "pool_mode = transaction"]
        lines += [f"listen_addr = {self.host}", f"listen_port = {self.front_port}", "unix_socket_dir ="]
        lines += ["auth_type = scram-sha-256", "auth_file = users", "server_reset_query_always = 1"]
        (self.folder / "pgbouncer.ini").write_text("\n".join(lines) + "\n")
        self.start_front([pooler, "pgbouncer.ini"])

    def kill(self) -> None:
        self.kill_front()
        super().kill()

    def endpoint(self) -> Fields:
        return {"url": self.url().replace(str(self.port), str(self.front_port)) + "?sslmode=prefer", "table": "events"}

    def faults(self) -> list[Fields]:
        return []


class Nginx(Fronted, webhook.Webhook):
    """The webhook behind a proxy without TLS that lets ten requests a second through."""

    def begin(self) -> None:
        proxy = program("nginx")
        super().begin()
        self.front_port, self.tls_port = self.free_port(), self.free_port()
        temporary = " ".join(f"{use}_temp_path {use};" for use in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])
        (self.folder / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{
                access_log off; {temporary}
                limit_req_zone $server_port zone=all:1m rate=10r/s;
                server {{
                    listen {self.host}:{self.front_port};
                    listen {self.host}:{self.tls_port} ssl;
                    ssl_certificate {self.certificate}; ssl_certificate_key {self.key};
                    location /in {{ limit_req zone=all burst=5 nodelay; proxy_pass https://{self.host}:{self.port}; }}
                    location /old {{ return 308 /in/; }}
                }}
            }}
        """)
        self.start_front([proxy, "-p", str(self.folder), "-c", "nginx.conf", "-e", "stderr"])

    def kill(self) -> None:
        self.kill_front()
        super().kill()

    def endpoint(self) -> Fields:
        url = f"http://{self.host}:{self.front_port}/in?code={PASSWORD}"
        return {"url": url, "token": PASSWORD, "signingKey": webhook.SIGNING_KEY}

    def faults(self) -> list[Fields]:
        return [
            fault({"url": f"http://{self.host}:{self.tls_port}/in"}, "InternalError", "400 Bad Request"),
            fault({"url": f"http://{self.host}:{self.front_port}/old"}, "NotFound", "/in/, and redirects are not"),
        ]


class PlainInflux(databases.Influx):
    scheme = "http"

    def endpoint(self) -> Fields:
        return {"url": self.url(), "username": USER, "password": PASSWORD}

    def faults(self) -> list[Fields]:
        return [fault({"url": self.url().replace("db=", "bucket=")}, "InternalError", "database is required")]


class ClassicRabbit(brokers.Rabbit):
    """Its queue is a classic one. Arrivals also have the field `content_type` of AMQP 0-9-1."""

    def prepare(self) -> None:
        self.channel().queue_declare("events", durable=True, arguments={"x-queue-type": "classic"})

    def note(self, properties: Any, body: bytes) -> None:
        properties.headers["content_type"] = properties.content_type
        super().note(properties, body)


class SmallRabbit(brokers.Rabbit):
    """Without TLS. Its queue holds five messages, rejects further ones, and is emptied twice a second."""

    def settings(self) -> Fields:
        self.plain_port = self.free_port()
        return {"listeners.tcp.1": f"{self.host}:{self.plain_port}"}

    def prepare(self) -> None:
        channel = self.channel()
        channel.queue_declare("events", durable=True, arguments={"x-max-length": 5, "x-overflow": "reject-publish"})
        threading.Thread(target=self.empty, args=[channel], daemon=True).start()

    def empty(self, channel: Any) -> None:
        while True:
            time.sleep(0.5)
            for _ in range(5):
                method, properties, body = channel.basic_get("events", auto_ack=True)
                if method:
                    self.note(properties, body)

    def endpoint(self) -> Fields:
        where = {"url": f"amqp://{self.host}:{self.plain_port}?capability=queue", "address": "/queues/events"}
        return where | {"username": USER, "password": PASSWORD}

    def faults(self) -> list[Fields]:
        return [fault({"url": f"amqp://{self.host}:{self.plain_port}/absent"}, "NotFound", "virtual host absent")]

    def read(self) -> list[Fields]:
        return list(self.arrivals)
