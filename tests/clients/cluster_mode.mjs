// Connects the Redis Cluster clients of ioredis and node-redis to the port given as the argument. Each client
// increments the keys a, b and c once in RESP2, and once in RESP3.
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';

const port = Number(process.argv[2]);
const count = (client) => Promise.all(['a', 'b', 'c'].map((key) => client.incr(key)));

for (const RESP of [2, 3]) {
  const options = { scaleReads: 'all', slotsRefreshTimeout: 60000, redisOptions: { protocol: RESP } };
  const ioredis = new Cluster([{ host: '127.0.0.1', port }], options);
  await count(ioredis);
  ioredis.disconnect();

  const client = createCluster({ RESP, rootNodes: [{ url: `redis://127.0.0.1:${port}` }], useReplicas: true });
  await client.connect();
  await count(client);
  await client.close();
}
