#!/usr/bin/env python3
"""Measures device streams and `roost tunnel`, beside nginx as a relay that only copies TLS bytes."""

import argparse
import filecmp
import http.client
import json
import os
import queue
import resource
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from statistics import median
from urllib.parse import parse_qs, urlsplit

from paho.mqtt.client import Client, MQTTMessage
from side_by_side.processes import resident_bytes
from side_by_side.systems import Roost

NODES = ["127.0.30.1", "127.0.30.2", "127.0.30.3"]
RELAY_PORT, SINK_PORT, SSH_PORT = 30443, 30444, 30422
BLOCK = bytes(65528)
# A binary frame whose mask is zero, so that Python need not mask it. The hub unmasks it like any other.
FRAME = struct.pack("!BBHI", 0x82, 0xFE, len(BLOCK), 0) + BLOCK
WARM_UP_SECONDS = 1.0

Ends = tuple[socket.socket, socket.socket]


def background(work: Callable[[], object]) -> threading.Thread:
    """Runs work on a thread, until its sockets are closed at the latest."""

    def run() -> None:
        with suppress(OSError):
            work()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def megabytes_per_second(ends: Ends, block: bytes, seconds: float) -> float:
    """Sends as fast as the other end receives, and closes both."""
    sender, receiver = ends

    def send() -> None:
        while True:
            sender.sendall(block)

    def receive(duration: float) -> float:
        buffer, count, begin = bytearray(1 << 18), 0, time.monotonic()
        while (elapsed := time.monotonic() - begin) < duration:
            if not (received := receiver.recv_into(buffer)):
                raise SystemExit("the connection ended during the measurement")
            count += received
        return count / elapsed / 1e6

    sending = background(send)
    with closing(sender), closing(receiver):
        receive(WARM_UP_SECONDS)
        rate = receive(seconds)
        # Of the plain socket: the sending thread may be inside TLS.
        socket.socket.shutdown(sender, socket.SHUT_RDWR)
        sending.join()
        return rate


def delaying_proxy(node: str, one_way_seconds: float) -> str:
    """Starts a proxy to a node that delays every byte in each direction, and returns its address."""
    listener = socket.create_server((node, 0))

    def delay(source: socket.socket, target: socket.socket) -> None:
        under_way: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

        def read() -> None:
            while data := source.recv(1 << 18):
                under_way.put((time.monotonic() + one_way_seconds, data))

        def write() -> None:
            while True:
                due, data = under_way.get()
                time.sleep(max(0.0, due - time.monotonic()))
                target.sendall(data)

        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        background(read)
        background(write)

    def accept() -> None:
        while True:
            client, hub = listener.accept()[0], socket.create_connection((node, 443))
            delay(client, hub)
            delay(hub, client)

    background(accept)
    return f"{node}:{listener.getsockname()[1]}"


@contextmanager
def running(command: list[str], ready: str, connection_string: str = "") -> Iterator[str]:
    """Runs a process, from the line of its output that contains `ready`. Yields that line."""
    environment = os.environ | {"ROOST_CONNECTION_STRING": connection_string}
    process = subprocess.Popen(command, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    try:
        output = process.stdout or sys.exit("no output")
        line = next((line for line in output if ready in line), None) or sys.exit(f"{command[:2]} did not start")
        background(output.read)
        yield line
    finally:
        process.terminate()
        process.wait()


class Bench:
    def __init__(self, binaries: Path, hub: Roost, stack: ExitStack) -> None:
        self.binaries, self.hub, self.stack = binaries, hub, stack
        self.tls = ssl.create_default_context(cafile=hub.folder / "ca.pem")
        self.roost("hub", "set", "tunnels.max_per_device=1000", "tunnels.max_new_per_second=1000")
        self.roost("device", "create", "bench")
        self.token = self.roost("sas")
        self.sink = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.offers: queue.SimpleQueue[dict[str, list[str]]] = queue.SimpleQueue()
        self.connect_device()
        allow = f"sink={self.sink.getsockname()[1]},22={SSH_PORT}"
        agent = self.command("agent", "--allow", allow, "--via", NODES[0], "--ca", str(hub.folder / "ca.pem"))
        stack.enter_context(running(agent, " connected ", self.roost("device", "connection-string", "bench")))
        self.start_relay()

    def command(self, *words: str) -> list[str]:
        return [str(self.binaries / "roost"), *words]

    def roost(self, *words: str) -> str:
        return subprocess.check_output(self.command(*words), text=True).strip()

    def connect_device(self) -> None:
        """Connects a device that accepts every stream."""

        def accept(client: Client, _: object, message: MQTTMessage) -> None:
            offer = parse_qs(message.topic.partition("?")[2])
            client.publish(f"$iothub/streams/res/200/?$rid={offer['$rid'][0]}")
            self.offers.put(offer)

        device = Client(client_id="bench")
        device.tls_set_context(self.tls)
        device.username_pw_set(f"{NODES[0]}/bench/", self.roost("sas", "--device", "bench"))
        device.on_message = accept
        device.connect(NODES[0], 8883)
        device.subscribe("$iothub/streams/POST/#")
        device.loop_start()

    def start_relay(self) -> None:
        certificate, key = self.hub.folder / "server.pem", self.hub.folder / "server-key.pem"
        (self.hub.folder / "nginx.conf").write_text(f"""
            load_module /usr/lib/nginx/modules/ngx_stream_module.so;
            daemon off; master_process off; pid {self.hub.folder}/nginx.pid; error_log stderr notice; events {{}}
            stream {{ server {{
                listen {NODES[0]}:{RELAY_PORT} ssl; ssl_certificate {certificate}; ssl_certificate_key {key};
                proxy_pass {NODES[0]}:{SINK_PORT}; proxy_ssl on; proxy_buffer_size 64k;
                ssl_protocols TLSv1.3; proxy_ssl_protocols TLSv1.3;
            }} }}""")
        nginx = ["/usr/sbin/nginx", "-e", "stderr", "-c", str(self.hub.folder / "nginx.conf")]
        self.stack.enter_context(running(nginx, "getrlimit"))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        listener = context.wrap_socket(socket.create_server((NODES[0], SINK_PORT)), server_side=True)
        self.relay_sink = self.stack.enter_context(listener)

    def dial(self, node: str, port: int) -> socket.socket:
        return self.tls.wrap_socket(socket.create_connection((node, port), timeout=60), server_hostname=node)

    def relayed(self) -> Ends:
        return self.dial(NODES[0], RELAY_PORT), self.relay_sink.accept()[0]

    def web_socket(self, node: str, url: str, token: str) -> socket.socket:
        end = self.dial(node, 443)
        head = f"GET {urlsplit(url).path} HTTP/1.1\r\nHost: {node}\r\nAuthorization: Bearer {token}\r\n"
        head += "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
        end.sendall(f"{head}Sec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode())
        if not (answer := end.recv(4096)).startswith(b"HTTP/1.1 101"):
            raise SystemExit(answer.decode())
        return end

    def stream(self, service_node: str) -> Ends:
        """A stream whose device end is at the first node."""
        with closing(http.client.HTTPSConnection(service_node, context=self.tls)) as hub:
            headers = {"Authorization": self.token, "iothub-streaming-connect-timeout-in-seconds": "10"}
            hub.request("POST", "/twins/bench/streams/bench", headers=headers)
            if (answer := hub.getresponse()).status != 200:
                raise SystemExit(answer.read().decode())
        url, token = answer.headers["iothub-streaming-url"], answer.headers["iothub-streaming-auth-token"]
        offer = self.offers.get()
        return self.web_socket(service_node, url, token), self.web_socket(NODES[0], offer["$url"][0], offer["$auth"][0])

    def tunnel(self, via: str) -> Callable[[], Ends]:
        """Starts `roost tunnel`, and returns a function that connects through it."""
        command = self.command("tunnel", "bench", "--port", "0:sink", "--via", via)
        port = int(self.stack.enter_context(running(command, "forwarding")).split()[1].split(":")[1])
        return lambda: (socket.create_connection(("127.0.0.1", port)), self.sink.accept()[0])

    def throughput(self, rounds: int, seconds: float) -> None:
        paths: dict[str, tuple[Callable[[], Ends], bytes]] = {
            "nginx, copying TLS bytes": (self.relayed, BLOCK),
            "device stream, one node": (lambda: self.stream(NODES[0]), FRAME),
            "device stream, two nodes": (lambda: self.stream(NODES[1]), FRAME),
            "`roost tunnel` and `roost agent`, one node": (self.tunnel(NODES[0]), BLOCK),
            "`roost tunnel` and `roost agent`, two nodes": (self.tunnel(NODES[1]), BLOCK),
            "the same at one node, 100 ms round trip": (self.tunnel(delaying_proxy(NODES[0], 0.05)), BLOCK),
        }
        runs = [[megabytes_per_second(ends(), block, seconds) for ends, block in paths.values()] for _ in range(rounds)]
        rates = [median(column) for column in zip(*runs, strict=True)]
        print("| one connection through | MB/s | of nginx |\n| --- | ---: | ---: |")
        for name, rate in zip(paths, rates, strict=True):
            print(f"| {name} | {rate:.0f} | {rate / rates[0]:.0%} |", flush=True)

    def many(self, count: int) -> None:
        while any(stream["target"] == "bench" for stream in json.loads(self.roost("tunnel", "list", "--json"))):
            time.sleep(0.1)
        self.roost("hub", "set", "tunnels.max_open=2000", "tunnels.max_per_device=2000")
        before = resident_bytes(self.hub.pids())
        streams = [self.stream(NODES[number % 3]) for number in range(count)]
        for service, device in streams:
            service.sendall(b"\x82\x81\0\0\0\0x")
            while (frame := device.recv(3)) != b"\x82\x01x":
                if frame != b"\x89\0":
                    raise SystemExit(f"an open stream returned {frame!r}")
        each = (resident_bytes(self.hub.pids()) - before) / count / 1024
        print(f"{count} open streams take {each:.0f} KiB each in the nodes.", flush=True)
        for service, device in streams:
            service.close()
            device.close()

    def scp(self, megabytes: int) -> None:
        """Copies a file through the first node, and kills the other two when a tenth has arrived."""
        folder = self.hub.folder
        for key in "host", "user":
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / key], check=True)
        with suppress(PermissionError):
            Path("/run/sshd").mkdir(exist_ok=True)
        settings = [f"ListenAddress 127.0.0.1:{SSH_PORT}", f"HostKey {folder}/host", "PidFile none", "StrictModes no"]
        settings += [f"AuthorizedKeysFile {folder}/user.pub", "PasswordAuthentication no"]
        settings += ["Subsystem sftp internal-sftp"]
        (folder / "sshd_config").write_text("\n".join(settings))
        self.stack.enter_context(running(["/usr/sbin/sshd", "-De", "-f", f"{folder}/sshd_config"], "listening"))
        sent, arrived = folder / "sent", folder / "arrived"
        with sent.open("wb") as file:
            file.writelines(os.urandom(1_000_000) for _ in range(megabytes))
        (folder / "known").write_text(f"bench {(folder / 'host.pub').read_text()}")
        proxy = " ".join(self.command("tunnel", "%n", "--stdio", "22", "--via", NODES[0]))
        options = ["-F", "none", "-i", f"{folder}/user", f"-oUserKnownHostsFile={folder}/known"]
        options += [f"-oProxyCommand={proxy}"]
        begin = time.monotonic()
        subprocess.run(["ssh", *options, "bench", "true"], check=True)
        print(f"`ssh HOST true` takes {time.monotonic() - begin:.2f} s.")
        begin, scp = time.monotonic(), subprocess.Popen(["scp", "-q", *options, str(sent), f"bench:{arrived}"])
        while scp.poll() is None and not (arrived.exists() and arrived.stat().st_size > megabytes * 100_000):
            time.sleep(0.01)
        for pid in self.hub.pids()[1:]:
            os.kill(pid, signal.SIGKILL)
        status, seconds = scp.wait(), time.monotonic() - begin
        if status != 0 or not filecmp.cmp(sent, arrived, shallow=False):
            raise SystemExit("scp did not deliver the file")
        print(f"`scp` copies {megabytes} MB intact at {megabytes / seconds:.0f} MB/s while two nodes are killed.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with roost and roost-load")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4, help="of each measurement")
    parser.add_argument("--streams", type=int, default=1000, help="open at the same time")
    parser.add_argument("--megabytes", type=int, default=1000, help="copied by scp")
    arguments = parser.parse_args()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    hub = Roost(arguments.binaries / "roost")
    os.environ["ROOST_DATA"] = str(hub.folder)
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, hub.folder, ignore_errors=True)
        stack.callback(hub.stop)
        hub.start()
        bench = Bench(arguments.binaries.resolve(), hub, stack)
        bench.throughput(arguments.rounds, arguments.seconds)
        bench.many(arguments.streams)
        bench.scp(arguments.megabytes)


if __name__ == "__main__":
    main()
