"""The RQ application of tests/e2e/queues.py. With a number N as its argument, this script adds N jobs."""
import os
import sys

import redis
import rq

import queue_tasks

if __name__ == "__main__":
    queue = rq.Queue(connection=redis.Redis.from_url(os.environ["REDIS_URL"]))
    numbers = range(int(sys.argv[1]))
    for first in numbers[::500]:
        queue.enqueue_many([queue.prepare_data(queue_tasks.note, [number], job_id=str(number))
                            for number in numbers[first:first + 500]])
