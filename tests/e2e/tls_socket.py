"""A TLS client socket that tests can use like a plain one.

Unlike ssl.SSLSocket it may be half closed, and one thread may send while another receives."""
import ssl
import threading

HEADER = 5  # size of a TLS record's header, whose last two bytes are the record's length


class TlsSocket:
    def __init__(self, plain, context, host="localhost", session=None):
        self.plain = plain
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._lock = threading.Lock()
        self._unsent = self._record = b""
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
        """Reads exactly one TLS record from the socket. Returns False if the peer has closed the connection.

        Later records are left in the socket on purpose, so that select() still reports it as readable.
        """
        while missing := self._missing():
            more = self.plain.recv(missing)
            if not more:
                return False
            self._record += more
        with self._lock:
            self._incoming.write(self._record)
        self._record = b""
        return True

    def _missing(self):
        body = int.from_bytes(self._record[3:HEADER], "big") if len(self._record) >= HEADER else 0
        return HEADER + body - len(self._record)

    def encrypt(self, data):
        with self._lock:
            self.tls.write(data)
            return self._outgoing.read()

    def sendall(self, data):
        for start in range(0, len(data), 1 << 20):
            self.plain.sendall(self.encrypt(data[start:start + (1 << 20)]))

    def send(self, data):
        """Sends up to 16 KiB of `data`, and returns the number of bytes sent.

        After a BlockingIOError the caller must pass the same data again, because that data is already encrypted.
        """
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
