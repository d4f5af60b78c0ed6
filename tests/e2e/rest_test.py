"""Tests the REST listener with plain HTTP: routes, formats, tokens, bad input, large values, and the loss of Redis."""
# checks: dev
# checks: tsan --only i9_each_request streams_deliver
import base64
import email.utils
import gzip
import os
import signal
import socket
import time
from unittest import mock

import harness
import pki
from harness import memory_kib, needs, only_azimuth, reset_peak_memory, wait_until
from node import get_page
from rest import PASSWORD, Single

MIB = 1 << 20
OK = (200, {"result": "OK"})
PONG = (200, {"result": "PONG"})


def result(value):
    return 200, {"result": value}


def results(*values):
    return 200, [{"result": each} for each in values]


def fails(response, status, words):
    assert response and response[0] == status, (response, status, words)
    # Ignore case, because the two supported HTTP parsers capitalise their error messages differently.
    assert words.lower() in response[1]["error"].lower(), (response, words)


@only_azimuth
def every_route_and_format_answers(stage):
    single = Single(stage, admin=True)
    client = single.client()
    status, banner = client.get("/", token="")
    assert status == 200 and banner.count(b"\n") == 1 and b"Upstash" in banner
    assert client.post("/", ["set", "n", 9007199254740993]) == OK
    first = client.headers["upstash-sync-token"]
    assert client.get(f"/incr/n?_token={PASSWORD}", token="") == result(9007199254740994)
    assert first and client.headers["upstash-sync-token"] not in (None, first)
    assert client.post("/set/a%2Fb+?EX=1000&NX", b'["\xff\0') == OK
    assert single.direct.cmd("GET", "a/b+") == b'["\xff\0' and single.direct.cmd("TTL", "a/b+") > 0
    assert client.get("/get/a%2Fb+") == result('["\ufffd\0')
    assert client.get("/mget/a%2Fb+/none", Upstash_Encoding="base64") == result(["WyL/AA==", None])
    assert client.post("/pipeline", [["set", "k", "v"], ["get", "k"]], Upstash_Response_Format="resp2") == (
        200, b"+OK\r\n$1\r\nv\r\n")
    fails(client.get("/lpop/k"), 400, "WRONGTYPE")
    for path in ("/pipeline", "/multi-exec"):
        assert client.post(path, [["incr", "k"], ["get", "k"]]) == (
            200, [{"error": "ERR value is not an integer or out of range"}, {"result": "v"}])
    assert "# Azimuth" in client.get("/info")[1]["result"]
    client.send("HEAD", "/get/k")
    assert client.read_head() == 200 and client.headers["Content-Length"] == "14"
    fails(client.ask("DELETE", "/del/k"), 405, "method")
    assert 'azimuth_rest_responses_total{status="405"} 1\n' in get_page(single.azimuth.admin_port, "/metrics")[1]
    assert client.post("/", ["ping"], Connection="Upgrade", Upgrade="h2c") == PONG
    assert client.get("/ping", Connection="close") == PONG and client.read() is None


@only_azimuth
def i7_pipelined_requests_are_answered_in_order_however_they_arrive(stage):
    client = Single(stage).client()
    stream, expected = b"", []
    for n in range(1, 101):
        path = stage.random.choice(["/pipeline", "/multi-exec"])
        stream += client.encode("POST", path, [["incr", "n"], ["get", "n"]])
        stream += client.encode("POST", "/", b"no JSON" * n)
        stream += client.encode("PUT", "/echo", Transfer_Encoding="chunked") + b"1\r\na\r\n2\r\nbc\r\n0\r\nA: b\r\n\r\n"
        expected += [results(n, str(n)), (400, mock.ANY), result("abc")]
    while stream:
        size = stage.random.choice([1, 2, 30, 200, 3000])
        client.socket.sendall(stream[:size])
        stream = stream[size:]
    client.socket.shutdown(socket.SHUT_WR)
    assert list(iter(client.read, None)) == expected


@only_azimuth
def bad_input_gets_its_error_and_runs_nothing(stage):
    single = Single(stage)
    client = single.client()
    for rest in (b"", b",", b",[]]", b',"get"]', b',[["get"]]]', b',["get",{}]]', b',["get","\xff"]]', b"]]"):
        for path in ("/pipeline", "/multi-exec"):
            fails(client.post(path, b'[["set","k","v"]' + rest), 400, "ERR failed to parse")
    fails(client.post("/set/k", gzip.compress(b"v"), Content_Encoding="gzip"), 400, "compressed")
    # This script runs, and returns an error that imitates one of azimuth's. The client must get a response, because a
    # closed connection would make the client retry the script.
    fails(client.post("/", ["eval", "return {err='EXECABORT azimuth: x'}", 0]), 503, "EXECABORT")
    fails(client.get("/set/k/100%"), 400, "percent")
    fails(client.post("/", '["set","k","v"]'.encode("utf-16")), 400, "not UTF-16")
    fails(client.post("/", b'\xef\xbb["set","k","v"]'), 400, "byte-order mark")
    assert client.post("/", '["echo","v"]'.encode("utf-8-sig")) == result("v")
    assert email.utils.parsedate_to_datetime(client.headers["Date"]).year >= 2026
    fails(client.get("/set/k/v", Host="another"), 400, "one Host")
    client.socket.sendall(client.encode("GET", "/set/k/v").replace(b"Host: localhost\r\n", b""))
    fails(client.read(), 400, "one Host")
    fails(client.get("/set/k/v", Upstash_Response_Format="xml"), 400, "json or resp2")
    for unknown in ("favicon.ico", "post/1", "get%00/k"):
        fails(client.get("/" + unknown), 400, "unknown command")
    fails(client.post("/multi-exec", [["set", "k", "v"], ["nothing"]]), 400, "ERR unknown command")
    fails(client.post("/multi-exec", [["set", "k", "v"], ["get"]]), 400, "ERR wrong number")
    for request, status, words in [
        (client.encode("POST", "/set/k", b"value")[:-1], 400, "ended early"),
        (client.encode("POST", "/pipeline", [["set", "k", "v"], ["echo", "x" * 3 * MIB]])[:-1], 400, "ended early"),
        (client.encode("POST", "/set/k", Transfer_Encoding="chunked") + b"1\r\nv\r\nZ\r\n", 400, "chunk size"),
        (client.encode("POST", "/set/k", b"0\r\n\r\n", Transfer_Encoding="chunked"), 400, "content-length"),
        (client.encode("GET", "/set/k/v", Cookie="x" * 70_000), 431, "headers"),
        (client.encode("GET", "/set/k/" + "x" * 70_000), 414, "URL"),
        (client.encode("POST", "/set/k", token="wrong", Expect="100-continue", Content_Length=1), 401, "WRONGPASS"),
        (client.encode("POST", "/pipeline", Content_Length=1024 * MIB + 1), 413, "MiB"),
        (client.encode("POST", "/set/k", Content_Length=513 * MIB), 413, "MiB"),
        (b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n", 400, "speaks HTTP"),
    ]:
        other = single.client()
        other.socket.sendall(request)
        if words == "ended early":
            other.socket.shutdown(socket.SHUT_WR)
        fails(other.read(), status, words)
        assert other.headers["Connection"] == "close" and other.read() is None
    assert client.get("/dbsize") == result(0)


@only_azimuth
def commands_that_need_a_connection_are_refused_under_any_name(stage):
    single = Single(stage, "--rename-command", "watch", "observe")
    client = single.client()
    assert client.get("/set/k/v") == OK
    for line in ("multi", "exec", "discard", "observe k", "select 1", "hello 3", f"auth {PASSWORD}", "reset", "quit",
                 "client reply off", "client tracking on", "subscribe c", "monitor", "blpop l 0", "wait 1 0", "sync",
                 "xread block 0 streams s $", "script debug yes", "azimuth errors off"):
        command = line.split()
        fails(client.post("/", command), 400, "not supported over REST")
        assert client.post("/pipeline", [["get", "k"], command, ["get", "k"]]) == (
            200, [{"result": "v"}, {"error": mock.ANY}, {"result": "v"}])
        fails(client.post("/multi-exec", [["del", "k"], command, ["del", "k"]]), 400, "not allowed")
    assert client.post("/", ["xread", "streams", "s", 0]) == result(None)
    durability = ["azimuth", "durability"]
    assert client.post("/pipeline", [[*durability, "quorum"], durability]) == results("OK", "quorum")
    assert client.post("/", durability) == result("async")
    assert single.direct.cmd("GET", "k") == b"v"


@only_azimuth
def i9_a_command_that_azimuth_cannot_identify_leaves_nothing_for_the_next_request(stage):
    single = Single(stage, "--rename-command", "select", "choose", "--rename-command", "command", "")
    single.direct.cmd("ACL", "SETUSER", "ann", "on", ">a", "+@all", "~*")
    client = single.client()
    assert client.post("/pipeline", [["set", "k", "v"], ["choose", 1]]) == results("OK", "OK")
    assert client.post("/pipeline", [["acl", "whoami"], ["get", "k"]], token="ann:a") == results("ann", "v")


@only_azimuth
def i9_each_request_runs_as_the_user_of_its_own_token(stage):
    single = Single(stage, settings=['log.level="debug"'])
    single.direct.cmd("ACL", "SETUSER", "ann", "on", ">secret:of-ann", "+@all", "-multi", "~ann*")
    single.direct.cmd("ACL", "SETUSER", "default", ">secret:colon")
    ann, client = "ann:secret:of-ann", single.client()
    for _ in range(2):
        for token, user in [(PASSWORD, "default"), (ann, "ann"), (":secret:colon", "default"), (ann, "ann")]:
            assert client.get("/acl/whoami", token=token) == result(user)
        for token in ("", "secret-guess", "secret:colon", "ann:", "x" * 20_000):
            fails(client.post("/set/k", b"v" * 100_000, token=token), 401, "WRONGPASS")
    fails(client.get("/set/k/v", token=ann), 400, "NOPERM")
    fails(client.post("/multi-exec", [["set", "ann", "v"]], token=ann), 400, "NOPERM")
    assert client.get("/dbsize") == result(0)
    assert client.post("/", ["acl", "setuser", "ann", "resetpass", ">secret-2"]) == OK
    fails(client.get("/ping", token=ann), 401, "WRONGPASS")
    assert client.get("/ping?_token=ann:secret-2", token="") == PONG
    single.direct.cmd("ACL", "SETUSER", "ann", "resetpass", ">secret-3")
    wait_until(lambda: client.get("/ping", token="ann:secret-2")[0] == 401, what="a change at Redis itself counts")
    assert b"secret" not in single.azimuth.log()


@only_azimuth
def i9_a_web_page_cannot_use_an_open_redis(stage):
    single = Single(stage, password="")
    client = single.client("")
    for query in ("", "?_token=x", "?_token=:", "?_token=default:x"):
        fails(client.post("/set/k" + query, b"v", Origin="https://example.com"), 401, "WRONGPASS")
        assert client.headers["Access-Control-Allow-Origin"] is None
    fails(client.get("/ping", token="x"), 401, "has no password")
    assert client.ask("OPTIONS", "/", Origin="https://example.com")[0] == 405
    assert single.direct.cmd("DBSIZE") == 0


@only_azimuth
def cors_admits_the_listed_origins(stage):
    origin = "https://app.example.com"
    client = Single(stage, listen=[f'cors_origins=["{origin}"]']).client()
    asked = "authorization,upstash-sync-token"
    assert client.ask("OPTIONS", "/", token="", Origin=origin, Access_Control_Request_Headers=asked) == (204, b"")
    assert client.headers["Access-Control-Allow-Headers"] == asked
    for token in (PASSWORD, "wrong"):
        client.get("/ping", token=token, Origin=origin)
        assert client.headers["Access-Control-Allow-Origin"] == origin
        assert client.headers["Access-Control-Expose-Headers"] == "upstash-sync-token"
    assert client.get("/ping", Origin=origin + ".example.org") == PONG
    assert client.headers["Access-Control-Allow-Origin"] is None


@only_azimuth
def guessed_tokens_cost_redis_few_logins_and_lock_nobody_out(stage):
    single = Single(stage, workers=1)
    guesser = single.client()
    start = time.monotonic()
    for batch in range(stage.options.guesses // 500):
        guesser.socket.sendall(b"".join(guesser.encode("GET", "/ping", token=f"{batch}-{i}") for i in range(500)))
        single.direct.cmd("ACL", "SETUSER", f"user{batch}", "on", ">p", "+ping")
        assert single.client(f"user{batch}:p").get("/ping") == PONG
        assert {guesser.read()[0] for _ in range(500)} <= {401, 429}
    logins, seconds = single.calls("auth"), time.monotonic() - start
    print(f"       {stage.options.guesses} guesses in {seconds:.1f} s: {logins} logins")
    assert logins <= 120 + 100 * seconds


@only_azimuth
def streams_deliver_events_and_end_with_their_client(stage):
    single = Single(stage)
    single.direct.cmd("ACL", "SETUSER", "nobody", "on", ">p")
    for path in ("/subscribe/c", "/monitor"):
        fails(single.client("wrong").get(path), 401, "WRONGPASS")
        fails(single.client("nobody:p").get(path), 400, "NOPERM")
    fails(single.client().get("/subscribe"), 400, "wrong number")
    for path, first, event in [
        ("/subscribe/a%20b", b"subscribe,a b,1", rb"data: message,a b,x,\ny"),
        ("/psubscribe/a*", b"psubscribe,a*,1", rb"data: pmessage,a*,a b,x,\ny"),
        ("/monitor", b'"OK"', rb'] "PUBLISH" "a b" "x,\ny"'),
    ]:
        client = single.client()
        client.send("POST", path, [], Upstash_Encoding="base64")
        assert client.read_head() == 200 and client.headers["Content-Type"] == "text/event-stream"
        assert client.read_event() == b"data: " + first + b"\n\n"
        single.direct.cmd("PUBLISH", "a b", "x,\ny")
        wait_until(lambda: client.read_event().endswith(event + b"\n\n"), what=event)
        client.close()
        wait_until(lambda: single.direct.cmd("PUBLISH", "a b", "") == 0, what="unsubscribed")


@only_azimuth
def i8_large_requests_and_responses_take_little_memory(stage):
    single = Single(stage)
    client = single.client()
    size = (3 if stage.slow else stage.options.mib) * MIB
    value = stage.random.randbytes(size)
    text = base64.b64encode(value).decode()
    assert client.get("/ping") == PONG
    reset_peak_memory(single.azimuth.pid)
    before = memory_kib(single.azimuth.pid, "VmRSS")
    client.send("PUT", "/set/raw?EX=1000", Content_Length=size, Expect="100-continue")
    assert client.read_head() == 100
    client.socket.sendall(value)
    assert client.read() == OK
    assert client.post("/multi-exec", [["set", "text", text + "\n"], ["strlen", "raw"]]) == results("OK", size)
    assert client.post("/pipeline", [["incr", "n" * 100]] * 20_000) == results(*range(1, 20_001))
    assert client.post("/", ["rpush", "list", *["element" * 10] * 20_000]) == result(20_000)
    grown_kib = memory_kib(single.azimuth.pid, "VmHWM") - before
    assert client.get("/get/raw", Upstash_Encoding="base64") == result(text)
    # Measure only the second large reply. The first came over a shared connection, where azimuth buffers a reply so as
    # not to delay other clients. Now azimuth knows that this client's replies are large.
    reset_peak_memory(single.azimuth.pid)
    before = memory_kib(single.azimuth.pid, "VmRSS")
    client.socket.sendall(client.encode("GET", "/get/text"))
    for _ in range(300):  # The client is slow: it reads only after so many turns of Redis's loop.
        assert single.direct.cmd("BITCOUNT", "raw", 0, MIB) > 0
    assert client.read() == result(text + "\n")
    grown_kib = max(grown_kib, memory_kib(single.azimuth.pid, "VmHWM") - before)
    print(f"       values of {size // MIB} MiB: {grown_kib} KiB of memory")
    assert stage.slow or grown_kib < 16 * 1024
    client.socket.sendall(client.encode("GET", "/getrange/text/0/999999").replace(b"HTTP/1.1", b"HTTP/1.0"))
    assert client.read() == result(text[:1_000_000]) and client.read() is None


@only_azimuth
def without_a_temporary_directory_requests_are_limited(stage):
    with mock.patch.dict(os.environ, TMPDIR=os.path.join(harness.directory(), "missing")):
        client = Single(stage).client()
    fails(client.post("/append/k", bytes(33 * MIB)), 413, "temporary file: No such file")
    assert client.post("/append/k", bytes(2 * MIB)) == result(2 * MIB)
    client.send("POST", "/append/k", Content_Length=33 * MIB)
    fails(client.read(), 413, "temporary file: No such file")


@only_azimuth
def https_serves_pipelined_and_large_requests(stage):
    identity = pki.Authority(harness.directory()).issue()
    client = Single(stage, listen=identity.listen_settings()).client(tls=identity.client_context(anonymous=True))
    client.socket.sendall(client.encode("GET", "/ping") * 300)
    assert [client.read() for _ in range(300)] == [PONG] * 300
    assert client.post("/echo", b"x" * 2 * MIB, Connection="close") == result("x" * 2 * MIB)
    assert client.read() is None


@only_azimuth
def a_client_above_the_limit_is_told_so_in_http(stage):
    single = Single(stage, settings=["limits.clients_max=1"])
    first = single.client()
    assert first.get("/ping") == PONG
    fails(single.client().read(), 503, "max number of clients")


def sent_and_unanswered(single, path, body):
    """Pauses writes at Redis and sends the request. Returns the client once its write is blocked inside Redis."""
    client = single.client()
    single.direct.cmd("CLIENT", "PAUSE", 60_000, "WRITE")
    client.send("POST", path, body)
    wait_until(lambda: b"blocked_clients:1\r" in single.direct.cmd("INFO", "clients"), what="the write at Redis")
    return client


@only_azimuth
@needs((6, 2))
def i6_only_a_request_that_may_be_repeated_gets_no_response(stage):
    for on_loss, path, body, status in [
        ("disconnect", "/", ["incr", "n"], 500),
        ("disconnect", "/pipeline", [["set", "k", "v"], ["incr", "n"]], 500),
        ("disconnect", "/pipeline", [["set", "k", "v"]], None),
        ("error", "/pipeline", [["set", "k", "v"]], 500),
    ]:
        single = Single(stage, listen=[f'on_loss="{on_loss}"'])
        client = sent_and_unanswered(single, path, body)
        single.redis.kill()
        response = client.read()
        if status:
            fails(response, status, "UNCERTAIN")
        else:
            assert response is None, response


@only_azimuth
@needs((6, 2))
def i6_a_node_that_stops_answers_what_it_has_sent(stage):
    single = Single(stage, settings=["limits.drain_timeout_ms=100"])
    client = sent_and_unanswered(single, "/", ["incr", "n"])
    single.azimuth.stop()
    fails(client.read(), 500, "UNCERTAIN")

    single = Single(stage, settings=["limits.drain_timeout_ms=60000"], workers=1)
    idle = single.client()
    assert idle.get("/ping") == PONG
    client = sent_and_unanswered(single, "/multi-exec", [["incr", "n"]])
    single.azimuth.process.send_signal(signal.SIGTERM)
    assert idle.read() is None
    single.direct.cmd("CLIENT", "UNPAUSE")
    assert client.read() == results(1) and client.headers["Connection"] == "close"
    single.azimuth.process.wait(60)


@only_azimuth
def without_redis_every_route_answers_503(stage):
    single = Single(stage, settings=["cluster.hold_timeout_ms=100"], listen=['on_loss="error"'])
    wait_until(lambda: single.client().get("/ping") == PONG, what="served")
    single.redis.kill()
    fails(single.client().get("/ping"), 503, "CLUSTERDOWN")
    for path, body in [("/", ["unknown"]), ("/pipeline", [["get", "k"], ["incr", "n"]]), ("/multi-exec", [["ping"]]),
                       ("/subscribe/c", []), ("/monitor", []), ("/set/k", bytes(2 * MIB)), ("/", ["unknown2"])]:
        fails(single.client().post(path, body), 503, "CLUSTERDOWN")
    fails(single.client("unchecked").get("/ping"), 503, "CLUSTERDOWN")
    single.redis.restart()
    wait_until(lambda: single.client().get("/dbsize") == result(0), what="served again")


def add_options(parser):
    parser.add_argument("--guesses", type=int, default=2000)
    parser.add_argument("--mib", type=int, default=24, help="the size of large values")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
