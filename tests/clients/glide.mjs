// Runs the Valkey GLIDE client against the server at the arguments HOST PORT, in RESP2 and in RESP3. Prints a
// transcript of the replies, as ioredis.mjs does.
import { Batch, GlideClient, GlideClientConfiguration, Logger, ProtocolVersion, Script } from '@valkey/valkey-glide';
import { host, note, play, port, settle, until } from './transcript.mjs';

Logger.init('off');

for (const version of ['RESP2', 'RESP3']) {
  const open = (options = {}) => GlideClient.createClient({
    addresses: [{ host, port }],
    protocol: ProtocolVersion[version],
    requestTimeout: 20000,
    advancedConfiguration: { connectionTimeout: 20000 },
    ...options,
  });
  const [redis, other] = [await open(), await open()];
  console.log('=== ' + version);
  await play({
    async commands() {
      note('flush', await redis.flushall());
      note('set', [await redis.set('k', 'v'), await redis.mget(['k', 'none'])]);
      note('hash', [await redis.hset('h', { f: '1' }), await redis.hgetall('h')]);
      note('zset', [await redis.zadd('z', { a: 1.5 }), await redis.zrangeWithScores('z', { start: 0, end: -1 })]);
      note('wrong type', await settle(redis.lpush('k', ['x'])));
      note('large', [await redis.set('large', 'x'.repeat(1000000)), (await redis.get('large')).length]);
      note('script', await redis.invokeScript(new Script("return redis.call('GET', KEYS[1])"), { keys: ['k'] }));
    },
    async options() {
      const named = await open({ databaseId: 5, clientName: 'mine', readFrom: 'preferReplica' });
      note('session', [await named.clientGetName(), await named.get('k')]);
      named.close();
    },
    async batches() {
      for (const atomic of [false, true]) note('batch', await redis.exec(new Batch(atomic).incr('n').get('n'), true));
      note('watch', [await redis.watch(['n']), await other.incr('n'), await redis.exec(new Batch(true).incr('n'), true)]);
    },
    async scan() {
      await Promise.all(Array.from({ length: 200 }, (_, i) => redis.set('s' + i, 'v')));
      const found = new Set();
      let cursor = '0';
      do {
        const page = await redis.scan(cursor, { match: 's*' });
        cursor = page[0];
        for (const key of page[1]) found.add(key);
      } while (cursor !== '0');
      note('keys', found.size);
    },
    async blocking() {
      note('pop', await Promise.all([other.blpop(['q'], 0), redis.rpush('q', ['job'])]));
    },
    async pubsub() {
      if (version === 'RESP2') return; // GLIDE subscribes only in RESP3
      const channelsAndPatterns = { [GlideClientConfiguration.PubSubChannelModes.Exact]: new Set(['news']) };
      const subscriber = await open({ pubsubSubscriptions: { channelsAndPatterns } });
      await until(async () => (await redis.publish('hello', 'news')) === 1, 'subscribed');
      note('message', await subscriber.getPubSubMessage());
      subscriber.close();
    },
  });
  redis.close();
  other.close();
}
