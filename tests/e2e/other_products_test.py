"""Tests azimuth in front of a single server that answers ROLE and CLIENT SETNAME as Dragonfly does."""
# load: 1 s, 25 % of a core
import socket

import harness
from followed import ServiceEndpoint
from harness import Stage, only_azimuth, wait_until
from node import Node


class LikeDragonfly(ServiceEndpoint):
    """A relay that imitates Dragonfly: the reply to ROLE has no offset, and CLIENT SETNAME accepts blanks.

    The real Redis behind the relay still checks the ACL.
    """

    def serve(self, sock: socket.socket) -> None:
        with self.target.connect() as server:
            for request in self.requests(sock):
                if request[:2] == [b"CLIENT", b"SETNAME"]:
                    request[2] = request[2].replace(b" ", b"_")
                sock.sendall(b"*2\r\n$6\r\nmaster\r\n*0\r\n" if request == [b"ROLE"] else server.raw(*request))


@only_azimuth
def it_is_up_and_only_permitted_users_name_themselves(stage: Stage) -> None:
    node = Node(stage, LikeDragonfly(stage, stage.redis()).endpoint)
    wait_until(lambda: node.get("/readyz")[0] == 200, what="readiness")
    with node.client() as named, node.client() as other:
        assert named.cmd("CLIENT", "SETNAME", "app") == "OK"
        assert named.cmd("CLIENT", "GETNAME") == b"app" and other.cmd("CLIENT", "GETNAME") is None
        assert named.cmd("ACL", "SETUSER", "reader", "on", ">secret", "+get") == "OK"
        assert other.cmd("AUTH", "reader", "secret") == "OK"
        assert other.raw("CLIENT", "SETNAME", "app").startswith(b"-NOPERM")


if __name__ == "__main__":
    harness.run(__doc__)
