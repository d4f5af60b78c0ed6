"""The Celery application of tests/e2e/queues.py.

With a number N as its argument, this script adds N jobs. With "-", it adds a job for each input line, which must begin
with the job's number, and prints the number once the job is added.
"""
import os
import sys

from celery import Celery, signals
from kombu.transport import redis as transport

import queue_tasks


class QoS(transport.QoS):
    """Records which jobs the worker takes, and which of them it acknowledges before it loses its connection."""

    def append(self, message, delivery_tag):
        record("taken", message.headers)
        super().append(message, delivery_tag)

    def ack(self, delivery_tag):
        message = self._delivered.get(delivery_tag)
        super().ack(delivery_tag)
        if message and not self.channel.closed:
            record("acknowledged", message.headers)


class RecordingChannel(transport.Channel):
    """A channel that records the jobs that may run twice through Celery's own doing: jobs that it sends a second time,
    and jobs that it puts back into the queue after the visibility timeout."""

    QoS = QoS
    sent = set()

    def _put(self, queue, message, **kwargs):
        if message["headers"].get("id") in self.sent:
            record("repeated", message["headers"])
        self.sent.add(message["headers"].get("id"))
        super()._put(queue, message, **kwargs)

    def _do_restore_message(self, payload, *args, **kwargs):
        if not self.closed:
            record("repeated", payload["headers"])
        super()._do_restore_message(payload, *args, **kwargs)


def record(name, headers):
    if "task" in headers:  # Skip the messages that workers send each other, which are not jobs.
        queue_tasks.record(name, headers["id"])


class PatchedChannel(RecordingChannel):
    """Avoids a bug of kombu 5.2 that strikes on redis-server too (github.com/celery/kombu/pull/2007): when the garbage
    collector frees a channel that failed to connect, the worker stops polling the channel that replaced it."""

    def __init__(self, *args, **kwargs):
        try:
            super().__init__(*args, **kwargs)
        except Exception:
            self.connection = None
            raise


transport.Transport.Channel = PatchedChannel if "PATCH_KOMBU" in os.environ else RecordingChannel

app = Celery("celery_tasks", broker=os.environ["REDIS_URL"])
if "LIBRARY_DEFAULTS" not in os.environ:
    app.conf.broker_transport_options = {"visibility_timeout": int(os.environ.get("VISIBILITY_S", 5))}
    app.conf.broker_connection_max_retries = None
    app.conf.worker_prefetch_multiplier = 1
# kombu 5.2 omits `global_keyprefix` when it WATCHes `unacked_key`, so that key needs the hash tag in its own name.
if tag := os.environ.get("QUEUE_TAG"):
    app.conf.broker_transport_options.update(global_keyprefix=tag, unacked_key=f"{tag}unacked")
note = app.task(name="note")(queue_tasks.note)


@signals.worker_ready.connect
def say_ready(**_):
    os.write(2, b"worker ready\n")


if __name__ == "__main__":
    numbers = (int(line.split()[0]) for line in sys.stdin) if sys.argv[1] == "-" else range(int(sys.argv[1]))
    for number in numbers:
        note.apply_async([number], task_id=str(number))
        print(number, flush=True)
