// An application that knows only its Sentinels: node sentinel.mjs LIBRARY SENTINEL_PASSWORD PORT...
// It writes and reads without end, and prints "ok" or the error for each round.
// LIBRARY ends in the version of the protocol, as in ioredis-3.
import { setTimeout as sleep } from 'node:timers/promises';

const [library, sentinelSecret, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const [name, password, sentinelPassword] = ['orders', 'sesame', sentinelSecret || undefined];
const protocol = Number(library.at(-1));

async function connect() {
  if (library.startsWith('ioredis')) {
    const { Redis } = await import('ioredis');
    return new Redis({ sentinels, name, password, sentinelPassword, protocol, failoverDetector: true })
      .on('error', () => {});
  }
  const { createSentinel } = await import('redis');
  return createSentinel({
    name,
    RESP: protocol,
    sentinelRootNodes: sentinels,
    replicaPoolSize: 1,
    nodeClientOptions: { password },
    sentinelClientOptions: { password: sentinelPassword },
  }).on('error', () => {}).connect();
}

const client = await connect();
for (;;) {
  try {
    await client.incr(library);
    await client.get(library);
    console.log('ok');
  } catch (error) {
    console.log(String(error));
  }
  await sleep(20);
}
