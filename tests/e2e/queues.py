"""Real job queues with two workers each: bee-queue, BullMQ, Celery, Laravel, RQ, Sidekiq. Their code: tests/clients.

Jobs are numbered from 0. A job waits until GATE_FILE is longer than its number, so that a test can have all queues at
work in the same moment, however fast each is. Then it appends its number to DONE_FILE, so that what was done is known
whatever the queue says. Workers log every error reply, including those that their library swallows.

A library that sends a job again, or puts one back, appends its number to the file `repeated` beside DONE_FILE.
"""
import collections
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

import harness
from harness import Late, held, wait_until
from resp import Client, Closed

CLIENTS = pathlib.Path(__file__).resolve().parents[1] / "clients"
WORKERS = 2
# A plain redis-server gives these errors too, after a restart or to a library that is newer than the server.
USUAL_ERRORS = re.compile(r"LOADING|NOSCRIPT|ERR .*'SETINFO'")


class JobQueue:
    database = 0
    ready_line = "worker ready"
    # These limits say what one outage of Redis may cost by the queue's own design, even without azimuth.
    lost_max = 0
    failed_max = 0

    def __init__(self, address, jobs, folder=CLIENTS, tag=""):
        """`tag` is a hash tag that prefixes all the queue's keys, for a Redis Cluster. With a tag, the queue uses
        database 0."""
        self.tag, self.database = tag, 0 if tag else self.database
        self.name = type(self).__name__
        self.address, self.jobs, self.folder = address, jobs, folder
        files = pathlib.Path(tempfile.mkdtemp(prefix="queue-", dir=harness.directory()))
        self.gate_file, self.done_file, self.log_file = files / "gate", files / "done", files / "log"
        for file in (self.gate_file, self.done_file, self.log_file):
            file.touch()
        self.url = self.url_at(address)
        self.environment = dict(os.environ, REDIS_URL=self.url, GATE_FILE=self.gate_file, DONE_FILE=self.done_file,
                                QUEUE_TAG=tag, PYTHONPATH=CLIENTS, PYTHONDONTWRITEBYTECODE="1", TMPDIR=str(files))
        self.workers = []
        self.restarts = 0

    def url_at(self, address):
        return f"redis://{address[0]}:{address[1]}/{self.database}"

    def add(self, address=None):
        """Adds the jobs. Pass `address` to add them through a different node than the workers use."""
        elsewhere = {"REDIS_URL": self.url_at(address)} if address else {}
        done = subprocess.run([*self.producer(), str(self.jobs)], capture_output=True, text=True, timeout=600,
                              cwd=self.folder, env=self.environment | elsewhere)
        assert done.returncode == 0, f"{self.name} adds no jobs:\n{done.stdout[-1500:]}\n{done.stderr[-2500:]}"

    def start_workers(self, count=WORKERS):
        while len(self.workers) < count:
            with open(self.log_file, "ab") as log:
                self.workers.append(
                    harness.spawn(self.worker(), log, stdout=log, cwd=self.folder, env=self.environment))

    def wait_for_workers(self):
        """Some workers end if Redis is lost while they start."""
        self._wait(lambda: self.log().count(self.ready_line) >= len(self.workers), "the workers are ready")

    def allow(self, jobs):
        """Lets the jobs numbered below `jobs` finish."""
        os.truncate(self.gate_file, jobs)

    def wait_for_job(self, number):
        """Waits until this job or a later one is done."""
        self._wait(lambda: max(self.done(), default=-1) >= number, f"job {number} is done")

    def finish(self, losses):
        """Waits for the remaining jobs, and checks that so many losses of Redis cost no more than on redis-server."""
        def lost():
            return self.jobs - len(self.done() | self.postponed())

        self.wait_for_job(self.jobs - 1)
        self._wait(lambda: self.waiting() == 0 and lost() <= self.lost_max * losses, "all jobs are done")
        errors = collections.Counter(re.findall(r"error reply: (.*)", self.log()))
        print(f"       {self.name}: {len(self.done())} of {self.jobs} done, {len(self.postponed() - self.done())} "
              f"postponed, {self.failed()} failed, {self.restarts} restarts, errors {dict(errors)}", flush=True)
        assert all(map(USUAL_ERRORS.match, errors)), f"{self.name} has heard {errors}"
        assert self.failed() <= self.failed_max * losses, f"{self.name}: jobs have failed:\n{self.log()[-4000:]}"
        assert self.restarts <= WORKERS * losses, f"{self.name}: workers end too often:\n{self.log()[-4000:]}"

    def _wait(self, condition, what):
        def holds():
            for worker in [each for each in self.workers if each.poll() is not None]:
                self.on_exit(worker)
            return condition()

        while True:  # a queue may be slow, but must not stand still
            before = self.done()
            try:
                return wait_until(holds, 90, f"{self.name}: {what}")
            except Late:
                if self.done() == before:
                    self.show_stall()
                    raise

    def show_stall(self):
        print(f"--- {self.name} has done {len(self.done())} jobs; the end of its log:\n{self.log()[-12000:]}")
        with contextlib.suppress(OSError, Closed):
            print(f"--- {self.waiting()} waiting, postponed: {sorted(self.postponed())}; its connections:")
            print(*re.findall(f".* db={self.database} .*", self.ask("CLIENT", "LIST").decode()), sep="\n")

    def on_exit(self, worker):
        raise AssertionError(f"{self.name}: a worker has ended with {worker.returncode}:\n{self.log()[-4000:]}")

    def done(self):
        return set(self.recorded("done"))

    def recorded(self, name):
        """Returns how often each job appears in the queue's file `name`."""
        file = self.done_file.with_name(name)
        return collections.Counter(map(int, file.read_text().split()) if file.exists() else ())

    def repeats(self):
        """How many more runs of each job the library itself has caused."""
        return self.recorded("repeated")

    def check_runs(self, losses):
        """A loss of Redis may undo the end of a job, which then runs once more."""
        repeats = self.repeats()
        often = {job: runs for job, runs in self.recorded("done").items() if runs > 1 + losses + repeats[job]}
        held(not often, f"{self.name}: runs of jobs: {often}, after {losses} losses and the repeats {dict(repeats)}")

    def postponed(self):
        """Jobs that Redis still has, but that the queue delivers again only after minutes."""
        return set()

    def ask(self, *command):
        with Client(self.address, 30) as client:
            return client.pipeline(["SELECT", self.database], command)[1]

    def log(self):
        return self.log_file.read_text(errors="replace")

    def end(self):
        for worker in self.workers:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(worker.pid, signal.SIGKILL)
            worker.wait(20)


class BeeQueue(JobQueue):
    """A worker pops a job's number on one connection, and loads the job on another. If it finds none, it goes on
    without a word, and the number stays in `active`."""

    database = 5

    def producer(self):
        return ["node", "bee_queue.mjs", "add"]

    def worker(self):
        return ["node", "bee_queue.mjs", "work"]

    def waiting(self):
        active = self.ask("LLEN", "bq:test:active")
        held(active <= len(self.workers), f"{self.name} has skipped jobs: {len(self.done())} of {self.jobs} are done")
        return active + self.ask("LLEN", "bq:test:waiting")

    def failed(self):
        return self.ask("SCARD", "bq:test:failed")

    def finish(self, losses):
        self._wait(lambda: self.waiting() == 0, "no job is left")
        super().finish(losses)


class BullMq(JobQueue):
    def producer(self):
        return ["node", "bullmq.mjs", "add"]

    def worker(self):
        return ["node", "bullmq.mjs", "work"]

    def waiting(self):
        return self.ask("LLEN", f"{self.tag}bull:test:wait") + self.ask("LLEN", f"{self.tag}bull:test:active")

    def failed(self):
        return self.ask("ZCARD", f"{self.tag}bull:test:failed")


class Celery(JobQueue):
    """A worker takes a job by BRPOP and only then records it in `unacked`. A job between the two is lost."""

    database, lost_max = 1, WORKERS

    def __init__(self, address, jobs, processes=2, patched=False, tag=""):
        """Each of a worker's `processes` prefetches one job. `patched`: with the workaround in celery_tasks.py."""
        super().__init__(address, jobs, tag=tag)
        self.processes = processes
        if patched:
            self.environment["PATCH_KOMBU"] = "1"

    def producer(self):
        return [sys.executable, "celery_tasks.py"]

    def worker(self):
        return [sys.executable, "-m", "celery", "-A", "celery_tasks", "worker", "-c", str(self.processes),
                "-l", "warning", "-n", f"worker{len(self.workers)}@test"]

    def waiting(self):
        return self.ask("LLEN", f"{self.tag}celery")

    def postponed(self):
        return {int(json.loads(entry)[0]["headers"]["id"]) for entry in self.ask("HVALS", 2 * self.tag + "unacked")}

    def repeats(self):
        """A job comes back whenever it was taken but not acknowledged."""
        return super().repeats() + (self.recorded("taken") - self.recorded("acknowledged"))

    def failed(self):
        return self.log().count("raised unexpected")

    def show_stall(self):
        for worker in self.workers:
            worker.send_signal(signal.SIGUSR1)  # logs its stack
        with contextlib.suppress(Late):
            wait_until(lambda: self.log().count("LOCAL VARIABLES") >= WORKERS, 5)
        super().show_stall()


class Laravel(JobQueue):
    def producer(self):
        return ["php", "laravel_queue.php", "add"]

    def worker(self):
        return ["php", "laravel_queue.php", "work"]

    def waiting(self):
        return self.ask("LLEN", f"queues:{self.tag}default") + self.ask("ZCARD", f"queues:{self.tag}default:reserved")

    def failed(self):
        return self.log().count("attempted too many times")


class Rq(JobQueue):
    """RQ reconnects only while it waits for a job, so its workers survive a loss only if they are idle."""

    database = 2
    ready_line = "Listening on"

    def producer(self):
        return [sys.executable, "rq_tasks.py"]

    def worker(self):
        return [sys.executable, "-m", "rq.cli", "worker", "--url", self.url, "--config", "rq_tasks"]

    def waiting(self):
        return self.ask("LLEN", "rq:queue:default")

    def failed(self):
        return self.ask("ZCARD", "rq:failed:default")

    def finish(self, losses):
        super().finish(losses)
        # The status decides: a failover can undo the pop of a job that failed to start, which then runs after all.
        ran = self.done() & set(map(int, self.ask("ZRANGE", "rq:failed:default", 0, -1)))
        wronged = [job for job in ran if self.ask("HGET", f"rq:job:{job}", "status") == b"failed"]
        assert not wronged, f"{self.name}: finished jobs {wronged} are recorded as failed:\n{self.log()[-4000:]}"


class SupervisedRq(Rq):
    """A worker that is disconnected before its job starts drops or fails the job, and may end. It is restarted."""

    database, lost_max, failed_max = 3, WORKERS, WORKERS

    def worker(self):
        return [*super().worker(), "--worker-class", "rq.SimpleWorker"]  # no fork for each job

    def on_exit(self, worker):
        self.workers.remove(worker)
        self.restarts += 1
        self.start_workers()


class Sidekiq(JobQueue):
    """Each thread takes its job by BRPOP and records it nowhere. A job whose reply does not arrive is lost."""

    threads = 3
    database, lost_max = 4, WORKERS * threads

    def producer(self):
        return ["ruby", "sidekiq_jobs.rb"]

    def worker(self):
        return ["sidekiq", "--require", "./sidekiq_jobs.rb", "--concurrency", str(self.threads)]

    def waiting(self):
        return self.ask("LLEN", "queue:default")

    def failed(self):
        return self.ask("ZCARD", "retry") + self.ask("ZCARD", "dead")
