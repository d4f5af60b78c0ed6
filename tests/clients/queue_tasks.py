"""Defines the job that the Celery and RQ workers of tests/e2e/queues.py run. As a side effect, importing this module
makes redis-py log every error reply."""
import os
import time

try:
    from redis._parsers import BaseParser
except ImportError:  # Before redis-py 5, the class was in another module.
    from redis.connection import BaseParser

# This is a plain method before redis-py 5, and a class method since. The call through __get__() below suits both.
_parse_error = vars(BaseParser)["parse_error"]


def _log_and_parse_error(parser, reply):
    os.write(2, f"error reply: {reply}\n".encode())
    return _parse_error.__get__(parser)(reply)


BaseParser.parse_error = _log_and_parse_error


def record(name, number):
    with open(os.path.join(os.path.dirname(os.environ["DONE_FILE"]), name), "a") as file:
        file.write(f"{number}\n")


def note(number):
    time.sleep(0.005)
    while os.path.getsize(os.environ["GATE_FILE"]) <= number:
        time.sleep(0.02)
    record("done", number)
