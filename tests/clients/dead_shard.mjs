// usage: dead_shard.mjs PORT DEAD_KEY HEALTHY_KEY ROUNDS
// In each round, one ioredis connection uses a key of a dead shard and a key of a healthy shard at the same time.
// Prints, as JSON, how often it connected, was refused for the dead shard, and got the right reply from the healthy
// one.
import Redis from "ioredis";

const [port, dead, healthy, rounds] = process.argv.slice(2);
const redis = new Redis(Number(port), "127.0.0.1");
const seen = { connects: 0, refused: 0, answered: 0 };
redis.on("connect", () => seen.connects++);
for (let round = 0; round < Number(rounds); round++) {
  const [lost, found] = await Promise.allSettled([redis.get(dead), redis.incr(healthy)]);
  if (lost.reason?.message.startsWith("CLUSTERDOWN azimuth")) seen.refused++;
  if (found.value === round + 1) seen.answered++;
}
console.log(JSON.stringify(seen));
redis.disconnect();
