// The BullMQ application of tests/e2e/queues.py:
//   node bullmq.mjs add N | work
import { appendFileSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const { REDIS_URL, GATE_FILE, DONE_FILE, QUEUE_TAG } = process.env;
const prefix = `${QUEUE_TAG}bull`;
const [part, count] = process.argv.slice(2);

const { sendCommand } = Redis.prototype;
Redis.prototype.sendCommand = function (command, ...rest) {
  command.promise.catch((error) => {
    if (error.name === "ReplyError") console.error(`error reply: ${error.message}`);
  });
  return sendCommand.call(this, command, ...rest);
};

async function note({ data: { number } }) {
  await sleep(5);
  while (statSync(GATE_FILE).size <= number) await sleep(20);
  appendFileSync(DONE_FILE, `${number}\n`);
}

const connection = new Redis(REDIS_URL, { maxRetriesPerRequest: null });
if (part === "work") {
  // What a lost connection has left behind is found again soon.
  const stalled = { lockDuration: 3000, stalledInterval: 1000, maxStalledCount: 100 };
  const worker = new Worker("test", note, { connection, prefix, concurrency: 4, ...stalled });
  worker.once("ready", () => console.error("worker ready"));
  worker.on("error", (error) => console.error(String(error)));
  worker.on("failed", (job, error) => console.error("failed", job?.data.number, String(error)));
} else {
  const queue = new Queue("test", { connection, prefix });
  const jobs = Array.from({ length: Number(count) }, (_, number) => ({ name: "note", data: { number } }));
  while (jobs.length > 0) await queue.addBulk(jobs.splice(0, 500));
  await queue.close();
  connection.disconnect();
}
