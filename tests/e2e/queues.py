"""Fixtures that run real job queues with two workers each: bee-queue, BullMQ, Celery, Laravel, RQ and Sidekiq.

The code of the workers and producers is in tests/clients.

Jobs are numbered from 0. Job N waits until GATE_FILE is longer than N bytes, which lets a test keep fast and slow
queues busy at the same moment. The job then appends N to DONE_FILE, so that the test need not trust the queue's own
records. Workers log every error reply, including those that their library swallows.

When a library resends or requeues a job, it appends the job's number to the file `repeated` beside DONE_FILE.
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
# These error replies do not fail a test, because a plain redis-server sends them too: after a restart, or to a library
# that is newer than the server.
USUAL_ERRORS = re.compile(r"LOADING|NOSCRIPT|ERR .*'(SETINFO|MAINT_NOTIFICATIONS)'")


class JobQueue:
    database = 0
    ready_line = "worker ready"
    # The number of jobs that may be lost, and that may fail, in each outage of Redis. The queue's own design causes
    # these losses, even without azimuth.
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
        """Waits until all workers are ready. Call this before an outage of Redis, or a starting worker may exit."""
        self._wait(lambda: self.log().count(self.ready_line) >= len(self.workers), "the workers are ready")

    def allow(self, jobs):
        """Lets the jobs numbered below `jobs` finish."""
        os.truncate(self.gate_file, jobs)

    def wait_for_job(self, number):
        """Waits until this job or a later one is done."""
        self._wait(lambda: max(self.done(), default=-1) >= number, f"job {number} is done")

    def finish(self, losses):
        """Waits for the remaining jobs, and checks that the queue fared no worse than it would on a plain Redis.

        `losses` is the number of Redis outages in the test. The limits on lost jobs, failed jobs and worker restarts
        are multiplied by it.
        """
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

        while True:  # A slow queue is fine. The wait fails only if no job at all was finished in 90 seconds.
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
        """Returns, for each job, the number of extra runs that the library caused by resending or requeuing it."""
        return self.recorded("repeated")

    def check_runs(self, losses):
        """Checks that no job has run more often than the outages and the library's own repeats explain.

        Each of the `losses` outages may lose the write that marked a job as finished, and so allows one extra run.
        """
        repeats = self.repeats()
        often = {job: runs for job, runs in self.recorded("done").items() if runs > 1 + losses + repeats[job]}
        held(not often, f"{self.name}: runs of jobs: {often}, after {losses} losses and the repeats {dict(repeats)}")

    def postponed(self):
        """Returns the numbers of the jobs that are still in Redis, but that the queue redelivers only after minutes."""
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
    """The queue bee-queue, which skips a job if it gets a stale read.

    A worker pops a job's number on one connection, and reads the job's data on another. If the data is missing, the
    worker silently moves on, and the number stays in the list `active`.
    """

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
        protocol = 3 - len(self.workers) % 2  # every second worker speaks RESP2
        return ["node", "bullmq.mjs", "work", str(protocol)]

    def waiting(self):
        return self.ask("LLEN", f"{self.tag}bull:test:wait") + self.ask("LLEN", f"{self.tag}bull:test:active")

    def failed(self):
        return self.ask("ZCARD", f"{self.tag}bull:test:failed")


class Celery(JobQueue):
    """A Celery worker pops a job with BRPOP, and then records it in the hash `unacked`.

    An outage between these two steps loses the job, so each worker may lose one job per outage.
    """

    database, lost_max = 1, WORKERS

    def __init__(self, address, jobs, processes=2, patched=False, tag=""):
        """`processes` is the number of processes per worker, each of which prefetches one job.

        `patched` enables the workaround for Celery's library kombu in tests/clients/celery_tasks.py.
        """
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
        """Also counts each time that a job was taken but not acknowledged, because Celery then redelivers the job."""
        return super().repeats() + (self.recorded("taken") - self.recorded("acknowledged"))

    def failed(self):
        return self.log().count("raised unexpected")

    def show_stall(self):
        for worker in self.workers:
            worker.send_signal(signal.SIGUSR1)  # SIGUSR1 makes a Celery worker log its stack traces.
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
    """RQ reconnects only while it waits for a job, so only idle workers survive an outage of Redis."""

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
        # A finished job may rightly be in the set of failed jobs. For example, the job fails to start, a failover puts
        # it back on the queue, and the second attempt succeeds. So only the job's status field shows whether RQ wrongly
        # regards the job as failed.
        ran = self.done() & set(map(int, self.ask("ZRANGE", "rq:failed:default", 0, -1)))
        wronged = [job for job in ran if self.ask("HGET", f"rq:job:{job}", "status") == b"failed"]
        assert not wronged, f"{self.name}: finished jobs {wronged} are recorded as failed:\n{self.log()[-4000:]}"


class SupervisedRq(Rq):
    """RQ with workers that are restarted when they exit, as under a process supervisor.

    A worker that is disconnected between taking a job and starting it drops or fails that job, and may exit.
    """

    database, lost_max, failed_max = 3, WORKERS, WORKERS

    def worker(self):
        # SimpleWorker runs jobs in its own process, instead of forking for each job.
        return [*super().worker(), "--worker-class", "rq.SimpleWorker"]

    def on_exit(self, worker):
        self.workers.remove(worker)
        self.restarts += 1
        self.start_workers()


class Sidekiq(JobQueue):
    """Each Sidekiq thread pops its job with BRPOP, and records the job nowhere else.

    The job is lost if the reply to BRPOP does not arrive, so each thread may lose one job per outage.
    """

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
