// Libraries of web applications, set up as their manuals say, for tests/e2e/shards_apps_test.py:
//   node web_apps.mjs PORT PROTOCOL NAME...
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { RedisStore } from "connect-redis";
import { Cluster, Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createClient, createCluster } from "redis";
import { Server } from "socket.io";
import { io as visit } from "socket.io-client";

const [port, version, ...names] = process.argv.slice(2);
const protocol = Number(version);
const url = `redis://127.0.0.1:${port}`;
const connect = () => createClient({ url, RESP: protocol, socket: { connectTimeout: 60000 } }).connect();
const users = Array.from({ length: 50 }, (_, number) => `user${number}`);

async function chatServer(adapter) {
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const subscriber = await connect();
  const io = new Server(http, { adapter: adapter(await connect(), subscriber, { requestsTimeout: 60000 }) });
  const visitor = visit(`http://127.0.0.1:${http.address().port}`);
  const [socket] = await once(io, "connection");
  await socket.join(users);
  await subscriber.ping(); // The reply shows that the earlier subscriptions on this connection have taken effect.
  return { io, visitor };
}

async function chat(adapter) {
  const [one, two] = [await chatServer(adapter), await chatServer(adapter)];
  for (const room of users) {
    one.io.to(room).emit("said", room);
    assert.deepEqual(await once(two.visitor, "said"), [room]);
  }
  assert.equal((await one.io.fetchSockets()).length, 2);
}

async function useCluster(client) {
  await Promise.all(users.map((user) => client.set(user, user)));
  assert.deepEqual(await Promise.all(users.map((user) => client.get(user))), users);
  await client.multi().set("{a}n", "1").incr("{a}n").exec();
  assert.equal(await client.get("{a}n"), "2");
}

const apps = {
  async sessions() {
    const store = new RedisStore({ client: await connect(), scanCount: 10 });
    await Promise.all(users.map((user) => store.set(user, { cookie: {}, user })));
    await store.touch("user7", { cookie: {} });
    assert.equal((await store.get("user7")).user, "user7");
    assert.deepEqual((await store.all()).map(({ user }) => user).sort(), users.toSorted());
    await store.destroy("user7");
    assert.equal(await store.length(), users.length - 1);
    await store.clear();
    assert.equal(await store.length(), 0);
  },
  async limiter() {
    const storeClient = new Redis(url, { protocol });
    const limiter = new RateLimiterRedis({ storeClient, keyPrefix: `resp${protocol}`, points: 3, duration: 600 });
    await Promise.all(users.map(async (user) => {
      const tries = await Promise.allSettled([1, 2, 3, 4, 5].map(() => limiter.consume(user)));
      assert.deepEqual(tries.map(({ status }) => status === "fulfilled"), [true, true, true, false, false]);
      assert.equal((await limiter.get(user)).consumedPoints, 5);
    }));
  },
  chat: () => chat(createAdapter),
  shardedChat: () => chat(createShardedAdapter),
  ioredisCluster: () =>
    useCluster(new Cluster([url], { scaleReads: "all", slotsRefreshTimeout: 60000, redisOptions: { protocol } })),
  nodeRedisCluster: async () => useCluster(await createCluster({ RESP: protocol, rootNodes: [{ url }] }).connect()),
};

for (const name of names) await apps[name]();
process.exit(0);
