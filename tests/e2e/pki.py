"""Certificates for tests, made by the openssl command."""
import os
import ssl
import subprocess
import tempfile
import time
from typing import NamedTuple

EC = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")
RSA = ("rsa:2048",)


def openssl(*words: str, given: bytes = b"") -> bytes:
    done = subprocess.run(["openssl", *words], input=given, capture_output=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


def validity(days: int) -> list[str]:
    """Returns the `openssl x509` options for a certificate that expires in `days` days, which may be negative."""
    if days > 0 or ssl.OPENSSL_VERSION_INFO < (3, 4):
        return ["-days", str(days)]
    # OpenSSL 3.4 and later refuse a certificate that expires before it becomes valid, so an expired certificate needs a
    # start date in the past too.
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 86400 * day)) for day in (days - 1, days))
    return ["-not_before", start, "-not_after", end]


class Identity(NamedTuple):
    """The paths of a certificate, of its key, and of the CA that its owner trusts."""
    cert: str
    key: str
    ca: str

    def listen_settings(self) -> list[str]:
        return [f'tls_cert_file="{self.cert}"', f'tls_key_file="{self.key}"']

    def redis_settings(self) -> list[str]:
        return ["tls=true", f'tls_ca_file="{self.ca}"', *self.listen_settings()]

    def server_options(self) -> list[str]:
        return ["--tls-cert-file", self.cert, "--tls-key-file", self.key, "--tls-ca-cert-file", self.ca]

    def cli_options(self) -> list[str]:
        return ["--tls", "--cacert", self.ca, "--cert", self.cert, "--key", self.key]

    def client_context(self, anonymous: bool = False) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.ca)
        if not anonymous:
            context.load_cert_chain(self.cert, self.key)
        return context


class Authority:
    """A certificate authority (CA) that keeps its files in a new folder inside `directory`.

    It is an intermediate CA if `parent` is given, and otherwise a root CA.
    """

    def __init__(self, directory: str | os.PathLike[str], name: str = "ca", parent: "Authority | None" = None) -> None:
        self.dir = tempfile.mkdtemp(prefix=f"ca-{name}-", dir=directory)
        self.file, self.key = os.path.join(self.dir, "ca.crt"), os.path.join(self.dir, "ca.key")
        openssl("req", "-x509", "-newkey", *EC, "-nodes", "-subj", f"/CN={name}", "-days", "90", "-keyout", self.key,
                # Python 3.13 does not trust a CA that lacks the keyUsage extension.
                "-addext", "keyUsage=critical,keyCertSign,cRLSign",
                "-out", self.file, *(("-CA", parent.file, "-CAkey", parent.key) if parent else ()))

    def _sign_backdated(self, request: bytes, cert: str, age_days: int, days: int) -> None:
        """Signs a certificate that became valid `age_days` ago, and expires `days` from now.

        It uses `openssl ca`, because before OpenSSL 3.4 no other command can set the start date.
        """
        with open(f"{self.dir}/ca.conf", "w") as conf, open(f"{self.dir}/index", "w"):
            conf.write(f"[ca]\ndefault_ca=c\n[c]\ndatabase={self.dir}/index\nnew_certs_dir={self.dir}\n"
                       "rand_serial=yes\ncopy_extensions=copy\ndefault_md=sha256\npolicy=p\nx509_extensions=x\n"
                       "[p]\ncommonName=supplied\n[x]\nauthorityKeyIdentifier=keyid\n")
        start = time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() - 86400 * age_days))
        openssl("ca", "-batch", "-notext", "-config", conf.name, "-cert", self.file, "-keyfile", self.key,
                "-startdate", start, "-days", str(days), "-in", "/dev/stdin", "-out", cert, given=request)

    def issue(self, name: str = "node", days: int = 90, hosts: str = "DNS:localhost,IP:127.0.0.1,IP:::1",
              usage: str = "serverAuth,clientAuth", kind: tuple[str, ...] = EC, age_days: int = 0) -> Identity:
        """Issues a certificate and its key, overwriting any earlier ones with the same `name`.

        Pass `days=-1` for a certificate that has already expired.
        """
        cert, key = (os.path.join(self.dir, name + ending) for ending in (".crt", ".key"))
        request = openssl("req", "-new", "-newkey", *kind, "-nodes", "-subj", f"/CN={name}", "-keyout", key,
                          "-addext", f"subjectAltName={hosts}", "-addext", f"extendedKeyUsage={usage}")
        if age_days:
            self._sign_backdated(request, cert, age_days, days)
            return Identity(cert, key, self.file)
        openssl("x509", "-req", "-copy_extensions", "copy", *validity(days), "-CA", self.file, "-CAkey", self.key,
                "-out", cert, given=request)
        return Identity(cert, key, self.file)
