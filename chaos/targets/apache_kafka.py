"""Three brokers of Apache Kafka with TLS, SCRAM and rights. Kafka's Java clients administer and read them."""

import ctypes
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from server import MAX_BYTES, PASSWORD, PR_SET_PDEATHSIG, USER, WRONG, Target, fault, program

HERE = Path(__file__).resolve().parent
BROKERS = (1, 2, 3)
# The security protocol of each listener. On MISADVERTISED, broker 1 advertises a port on which nothing listens.
LISTENERS = {
    "CONTROLLER": "PLAINTEXT",
    "INTERNAL": "PLAINTEXT",
    "SCRAM": "SASL_SSL",
    "MISADVERTISED": "SASL_SSL",
    "MUTUAL": "SSL",
}
CLUSTER_ID = "cm9vc3Qta2Fma2EtdGVzdA"
START_SECONDS = 180
Fields = dict[str, Any]


def end_with_parent() -> None:
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def certificates_of(path: Path | str) -> str:
    """The content of a PEM file without the revocation list that follows its certificates."""
    return Path(path).read_text().split("-----BEGIN X509 CRL-----")[0]


class ApacheKafka(Target):
    """The topic `events` has three partitions with three replicas, and the endpoint's user may only write to it."""

    kind = "kafka"
    # Without the optimizing compiler, the brokers are ready sooner and take less CPU time in a short test.
    java_options: tuple[str, ...] = ("-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
    topic_settings: tuple[str, ...] = (f"max.message.bytes={MAX_BYTES}",)
    # The broker that has lost the controllers, which only `RelayedKafka` can bring about.
    cut_off: int | None = None

    def __init__(self, folder: Path, host: str, pki: Path):
        super().__init__(folder, host, pki)
        self.brokers: dict[int, subprocess.Popen[bytes]] = {}
        self.client: subprocess.Popen[str] | None = None
        free = {self.port}
        while len(free) <= len(BROKERS) * len(LISTENERS):
            free.add(self.free_port())
        free.remove(self.port)
        self.ports = {(broker, listener): free.pop() for broker in BROKERS for listener in LISTENERS}

    def begin(self) -> None:
        program("mvn")
        class_path = subprocess.check_output([HERE.parents[1] / "scripts/kafka-env.sh"], text=True).strip()
        self.java = [program("java"), *self.java_options, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
        self.java += ["-cp", class_path]
        (self.folder / "keys.pem").write_text(Path(self.key).read_text() + certificates_of(self.certificate))
        (self.folder / "trusted.pem").write_text(certificates_of(self.ca))
        for broker in BROKERS:
            lines = [f"{name}={value}\n" for name, value in self.settings(broker).items()]
            (self.folder / f"{broker}.properties").write_text("".join(lines))
        storage_tool = ["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c"]
        formatting = [self.spawn(broker, storage_tool) for broker in BROKERS]
        if any(process.wait() for process in formatting):
            raise RuntimeError(self.logs())
        self.up()
        self.wait_for(lambda: self.tool(f"user {USER} {PASSWORD}") is None)
        self.topic(" ".join(["events", "3", *self.topic_settings]))

    def settings(self, broker: int) -> Fields:
        addresses = {listener: self.address(broker, listener) for listener in LISTENERS}
        advertised = addresses | ({"MISADVERTISED": f"{self.host}:{self.port}"} if broker == 1 else {})
        advertised["CONTROLLER"] = self.controller_address(broker)
        # Before Kafka 3.9, a controller must not advertise its address.
        if "3" < os.environ.get("KAFKA_VERSION", "") < "3.9":
            del advertised["CONTROLLER"]
        login = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
        return {
            "process.roles": "broker,controller",
            "node.id": broker,
            "log.dirs": f"data-{broker}",
            "controller.quorum.voters": ",".join(f"{one}@{self.controller_address(one)}" for one in BROKERS),
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "INTERNAL",
            "listeners": ",".join(f"{name}://{address}" for name, address in addresses.items()),
            "advertised.listeners": ",".join(f"{name}://{address}" for name, address in advertised.items()),
            "listener.security.protocol.map": ",".join(f"{name}:{kind}" for name, kind in LISTENERS.items()),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": "keys.pem",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": "trusted.pem",
            "listener.name.mutual.ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "listener.name.scram.scram-sha-512.sasl.jaas.config": login,
            "listener.name.misadvertised.scram-sha-512.sasl.jaas.config": login,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            # The listeners without a login are for the brokers and for the tool.
            "super.users": "User:ANONYMOUS",
            "min.insync.replicas": 2,
            "log.cleaner.dedupe.buffer.size": 2 << 20,
            "num.network.threads": 1,
            "num.io.threads": 2,
        }

    def address(self, broker: int, listener: str) -> str:
        return f"{self.host}:{self.ports[broker, listener]}"

    def controller_address(self, broker: int) -> str:
        return self.address(broker, "CONTROLLER")

    def url(self, listener: str = "SCRAM") -> str:
        return ",".join(f"kafkas://{self.address(broker, listener)}" for broker in BROKERS)

    def endpoint(self) -> Fields:
        login = {"username": USER, "password": PASSWORD, "mechanism": "SCRAM-SHA-512"}
        return {"url": self.url(), "topic": "events", **login, **self.trust()}

    def faults(self) -> list[Fields]:
        return [
            fault({"password": WRONG}, "Unauthorized", "SCRAM-SHA-512"),
            fault({"topic": "forbidden"}, "Unauthorized", "Write"),
            fault({"caCertificate": None}, "Transient", "UnknownIssuer"),
        ]

    def spawn(self, broker: int, command: list[str]) -> subprocess.Popen[bytes]:
        with open(self.folder / f"{broker}.log", "ab") as log:
            return subprocess.Popen(
                [*self.java, *command, f"{broker}.properties"],
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=end_with_parent,
            )

    def logs(self) -> str:
        return "\n".join(f"{path.name}:\n{path.read_text()[-2000:]}" for path in sorted(self.folder.glob("*.log")))

    def tool(self, line: str) -> Any:
        """Runs a command of KafkaTool.java."""
        if not self.client:
            servers = ",".join(self.address(broker, "INTERNAL") for broker in BROKERS if broker != self.cut_off)
            with open(self.folder / "tool.log", "ab") as log:
                self.client = subprocess.Popen(
                    [*self.java, str(HERE / "KafkaTool.java"), servers],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=log,
                    encoding="utf-8",
                )
        assert self.client.stdin and self.client.stdout
        print(line, file=self.client.stdin, flush=True)
        answer = json.loads(self.client.stdout.readline())
        if "error" in answer:
            raise RuntimeError(f"{line}: {answer['error']}")
        return answer["result"]

    def wait_for(self, condition: Callable[[], bool]) -> None:
        """Waits until the condition holds. Meanwhile the tool's commands may fail."""
        deadline = time.monotonic() + START_SECONDS
        error = None
        while time.monotonic() < deadline and all(broker.poll() is None for broker in self.brokers.values()):
            try:
                if condition():
                    return
            except RuntimeError as failure:
                error = failure
            time.sleep(0.2)
        raise RuntimeError(self.logs()) from error

    def topic(self, line: str) -> None:
        """Creates a topic, `NAME PARTITIONS [SETTING=VALUE]…`, and lets the endpoint's user write to it."""
        name = line.split()[0]
        self.tool(f"allow {USER} {name}")
        self.wait_for(lambda: self.tool(f"topic {line}") is None)
        self.until_in_sync(name)

    def until_in_sync(self, topic: str) -> None:
        self.wait_for(lambda: bool(self.tool(f"in-sync {topic}") == len(BROKERS)))

    def read(self, topic: str = "events") -> list[Fields]:
        records: list[Fields] = []

        def attempt() -> bool:
            records[:] = self.tool(f"read {topic}")
            return True

        self.wait_for(attempt)
        return records

    def chosen(self, broker: str) -> list[int]:
        return [int(broker)] if broker else list(BROKERS)

    def up(self, broker: str = "") -> None:
        """Starts one broker, or all."""
        for number in self.chosen(broker):
            self.brokers[number] = self.spawn(number, ["kafka.Kafka"])

    def down(self, broker: str = "") -> None:
        """Kills one broker, or all."""
        for number in self.chosen(broker):
            if process := self.brokers.pop(number, None):
                process.kill()
                process.wait()

    def freeze(self, broker: str = "") -> None:
        for number in self.chosen(broker):
            os.kill(self.brokers[number].pid, signal.SIGSTOP)

    def thaw(self, broker: str = "") -> None:
        for number in self.chosen(broker):
            os.kill(self.brokers[number].pid, signal.SIGCONT)

    def kill(self) -> None:
        self.down()
        self.stop_tool()

    def stop_tool(self) -> None:
        if self.client:
            self.client.kill()
            self.client.wait()
            self.client = None
