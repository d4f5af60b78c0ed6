// The bee-queue application of tests/e2e/queues.py:
//   node bee_queue.mjs add N | work
import { appendFileSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import Queue from "bee-queue";

const { REDIS_URL, GATE_FILE, DONE_FILE } = process.env;
const [part, count] = process.argv.slice(2);
const queue = new Queue("test", { redis: { url: REDIS_URL } });
queue.on("error", (error) => console.error(error.name === "ReplyError" ? `error reply: ${error.message}` : error));
await queue.ready();

if (part === "work") {
  queue.process(async ({ data: { number } }) => {
    while (statSync(GATE_FILE).size <= number) await sleep(20);
    appendFileSync(DONE_FILE, `${number}\n`);
  });
  console.error("worker ready");
} else {
  for (let number = 0; number < Number(count); number++) {
    await queue.createJob({ number }).save();
    await sleep(10); // Pause, so that a worker is already blocked on the empty queue when the next job arrives.
  }
  await queue.close();
}
