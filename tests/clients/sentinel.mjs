// An application that knows only its Sentinels: node sentinel.mjs LIBRARY SENTINEL_PASSWORD PORT...
// It writes and reads without end, and prints "ok" or the error for each round.
import { setTimeout as sleep } from 'node:timers/promises';

const [library, sentinelSecret, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const [name, password, sentinelPassword] = ['orders', 'sesame', sentinelSecret || undefined];

async function connect() {
  if (library === 'ioredis') {
    const { Redis } = await import('ioredis');
    const redis = new Redis({ sentinels, name, password, sentinelPassword, failoverDetector: true });
    // ioredis stops reconnecting if +switch-master arrives while it asks a Sentinel for the master. It then emits
    // 'end', so connect again on that event.
    return redis.on('error', () => {}).on('end', () => redis.connect().catch(() => {}));
  }
  const { createSentinel } = await import('redis');
  return createSentinel({
    name,
    RESP: library === 'node-redis-3' ? 3 : 2,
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
