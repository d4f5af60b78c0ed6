// The client-side cache of node-redis, for tests/e2e/unchanged_apps_test.py:
//   node cache.mjs PORT
// Reads lines that begin with a number. One connection writes each number to one of ten keys, and the number is printed
// when the other connection's cache shows it. A lost invalidation therefore stops the program.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { BasicClientSideCache, createClient } from "redis";

const KEYS = 10;
const socket = { host: "127.0.0.1", port: Number(process.argv[2]), connectTimeout: 60000 };
const cache = new BasicClientSideCache();
const [writer, reader] = await Promise.all(
  [{ socket, RESP: 2 }, { socket, RESP: 3, clientSideCache: cache }].map((options) =>
    createClient(options).on("error", (error) => console.error(String(error))).connect()),
);

for await (const line of createInterface({ input: process.stdin })) {
  const [number] = line.split(" ");
  const key = `cached:${number % KEYS}`;
  await reader.get(key);
  if (number > 2 * KEYS && cache.stats().hitCount === 0) throw new Error("nothing is cached");
  await writer.set(key, number);
  while ((await reader.get(key)) !== number) await sleep(1);
  console.log(number);
}
