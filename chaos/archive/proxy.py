"""An HTTP proxy in front of an object store, which delays every request and fails some at random."""

import contextlib
import http.client
import random
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

LATENCY_SECONDS = 0.05
FAILURE_RATE = 1 / 20
# `lost` and `cut` reach the store: the first drops its response, and the second half of it.
FAULTS = ("500", "503", "dropped", "lost", "cut")
HOP_HEADERS = ("connection", "content-length", "keep-alive", "transfer-encoding")


@dataclass
class Request:
    method: str
    path: str
    headers: str
    fault: str | None = None

    def kind(self) -> str:
        """Names the operation of S3 or Blob Storage."""
        marks = {
            "list": ("list-type=", "comp=list"),
            "delete": ("?delete", "comp=batch"),
            "start": ("?uploads",),
            "part": ("partNumber=", "blockid="),
            "complete": ("uploadId=", "comp=blocklist"),
        }
        if self.method == "DELETE":
            return "delete"
        return next((kind for kind, texts in marks.items() if any(text in self.path for text in texts)), self.method)


@dataclass
class Faults:
    seed: int
    # The faults of the next requests of each kind, which precede the random ones.
    planned: dict[str, list[str]] = field(default_factory=dict)
    # Selects the requests that get 403.
    is_refused: Callable[[Request], bool] = lambda _: False
    requests: list[Request] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.choice = random.Random(self.seed)
        self.lock = threading.Lock()

    def choose(self, request: Request) -> str | None:
        with self.lock:
            if self.is_refused(request):
                request.fault = "403"
            elif planned := self.planned.get(request.kind()):
                request.fault = planned.pop(0)
            elif self.choice.random() < FAILURE_RATE:
                request.fault = self.choice.choice(FAULTS)
            self.requests.append(request)
        return request.fault


class Server(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, host: str, store_port: int, ca: str, faults: Faults) -> None:
        super().__init__((host, 0), Handler)
        self.host, self.store_port, self.faults = host, store_port, faults
        self.trust = ssl.create_default_context(cafile=ca)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Server

    def handle(self) -> None:
        self.store = http.client.HTTPSConnection(self.server.host, self.server.store_port, context=self.server.trust)
        # Tests kill clients at any time.
        with contextlib.closing(self.store), contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def forward(self) -> None:
        length = int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        fault = self.server.faults.choose(Request(self.command, self.path, str(self.headers)))
        time.sleep(LATENCY_SECONDS)
        if fault and fault.isdigit():
            self.send_response_only(int(fault))
            self.send_header("content-length", "0")
            self.end_headers()
            return
        self.close_connection = fault is not None or len(body) < length
        if fault == "dropped" or len(body) < length:
            return
        # The signature covers the Host header, so it stays that of the proxy.
        self.store.request(self.command, self.path, body or None, dict(self.headers))
        response = self.store.getresponse()
        content = response.read()
        if fault == "lost":
            return
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in HOP_HEADERS:
                self.send_header(name, value)
        is_head = self.command == "HEAD"
        self.send_header("content-length", response.getheader("content-length", "0") if is_head else str(len(content)))
        self.end_headers()
        self.wfile.write(content[: len(content) // 2] if fault == "cut" else content)

    do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = forward


@contextlib.contextmanager
def proxy(host: str, store_port: int, ca: str, faults: Faults) -> Iterator[str]:
    """Serves on `host`, where the store listens with TLS on `store_port`. Yields the proxy's URL."""
    with Server(host, store_port, ca, faults) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{host}:{server.server_port}"
        finally:
            server.shutdown()
