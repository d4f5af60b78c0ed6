"""The job that Celery and RQ work off for tests/e2e/queues.py. Importing it makes redis-py log its error replies."""
import os
import time

try:
    from redis._parsers import BaseParser
except ImportError:  # before redis-py 5
    from redis.connection import BaseParser

_parse_error = vars(BaseParser)["parse_error"]  # a method, or since redis-py 5 a class method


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
