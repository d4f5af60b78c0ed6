// The clients of shard_zones.py in one zone, with ioredis.
//
//   node shard_zones.mjs MODULES_DIRECTORY PLAN
//
// PLAN is JSON. Each of its `writers` adds a new number to its set 20 times a second, without waiting for replies.
// Each of its `visitors` connects, reads a key and disconnects, up to four times a second. The program prints "ready".
// When its standard input ends, it prints as JSON when each successful request was sent and answered.
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const Redis = createRequire(`${process.argv[2]}/`)('ioredis');
const { writers, visitors } = JSON.parse(process.argv[3]);
const now = () => Number(process.hrtime.bigint()) / 1e9; // The clock of Python's time.monotonic().
const ignore = () => {};
const done = Object.fromEntries([...writers, ...visitors].map(({ name }) => [name, []]));

async function write({ name, key, address, seeds }) {
  const redis = seeds ? new Redis.Cluster(seeds, { slotsRefreshInterval: 1000 }) : new Redis(address);
  await redis.on('error', ignore).exists(key);
  let serial = 0;
  setInterval(() => {
    const [number, sent] = [serial++, now()];
    redis.sadd(key, number).then(() => done[name].push([sent, now(), number]), ignore);
  }, 50);
}

async function visit({ name, key, address }) {
  for (;;) {
    const sent = now();
    const redis = new Redis({ ...address, retryStrategy: null }).on('error', ignore);
    await redis.get(key).then(() => done[name].push([sent, now(), 0]), ignore);
    redis.disconnect();
    await sleep(250);
  }
}

await Promise.all(writers.map(write));
visitors.forEach(visit);
console.log('ready');
await once(process.stdin.resume(), 'end');
process.stdout.write(JSON.stringify(done), () => process.exit());
