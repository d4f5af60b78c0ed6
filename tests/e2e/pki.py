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
    """The options of `openssl x509` for a certificate that ends so many days from now."""
    if days > 0 or ssl.OPENSSL_VERSION_INFO < (3, 4):
        return ["-days", str(days)]
    # From 3.4 on, the end must come after the start.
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
    """A CA with a new folder inside `directory`; a root, unless it has a `parent`."""

    def __init__(self, directory: str | os.PathLike[str], name: str = "ca", parent: "Authority | None" = None) -> None:
        self.dir = tempfile.mkdtemp(prefix=f"ca-{name}-", dir=directory)
        self.file, self.key = os.path.join(self.dir, "ca.crt"), os.path.join(self.dir, "ca.key")
        openssl("req", "-x509", "-newkey", *EC, "-nodes", "-subj", f"/CN={name}", "-days", "90", "-keyout", self.key,
                "-addext", "keyUsage=critical,keyCertSign,cRLSign",  # Python 3.13 trusts no CA without it
                "-out", self.file, *(("-CA", parent.file, "-CAkey", parent.key) if parent else ()))

    def _sign_backdated(self, request: bytes, cert: str, age_days: int, days: int) -> None:
        """Before OpenSSL 3.4, only `openssl ca` can set a certificate's start."""
        with open(f"{self.dir}/ca.conf", "w") as conf, open(f"{self.dir}/index", "w"):
            conf.write(f"[ca]\ndefault_ca=c\n[c]\ndatabase={self.dir}/index\nnew_certs_dir={self.dir}\n"
                       "rand_serial=yes\ncopy_extensions=copy\ndefault_md=sha256\npolicy=p\nx509_extensions=x\n"
                       "[p]\ncommonName=supplied\n[x]\nauthorityKeyIdentifier=keyid\n")
        start = time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() - 86400 * age_days))
        openssl("ca", "-batch", "-notext", "-config", conf.name, "-cert", self.file, "-keyfile", self.key,
                "-startdate", start, "-days", str(days), "-in", "/dev/stdin", "-out", cert, given=request)

    def issue(self, name: str = "node", days: int = 90, hosts: str = "DNS:localhost,IP:127.0.0.1,IP:::1",
              usage: str = "serverAuth,clientAuth", kind: tuple[str, ...] = EC, age_days: int = 0) -> Identity:
        """Replaces the files of an earlier certificate of that name. With `days` -1 it has expired."""
        cert, key = (os.path.join(self.dir, name + ending) for ending in (".crt", ".key"))
        request = openssl("req", "-new", "-newkey", *kind, "-nodes", "-subj", f"/CN={name}", "-keyout", key,
                          "-addext", f"subjectAltName={hosts}", "-addext", f"extendedKeyUsage={usage}")
        if age_days:
            self._sign_backdated(request, cert, age_days, days)
            return Identity(cert, key, self.file)
        openssl("x509", "-req", "-copy_extensions", "copy", *validity(days), "-CA", self.file, "-CAkey", self.key,
                "-out", cert, given=request)
        return Identity(cert, key, self.file)
