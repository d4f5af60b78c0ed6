// Runs the unmodified Upstash SDK against azimuth's REST listeners. Usage: node upstash.mjs SCENARIO JSON, where JSON
// holds the scenario's parameters. Prints the scenario's result as a line of JSON.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { UpstashRedisAdapter } from "@auth/upstash-redis-adapter";
import { Redis } from "@upstash/redis";

process.env.UPSTASH_DISABLE_TELEMETRY = "1";
const given = JSON.parse(process.argv[3]);
const { Ratelimit } = await import(given.limiter ?? "@upstash/ratelimit");
const connect = (node = 0, options = {}) =>
  new Redis({ url: given.urls[node % given.urls.length], token: given.token, ...options });
const range = (count) => [...Array(count).keys()];
const next = (subscriber, type) => new Promise((resolve) => subscriber.on(type, resolve));

async function commands(redis) {
  assert.equal(await redis.flushdb(), "OK");
  for (const value of ["OK", "", "é😀\n\"\\\0", 1.5, true, { a: [1, null] }, "x".repeat(300_000)]) {
    assert.equal(await redis.set("k", value, { ex: 1000 }), "OK");
    assert.deepEqual([await redis.get("k"), await redis.mget("k", "none")], [value, [value, null]]);
  }
  await redis.hset("hash", { a: 1, b: "OK" });
  assert.deepEqual(await redis.hgetall("hash"), { a: 1, b: "OK" });
  await redis.zadd("zset", { score: 1.5, member: "m" });
  assert.deepEqual(await redis.zrange("zset", 0, -1, { withScores: true }), ["m", 1.5]);
  await redis.xadd("stream", "1-1", { f: "v" });
  assert.deepEqual(await redis.xrange("stream", "-", "+"), { "1-1": { f: "v" } });
  assert.deepEqual(await redis.scan(0, { match: "h*" }), ["0", ["hash"]]);
  await assert.rejects(redis.incr("hash"), /WRONGTYPE/);

  const counts = await Promise.all(range(20).map(() => redis.incr("n")));
  assert.equal(new Set(counts).size, 20);
  assert.deepEqual(await redis.pipeline().set("p", 1).incr("p").get("p").exec(), ["OK", 2, 2]);
  await assert.rejects(redis.pipeline().ping().incr("hash").exec(), /Command 2 \[ incr \] failed: WRONGTYPE/);
  const pairs = await Promise.all(range(10).map(() => redis.multi().incr("t").decr("t").exec()));
  assert.deepEqual(pairs, range(10).map(() => [1, 0]));
  await assert.rejects(redis.multi().incr("t").del().exec(), /wrong number of arguments/);
  assert.equal(await redis.get("t"), 0);

  await redis.scriptFlush();
  const script = redis.createScript("return {KEYS[1], {ARGV[1], redis.status_reply('OK')}}");
  assert.deepEqual(await script.exec(["a"], ["b"]), ["a", ["b", "OK"]]);
  assert.deepEqual(await script.evalsha(["a"], ["b"]), ["a", ["b", "OK"]]);

  const [channel, message] = ["news é", { text: "a,b\nc" }];
  const [named, matching] = [redis.subscribe([channel]), redis.psubscribe(["news*"])];
  await Promise.all([next(named, "subscribe"), next(matching, "psubscribe")]);
  assert.deepEqual(
    await Promise.all([next(named, "message"), next(matching, "pmessage"), redis.publish(channel, message)]),
    [{ channel, message }, { pattern: "news*", channel, message }, 2],
  );
  await Promise.all([named.unsubscribe(), matching.unsubscribe()]);
  while ((await redis.publish(channel, "")) !== 0);
}

const scenarios = {
  async sdk() {
    await commands(connect());
    await commands(connect(0, { responseEncoding: "base64", readYourWrites: false }));
    await commands(connect(0, { responseEncoding: "base64", enableAutoPipelining: false }));
    await assert.rejects(connect(0, { token: "wrong" }).ping(), /WRONGPASS/);
  },

  async libraries() {
    const redis = connect();
    const ever = "100000 d";
    const limiters = [Ratelimit.fixedWindow(3, ever), Ratelimit.slidingWindow(3, ever), Ratelimit.tokenBucket(1, ever, 3)];
    for (const [index, limiter] of limiters.entries()) {
      const limit = new Ratelimit({ redis, limiter, prefix: `limit${index}`, ephemeralCache: false, timeout: 0 });
      for (const i of range(5)) assert.equal((await limit.limit("ann")).success, i < 3);
    }
    const store = UpstashRedisAdapter(redis);
    const user = await store.createUser({ email: "ann@example.com" });
    const session = await store.createSession({ sessionToken: "s", userId: user.id, expires: new Date(4e12) });
    assert.deepEqual(await store.getSessionAndUser("s"), { session, user });
    await store.deleteSession("s");
    assert.equal(await store.getSessionAndUser("s"), null);
  },

  // Exercises every feature of the rate limiter, with a hash tag as the key prefix.
  async tagged() {
    const [redis, prefix] = [connect(), given.prefix];
    // Without this key, the rate limiter would download a list of denied IP addresses.
    await redis.set(`${prefix}:ipDenyListStatus`, "disabled");
    await redis.sadd(`${prefix}:denyList:all`, "eve");
    const limiter = Ratelimit.slidingWindow(1, "100000 d");
    const limit = new Ratelimit({ redis, limiter, prefix, ephemeralCache: false, timeout: 0, analytics: true, enableProtection: true });
    const allows = async (name) => {
      const { success, pending } = await limit.limit(name);
      await pending;
      return success;
    };
    for (const name of range(12).map((i) => `user${i}`)) {
      assert.deepEqual([await allows(name), await allows(name)], [true, false]);
      await limit.resetUsedTokens(name);
      assert.equal((await limit.getRemaining(name)).remaining, 1);
    }
    assert.equal(await allows("eve"), false);
    assert.deepEqual((await limit.analytics.getUsage(Date.now() - 7_200_000)).user0, { success: 1, blocked: 1 });
  },

  // Writes at one node and reads at another, copying the read-your-writes token from the writing client to the reading
  // one. Returns the number of stale reads.
  async pairs() {
    const { readYourWrites } = given;
    let [done, stale] = [0, 0];
    await Promise.all(range(8).map(async (lane) => {
      while (done < given.pairs) {
        const [i, key] = [++done, `pair${lane}`];
        const value = `${process.pid}:${i}`;
        const [writer, reader] = [connect(i, { readYourWrites }), connect(i + 1 + (i % 2), { readYourWrites })];
        if (i % 5 === 0) await writer.multi().set(key, value).exec();
        else if (i % 5 === 1) await writer.eval("return redis.call('set', KEYS[1], ARGV[1])", [key], [value]);
        else await writer.set(key, value);
        reader.readYourWritesSyncToken = writer.readYourWritesSyncToken;
        if ((await reader.get(key)) !== value) ++stale;
      }
    }));
    return stale;
  },

  async handOver() {
    const redis = connect();
    await redis.set("k", given.value);
    const passed = JSON.stringify({ ...given, syncToken: redis.readYourWritesSyncToken });
    return JSON.parse(execFileSync(process.execPath, [process.argv[1], "takeOver", passed]));
  },

  takeOver() {
    const redis = connect(1);
    redis.readYourWritesSyncToken = given.syncToken;
    return redis.get("k");
  },

  // Kills the primary halfway through a series of writes. SET and GET must never fail. INCR may get an UNCERTAIN error,
  // but must never run twice. Returns the number of those errors.
  async failover() {
    const subscriber = connect().subscribe(["c"]);
    await next(subscriber, "subscribe");
    let [turns, uncertain] = [0, 0];
    await Promise.all(range(9).map(async (lane) => {
      const [redis, key] = [connect(lane), `${process.pid}:${lane}`];
      for (let count = 1; turns < 200; ++count) {
        if (++turns === 100) given.kill.forEach((pid) => process.kill(pid, "SIGKILL"));
        try {
          if (lane % 3 === 0) await redis.set(key, count);
          else await (lane % 3 === 1 ? redis.incr(key) : redis.multi().incr(key).exec());
        } catch (error) {
          if (lane % 3 === 0 || !/UNCERTAIN/.test(error.message)) throw error;
          ++uncertain;
          if ((await redis.incrby(key, 0)) === count - 1) await redis.incr(key);
        }
        assert.equal(await redis.get(key), count);
      }
    }));
    const heard = next(subscriber, "message");
    while ((await connect(1).publish("c", "still there")) === 0);
    assert.equal((await heard).message, "still there");
    return uncertain;
  },
};

console.log(JSON.stringify((await scenarios[process.argv[2]]()) ?? null));
process.exit(0);
