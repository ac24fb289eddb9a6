"""`--may-restart` after changes to the files of a running node.

Arguments: the `roost` binary, a folder and the first address.
"""

import contextlib
import sys
import tomllib
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from dev_cluster import DevCluster


def reissue(certificate, key_file, days_left):
    """Returns a copy of a certificate with another signer and expiry."""
    old, now = x509.load_pem_x509_certificate(certificate.read_bytes()), datetime.now(UTC)
    validity = now - timedelta(days=2), now + timedelta(days=days_left)
    builder = x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), 1, *validity, list(old.extensions))
    key = serialization.load_pem_private_key(key_file.read_bytes(), None)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def check(cluster):
    file, ca_key = cluster.folder / "node-2.toml", cluster.folder / "ca-key.pem"
    text = file.read_text()
    config = tomllib.loads(text)
    link = config["cluster"]["certificates"]
    other = tomllib.loads((cluster.folder / "node-3.toml").read_text())["cluster"]["certificates"]
    certificate, key = Path(link["certificate"]), Path(link["key"])
    cluster.run("cluster", "status", "--may-restart", 2, "--wait")
    for path, content, cause in [
        (file, "misspelt = 1\n" + text, "misspelt"),
        (file, text.replace(config["tls"]["key"], "missing.pem"), "missing.pem"),
        (file, text.replace(f'"{config["storage"]["dir"]}"', '"unmounted"'), "holds no data"),
        (key, Path(other["key"]).read_text(), "would not start"),
        (certificate, reissue(certificate, ca_key, -1), "has expired"),
        (certificate, reissue(certificate, key, 90), "issued by a CA"),
        (file, text.replace(link["ca"], link["certificate"]), "refuse the certificate of node 1"),
        (file, text.replace(str(key), other["key"]).replace(str(certificate), other["certificate"]), "another node"),
    ]:
        original = path.read_text()
        path.write_text(content)
        stop = cluster.command("cluster", "status", "--may-stop", 2, "--wait")
        assert stop.returncode == 0 and cause in stop.stderr, (cause, stop)
        refusal = cluster.run("cluster", "status", "--may-restart", 2, fails=True)
        print(refusal, end="")
        assert cause in refusal and cause in cluster.run("cluster", "status", "--wait")
        cluster.run("cluster", "status", "--may-restart", 1, "--wait")
        path.write_text(original)

    print("a renewed certificate passes, and the node does come back")
    certificate.write_text(reissue(certificate, ca_key, 90))
    assert cluster.run("cluster", "status", "--may-restart", 2, "--wait") == "node 2 may be restarted now\n"
    cluster.kill(1)
    cluster.start(1)
    cluster.await_ready(1)


def main():
    binary, folder, address = sys.argv[1:]
    with contextlib.closing(DevCluster(binary, folder, "--first-address", address, "--partitions", "1")) as cluster:
        check(cluster)
    print("ok")


if __name__ == "__main__":
    main()
