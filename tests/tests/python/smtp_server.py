"""Stores mails with Debian's aiosmtpd, and so runs with Debian's Python.

    smtp_server.py HOST PORT none|starttls|tls USER PASSWORD

For TLS, the current folder has the certificate. A recipient whose name begins with `unknown` is refused for good,
and one whose name begins with `busy` for as long as the file `busy` exists.
"""

import signal
import ssl
import sys
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import AuthResult


class Handler(Mailbox):
    async def handle_RCPT(self, server, session, envelope, address, options):  # noqa: N802
        if address.startswith("unknown"):
            return "550 no such mailbox"
        if address.startswith("busy") and Path("busy").exists():
            return "450 mailbox busy"
        envelope.rcpt_tos.append(address)
        return "250 OK"


host, port, mode, user, password = sys.argv[1:]
context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
if mode != "none":
    context.load_cert_chain("server.pem", "server-key.pem")
login = {
    "auth_required": True,
    "authenticator": lambda *it: AuthResult(success=it[-1] == (user.encode(), password.encode()), handled=False),
}
options = {
    "none": {},
    "starttls": {"tls_context": context, "require_starttls": True} | login,
    "tls": {"ssl_context": context, "auth_require_tls": False} | login,
}
Controller(Handler("mail"), host, int(port), **options[mode]).start()
print("listening", flush=True)
signal.pause()
