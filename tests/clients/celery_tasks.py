"""The Celery application of tests/e2e/queues.py. Run with a number, it adds so many jobs.

Run with "-", it reads lines that begin with a number, and prints each number when its job is added.
"""
import os
import sys

from celery import Celery, signals
from kombu.transport import redis as transport

import queue_tasks


class Channel(transport.Channel):
    """Avoids a bug of kombu 5.2 that strikes on redis-server too (github.com/celery/kombu/pull/2007): when the garbage
    collector frees a channel that failed to connect, the worker stops polling the channel that replaced it."""

    def __init__(self, *args, **kwargs):
        try:
            super().__init__(*args, **kwargs)
        except Exception:
            self.connection = None
            raise


if "PATCH_KOMBU" in os.environ:
    transport.Transport.Channel = Channel

app = Celery("celery_tasks", broker=os.environ["REDIS_URL"])
app.conf.broker_transport_options = {"visibility_timeout": int(os.environ.get("VISIBILITY_S", 5))}
if tag := os.environ.get("QUEUE_TAG"):  # kombu 5.2 omits the prefix when it watches `unacked_key`
    app.conf.broker_transport_options.update(global_keyprefix=tag, unacked_key=f"{tag}unacked")
app.conf.broker_connection_max_retries = None
app.conf.worker_prefetch_multiplier = 1
note = app.task(name="note")(queue_tasks.note)


@signals.worker_ready.connect
def say_ready(**_):
    os.write(2, b"worker ready\n")


if __name__ == "__main__":
    numbers = (int(line.split()[0]) for line in sys.stdin) if sys.argv[1] == "-" else range(int(sys.argv[1]))
    for number in numbers:
        note.apply_async([number], task_id=str(number))
        print(number, flush=True)
