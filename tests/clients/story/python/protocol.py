"""The protocol of the story's adapters, as ../README.md describes it."""

import json
import logging
import os
import sys
import threading
from collections.abc import Callable
from types import SimpleNamespace

output_lock = threading.Lock()


def write(**line: object) -> None:
    with output_lock:
        print(json.dumps(line), flush=True)


def emit(event: str, name: str, text: object) -> None:
    write(event=event, name=name, text=str(text))


def serve(**operations: Callable[[SimpleNamespace], object]) -> None:
    """Passes each request to the function that its `op` names, on its own thread, until standard input ends."""

    def respond(request: SimpleNamespace) -> None:
        try:
            operations[request.op](request)
            write(id=request.id)
        except Exception as error:
            write(id=request.id, error=repr(error))

    logging.basicConfig(level=logging.WARNING)
    for line in sys.stdin:
        threading.Thread(target=respond, args=[SimpleNamespace(**json.loads(line))]).start()
    os._exit(0)
