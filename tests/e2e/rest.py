"""A plain client for a REST listener: one connection, no retries, and every byte under the test's control."""
import http.client
import json
import socket

from harness import free_port

PASSWORD = "secret-of-the-default-user"


class Rest:
    def __init__(self, port, token=PASSWORD, tls=None):
        self.token = token
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        self.file = self.socket.makefile("rb")
        self.headers = None  # The headers of the last response that was read.

    def close(self):
        self.file.close()
        self.socket.close()

    def encode(self, method, path, body=None, token=None, **headers):
        """Returns the bytes of an HTTP request.

        A `body` that is not bytes is encoded as JSON. With `token=""`, the request has no Authorization header.
        Underscores in the names of `headers` become hyphens.
        """
        token = self.token if token is None else token
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if body is not None:
            body = body if isinstance(body, bytes) else json.dumps(body, separators=(",", ":")).encode()
            headers["Content_Length"] = len(body)
        lines = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in headers.items())
        return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n{lines}\r\n".encode() + (body or b"")

    def send(self, *request, **named):
        self.socket.sendall(self.encode(*request, **named))

    def read_head(self):
        """Reads a response's status line and headers. Returns the status code, or None if the connection has closed."""
        line = self.file.readline()
        self.headers = http.client.parse_headers(self.file)
        assert not line or line.startswith(b"HTTP/1.1 "), line
        return int(line.split()[1]) if line else None

    def read_chunk(self):
        chunk = self.file.read(int(self.file.readline(), 16))
        assert self.file.read(2) == b"\r\n"
        return chunk

    def read(self):
        """Reads a response, and returns (status, body), or None if the connection has closed. Parses a JSON body."""
        status = self.read_head()
        if status is None:
            return None
        if self.headers["Transfer-Encoding"]:
            body = b"".join(iter(self.read_chunk, b""))
        else:
            body = self.file.read(int(self.headers.get("Content-Length", 0 if status == 204 else -1)))
        return status, json.loads(body.decode()) if self.headers["Content-Type"] == "application/json" else body

    def read_event(self):
        event = b""
        while not event.endswith(b"\n\n") or event.startswith(b":"):
            event = (b"" if event.startswith(b":") else event) + self.read_chunk()
        return event

    def ask(self, *request, **named):
        self.send(*request, **named)
        return self.read()

    def get(self, path, **named):
        return self.ask("GET", path, **named)

    def post(self, path, body, **named):
        return self.ask("POST", path, body, **named)


class Single:
    """A redis-server behind an azimuth with a REST listener; `direct` is a client of that Redis."""

    def __init__(self, stage, *redis_options, listen=(), settings=(), password=PASSWORD, **options):
        self.redis = stage.redis("--requirepass", password, *redis_options)
        self.port = free_port()
        settings = [f'redis.password="{password}"', *settings, *(f"listen.1.{each}" for each in listen)]
        self.azimuth = stage.azimuth(self.redis, settings=settings, extra=["--rest", f"127.0.0.1:{self.port}"],
                                     **options)
        self.direct = self.redis.connect()
        self.direct.cmd("AUTH", password)

    def client(self, *token, **options):
        return Rest(self.port, *token, **options)

    def calls(self, command):
        """Returns how often Redis has run `command`."""
        stats = self.direct.cmd("INFO", "commandstats").decode()
        return int(stats.partition(f"cmdstat_{command}:calls=")[2].partition(",")[0] or 0)
