// The busy connection of fairness.py, with ioredis: nine GETs to one SET at a steady rate.
//
//   node busy_connection.mjs MODULES_DIRECTORY IP PORT RATE SECONDS
//
// Prints the time of each request in milliseconds, as JSON. Node's timers tick once a millisecond, so higher rates
// come in small bursts.
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const [modules, host, port, rate, seconds] = process.argv.slice(2);
const Redis = createRequire(`${modules}/`)('ioredis');
const redis = new Redis({ host, port, retryStrategy: null });
// A warm-up, so that the compiler has optimized the library.
for (let i = 0; i < 50; i++) await Promise.all(Array.from({ length: 100 }, () => redis.exists('k')));

async function timed(number) {
  const sent = performance.now();
  await (number % 10 === 0 ? redis.set(`w${number % 1000}`, 'x'.repeat(100)) : redis.get(`k${number % 1000}`));
  return performance.now() - sent;
}

const began = performance.now();
const requests = [];
while (requests.length < rate * seconds) {
  if (performance.now() < began + (1000 * requests.length) / rate) await sleep(1);
  else requests.push(timed(requests.length));
}
console.log(JSON.stringify(await Promise.all(requests)));
redis.disconnect();
