// usage: dead_shard.mjs PORT DEAD_KEY HEALTHY_KEY ROUNDS
// In each round, one ioredis connection uses a key of a dead shard and a key of a healthy shard at the same time.
// Prints, as JSON, how often it connected, was refused for the dead shard, and got the right reply from the healthy
// one: first for RESP2, then for RESP3.
import Redis from "ioredis";

const [port, dead, healthy, rounds] = process.argv.slice(2);
let increments = 0;

async function play(protocol) {
  const redis = new Redis(Number(port), "127.0.0.1", { protocol });
  const seen = { connects: 0, refused: 0, answered: 0 };
  redis.on("connect", () => seen.connects++);
  for (let round = 0; round < Number(rounds); round++) {
    const [lost, found] = await Promise.allSettled([redis.get(dead), redis.incr(healthy)]);
    if (lost.reason?.message.startsWith("CLUSTERDOWN azimuth")) seen.refused++;
    if (found.value === ++increments) seen.answered++;
  }
  redis.disconnect();
  return seen;
}

console.log(JSON.stringify([await play(2), await play(3)]));
