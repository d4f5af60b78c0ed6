"""A TLS client socket that tests can use like a plain one.

Unlike ssl.SSLSocket it may be half closed, and one thread may send while another receives."""
import ssl
import threading


class TlsSocket:
    def __init__(self, plain, context, host="localhost", session=None):
        self.plain = plain
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._lock = threading.Lock()
        self._unsent = b""
        self.tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host, session=session)
        while not self._shake_hands():
            if not self._fill():
                raise ConnectionResetError("closed during the TLS handshake")

    def __getattr__(self, name):
        return getattr(self.plain, name)

    def _shake_hands(self):
        try:
            self.tls.do_handshake()
            return True
        except ssl.SSLWantReadError:
            return False
        finally:
            if self._outgoing.pending:
                self.plain.sendall(self._outgoing.read())

    def _fill(self):
        records = self.plain.recv(1 << 16)
        with self._lock:
            return self._incoming.write(records)

    def encrypt(self, data):
        with self._lock:
            self.tls.write(data)
            return self._outgoing.read()

    def sendall(self, data):
        for start in range(0, len(data), 1 << 20):
            self.plain.sendall(self.encrypt(data[start:start + (1 << 20)]))

    def send(self, data):
        """After BlockingIOError it must be called with the same data again."""
        data = data[:1 << 14]
        self._unsent = self._unsent or self.encrypt(data)
        while self._unsent:
            self._unsent = self._unsent[self.plain.send(self._unsent):]
        return len(data)

    def recv(self, most):
        while True:
            try:
                with self._lock:
                    return self.tls.read(min(most, 1 << 14))
            except ssl.SSLWantReadError:
                if not self._fill():
                    return b""
