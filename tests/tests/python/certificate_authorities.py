"""Issuing CAs that are replaced or signed by other roots, and what their clients need."""

import shlex
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

from certificate_client import Device, csr, refused
from issuing_hub import IssuingHub
from plain.harness import equal

SCRIPT = Path(__file__).parents[3] / "examples/certificates/renew-certificate"
P256 = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


class Story(IssuingHub):
    def openssl(self, line):
        subprocess.run(["openssl", *shlex.split(line)], cwd=self.folder, check=True, capture_output=True)

    def activate(self, name, *issuers, options=""):
        """Lets the first issuer sign a new external CA, and returns the result of its activation."""
        self.roost("ca", "create", name, "--external", "--lifetime", "7d")
        (self.folder / "ca.csr").write_text(self.roost("ca", "show", name, "--csr"))
        signer = f"-CA {issuers[0]}.crt -CAkey {issuers[0]}.key"
        self.openssl(f"x509 -req -in ca.csr {signer} -days 10 -copy_extensions copy -out signed.crt {options}")
        chain = self.folder / "chain.crt"
        chain.write_text("".join((self.folder / f"{one}.crt").read_text() for one in ("signed", *issuers)))
        return self.cluster.command("ca", "activate", name, chain)

    def create_issuer(self, name, options=P256):
        self.openssl(f"req -x509 {options} -keyout {name}.key -out {name}.crt -subj /CN={name}")

    def test_the_script_enrolls_again_when_its_certificate_is_refused(self):
        def has_renewed():
            done = subprocess.run([SCRIPT, folder], check=True, stdout=subprocess.PIPE, text=True)
            return "no renewal is due" not in done.stdout

        folder = self.folder / "timer"
        folder.mkdir()
        shutil.copy(self.cluster.ca, folder / "hub-ca.pem")
        password = self.enroll("/enrollments/serial", deviceId="timer?1")
        (folder / "settings").write_text(f"HUB={self.hub.via}\nDEVICE=serial\nKEY={password}\n")
        equal([has_renewed(), has_renewed()], [True, False])
        (folder / "device.pem").chmod(0o640)
        for commands in [
            ["device revoke-certificates timer?1"],
            ["ca delete fleet --yes", "ca create fleet"],
            ["device delete timer?1 --yes"],
        ]:
            for command in commands:
                self.roost(*command.split())
            equal([has_renewed(), has_renewed()], [True, False])
        equal((folder / "device.pem").stat().st_mode & 0o777, 0o640)

    def test_libest_gets_capitals_and_lines(self):
        device, agent = self.device("anyone"), {"User-Agent": "libest 3.2.0"}
        _, headers, text = device.https("GET", "/.well-known/est/cacerts", None, agent)
        assert {"Content-Type", "Content-Length"} <= set(headers), headers
        assert max(map(len, text.splitlines())) == 64 and text.endswith("\n"), text
        equal(device.https("GET", "/.well-known/est/cacerts", None, {})[2], text.replace("\n", ""))
        assert "WWW-Authenticate" in list(device.https("POST", "/.well-known/est/simpleenroll", csr("a"), agent)[1])

    def test_the_path_of_a_ca_serves_its_successors(self):
        def at_old_path(device, request):
            return device.est(request, "fleet/simpleenroll")

        member = self.member("fixed-url")
        device = member.obtain(at_old_path)
        self.roost("ca", "create", "unrelated")
        for old, new in [("fleet", "second"), ("second", "third")]:
            self.roost("ca", "create", new, "--renews", old)
            device = device.obtain(at_old_path)
            assert "2 enrollments" in self.roost("enrollment", "replace-ca", old, new)
            self.roost("ca", "delete", old, "--yes")
            [ca] = device.est(None, "fleet/cacerts")
            for one in (device, member):
                one.obtain(at_old_path).certificate.verify_directly_issued_by(ca)
                refused(403, one.est, csr(one.name), "unrelated/simpleenroll")
        assert "typo" in self.roost("enrollment", "replace-ca", "third", "typo", fails=True)

    def test_activation_names_the_faults_of_a_chain(self):
        self.create_issuer("root")
        self.create_issuer("middle", f"{P256} -CA root.crt -CAkey root.key")
        self.create_issuer("p521", P256.replace("256", "521") + " -sha512")
        self.create_issuer("short", f"{P256} -config /dev/null -addext basicConstraints=critical,CA:TRUE,pathlen:0")
        self.create_issuer("expired")
        self.openssl("x509 -in expired.crt -key expired.key -days -1 -out expired.crt")
        for name, issuers, options, is_active, cause in [
            ("two-tiers", ["middle", "root"], "", True, ""),
            ("below-p521", ["p521"], "-sha512", True, ""),
            ("below-short", ["short"], "", True, "path length is 0"),
            ("below-expired", ["expired"], "", True, "expired at"),
            ("misordered", ["middle", "p521"], "", False, "but by CN=root"),
            ("repeating", ["root"], "-subj /DC=com/DC=acme/CN=Devices", False, "repeats the attribute DC"),
        ]:
            done = self.activate(name, *issuers, options=options)
            assert (done.returncode == 0) == is_active and cause in done.stderr, done
            assert cause or not done.stderr, done
        assert "pending" in self.roost("enrollment", "replace-ca", "third", "repeating", fails=True)
        member = self.group("deep", ca="two-tiers")("deep-1")
        equal(len(member.register(csr("deep-1"))), 3)
        equal(len(member.obtain(Device.est).renew(csr("deep-1"))), 3)
        equal(len(member.est(None, "two-tiers/cacerts")), 3)

    def test_the_advice_for_an_external_ca_keeps_its_root(self):
        assert "roost ca activate two-tiers" in self.cluster.command("cluster", "status").stdout
        warnings = self.cluster.command("ca", "create", "careless", "--renews", "two-tiers").stderr
        assert "leave its root" in warnings and "will last 90d" in warnings, warnings

    def test_a_device_may_send_the_certificates_of_all_cas(self):
        device = self.member("edge").obtain(Device.est)
        issuers = tuple(device.est(None, "cacerts"))
        assert len(issuers) >= 10, issuers
        replace(device, issuers=issuers).obtain(Device.est).check_connects()


if __name__ == "__main__":
    Story.main()
