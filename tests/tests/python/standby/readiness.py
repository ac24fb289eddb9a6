"""What a status and a planned failover do about a standby without room, and about replaced certificates."""

import contextlib
import http.client
import http.server
import os
import signal
import ssl
import threading
from unittest import mock

from plain.harness import TIMEOUT, equal
from point_in_time import options_of, send
from standby.sites import HUB
from standby.uploads import Upload

HAND_OVER = b"\x02"


@contextlib.contextmanager
def before_handover(pair, action):
    """Relays the calls to the primary, and runs `action` between the standby's checks and the handover."""
    site, lock, pending = pair.primary, threading.Lock(), [action]
    # A call ends with the id of the cluster that is meant, and its operation.
    hand_over = int(pair.standby.status()["peer"]["cluster"], 16).to_bytes(16, "little") + HAND_OVER
    trust = ssl.create_default_context(cafile=site.ca)

    class Relay(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            if body.endswith(hand_over):
                with lock:
                    if pending:
                        pending.pop()()
            with contextlib.closing(http.client.HTTPSConnection(site.nodes[0], context=trust, timeout=TIMEOUT)) as node:
                node.request("POST", self.path, body, dict(self.headers))
                response = node.getresponse()
                answer = response.read()
            self.send_response_only(response.status)
            self.send_header("Content-Length", len(answer))
            self.end_headers()
            self.wfile.write(answer)

        def handle(self):
            # A site abandons its other calls once one address has answered.
            with contextlib.suppress(OSError):
                super().handle()

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(site.folder / "server.pem", site.folder / "server-key.pem")
    with http.server.ThreadingHTTPServer((site.nodes[0], 0), Relay) as server, contextlib.ExitStack() as undo:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        undo.callback(server.shutdown)
        for link in site.links:
            undo.callback(link.point_to, link.target)
            link.point_to(server.server_address)
        yield
    assert not pending, "the handover was not seen"


def restart_majority(site, **environment):
    for node in (1, 2):
        site.kill(node, signal.SIGTERM)
        with mock.patch.dict(os.environ, environment):
            site.start(node)
        site.await_ready(node)


def check_not_ready(pair, cause):
    for site in (pair.standby, pair.primary):
        done = site.command("standby", "status", HUB)
        assert done.returncode == 1 and cause in done.stdout + done.stderr, done


def check_ready(pair):
    pair.catch_up()
    for site in (pair.standby, pair.primary):
        assert "ready" in site.run("standby", "status", HUB)


def a_standby_without_room_is_ready_only_while_it_has_nothing_to_store(pair):
    away = pair.away
    restart_majority(away, ROOST_FILES__MIN_FREE_SPACE="1000000GiB")
    check_ready(pair)

    print("a file that arrives after the checks does not stop both sites")
    late = Upload(pair, "late")
    with before_handover(pair, lambda: late.stage(a=b"late").commit("a")):
        pair.fail_over()
    equal(late.request("GET"), b"late")
    late.report(True)
    pair.fail_over()

    print("both sites name why replay fails")
    stuck = Upload(pair, "stuck").stage(a=b"stuck")
    check_not_ready(pair, "nearly full")
    stuck.report(False)
    restart_majority(away)
    check_ready(pair)


def a_certificate_that_the_sites_would_refuse_is_reported(pair):
    home, away = pair.home, pair.away
    pki = home.folder / "other-pki"
    home.run("pki", "init", "--pki", pki, "--hub", HUB)

    def change_certificate(*arguments):
        done = home.command("hub", "certificate", *arguments, *options_of(home))
        assert done.returncode == 0, done.stderr
        return done.stderr

    def renew():
        home.run("pki", "issue", "server", "--pki", pki, "--dns", HUB)
        return change_certificate("set", pki / "server.pem", "--key", pki / "server-key.pem")

    assert "unknown issuer" in renew()
    check_not_ready(pair, "unknown issuer")
    assert "unknown issuer" in away.run("standby", "promote", HUB, fails=True)
    assert away.status()["peer"]["isRefused"]
    assert "unknown issuer" in str(home.status()["obstacles"])
    send(home, "after the new certificate")

    print("a renewal by a CA that the sites trust stays ready")
    trusted = pki / "trusted.pem"
    trusted.write_text("".join((folder / "ca.pem").read_text() for folder in (pki, home.folder, away.folder)))
    for site in (home, away):
        site.run("standby", "set", HUB, "--peer-ca", trusted)
    equal(renew(), "")
    check_ready(pair)
    equal(change_certificate("remove"), "")

    print("one address that refuses is a warning, and one that is down is not")
    link = home.links[2]
    with contextlib.ExitStack() as undo:
        undo.callback(link.point_to, link.target)
        link.point_to((away.nodes[0], 443))
        check_not_ready(pair, "another cluster")
        equal(away.status()["obstacles"], [])
        link.point_to(None)
        check_ready(pair)
