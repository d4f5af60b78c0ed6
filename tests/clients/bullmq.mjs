// The BullMQ application of tests/e2e/queues.py:
//   node bullmq.mjs add N | add - | work PROTOCOL
// `add -` reads lines "NUMBER QUEUE", and prints each number when its job is added.
import { appendFileSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const { REDIS_URL, GATE_FILE, DONE_FILE, QUEUE_TAG, LIBRARY_DEFAULTS, QUEUES = "test", LOCK_MS = 3000 } = process.env;
const prefix = `${QUEUE_TAG}bull`;
const [part, argument] = process.argv.slice(2);
const names = QUEUES.split(" ");
const jobOptions = (number) => ({
  removed: { removeOnComplete: true },
  chosen: { jobId: `job-${number}` },
  delayed: { delay: 300 },
});

function recordRepeat(data) {
  const number = /"number":(\d+)/.exec(data)?.[1];
  if (number) appendFileSync(`${dirname(DONE_FILE)}/repeated`, `${number}\n`);
}

const sent = new WeakSet();
const { sendCommand } = Redis.prototype;
Redis.prototype.sendCommand = function (command, ...rest) {
  if (this.status === "ready") {
    // If ioredis has sent this command before, it is now resending it after a reconnect.
    if (sent.has(command)) recordRepeat(command.args.join(" "));
    sent.add(command);
  }
  command.promise.catch((error) => {
    if (error.name === "ReplyError") console.error(`error reply: ${error.message}`);
  });
  return sendCommand.call(this, command, ...rest);
};

async function note({ data: { number = -1 } }) {
  await sleep(5);
  while (statSync(GATE_FILE).size <= number) await sleep(20);
  appendFileSync(DONE_FILE, `${number}\n`);
}

const protocol = part === "work" ? Number(argument) : 3;
const connection = new Redis(REDIS_URL, { protocol, maxRetriesPerRequest: null });
if (part === "work") {
  // Short intervals let BullMQ quickly recover the jobs that a lost connection has left stalled.
  const tuned = { concurrency: 4, lockDuration: Number(LOCK_MS), stalledInterval: 1000, maxStalledCount: 100 };
  for (const name of names) {
    const worker = new Worker(name, note, { connection, prefix, ...(LIBRARY_DEFAULTS ? {} : tuned) });
    worker.once("ready", () => console.error("worker ready"));
    worker.on("stalled", (id) => connection.hget(`${prefix}:${name}:${id}`, "data").then(recordRepeat, console.error));
    worker.on("error", (error) => console.error(String(error)));
    worker.on("failed", (job, error) => console.error("failed", job?.data.number, String(error)));
  }
} else if (argument === "-") {
  // Keep BullMQ's event stream short, so that it soon reaches its maximum length, as in a long-running queue.
  const streams = { events: { maxLen: 10 } };
  const queues = new Map(names.map((name) => [name, new Queue(name, { connection, prefix, streams })]));
  for await (const line of createInterface({ input: process.stdin })) {
    const [number, name] = line.split(" ");
    await queues.get(name).add("note", { number: Number(number) }, jobOptions(number)[name]);
    console.log(number);
  }
} else {
  const queue = new Queue("test", { connection, prefix });
  const jobs = Array.from({ length: Number(argument) }, (_, number) => ({ name: "note", data: { number } }));
  while (jobs.length > 0) await queue.addBulk(jobs.splice(0, 500));
  await queue.close();
  connection.disconnect();
}
