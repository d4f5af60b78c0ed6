// Runs three node-redis clients against azimuth while their password (a token) is replaced three times. The arguments
// are azimuth's HOST and PORT, followed by the ports of the Redis servers behind it. Those servers must be set up to
// close idle connections. Prints the received messages and each client's number of logins, as JSON.
// The environment variable RESP chooses the protocol of all clients but the subscriber.
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { createClient } from 'redis';

const [host, port, ...servers] = process.argv.slice(2);
const RESP = Number(process.env.RESP ?? 3);
const KEYS = ['a', 'b', 'c']; // These keys hash to three different shards.

async function open(at, options = {}) {
  const client = createClient({ RESP, socket: { host, port: Number(at), reconnectStrategy: 20 }, ...options });
  client.logins = 0;
  client.on('error', () => {}).on('ready', () => client.logins++);
  return client.connect();
}

async function until(what, condition) {
  for (const end = Date.now() + 60_000; !(await condition()); await pause(300)) assert(Date.now() < end, what);
}

async function atServers(...command) {
  return Promise.all(servers.map(async (at) => {
    const admin = await open(at);
    return admin.sendCommand(command).finally(() => admin.destroy());
  }));
}

// Returns the id and address of each idle connection of the user `app` at the Redis servers. Subscribers do not count
// as idle, nor do connections whose last command was GET or INFO.
async function idleConnections() {
  const lines = (await atServers('CLIENT', 'LIST', 'TYPE', 'normal')).join('').split('\n');
  return lines.filter((line) => / user=app\b/.test(line) && !/ cmd=(get|info) /.test(line))
    .map((line) => line.split(' ', 2).join(' '));
}

let token = 0;
const credentials = () => ({ username: 'app', password: `token-${token}` });
const listeners = new Set();
const streaming = {
  type: 'streaming-credentials-provider',
  async subscribe(listener) {
    listeners.add(listener);
    return [credentials(), { dispose: () => listeners.delete(listener) }];
  },
  onReAuthenticationError(error) {
    throw error;
  },
};
const atConnect = { type: 'async-credentials-provider', credentials: async () => credentials() };

await atServers('ACL', 'SETUSER', 'app', 'on', '>token-0', '~*', '&*', '+@all');
const renewing = await open(port, { credentialsProvider: streaming });
const subscriber = await open(port, { credentialsProvider: streaming, RESP: 3 });
const lagging = await open(port, { credentialsProvider: atConnect });
const heard = [];
await subscriber.subscribe('news', (message) => heard.push(message));

let counted = 0;
async function work() {
  for (const key of KEYS) {
    await renewing.incr(key);
    await renewing.multi().incr(key).rPush(`{${key}}list`, 'x').exec();
    assert.equal((await renewing.blPop(`{${key}}list`, 60)).element, 'x');
    await until('a write after a new login', () => lagging.incr(`{${key}}lagging`).catch(() => false));
    counted++;
  }
  await renewing.publish('news', String(token));
  await until('a message', () => heard.includes(String(token)));
}

await work();
while (token < 3) {
  await atServers('ACL', 'SETUSER', 'app', `>token-${token + 1}`);
  token++;
  for (const listener of listeners) listener.onNext(credentials());
  // The replies show that the preceding AUTH commands have run.
  await Promise.all([renewing.ping(), subscriber.ping()]);
  await atServers('ACL', 'SETUSER', 'app', `<token-${token - 1}`);
  const idle = await idleConnections();
  await until('idle connections are closed', async () => {
    await Promise.all(KEYS.flatMap((key) => [renewing.get(key), lagging.get(key).catch(() => {})]));
    return !(await idleConnections()).some((each) => idle.includes(each));
  });
  await work();
}

const sum = async (keys) => (await renewing.mGet(keys)).reduce((all, each) => all + Number(each), 0);
assert.equal(await sum(KEYS), 2 * counted);
assert.equal(await sum(KEYS.map((key) => `{${key}}lagging`)), counted);
console.log(JSON.stringify({ heard, logins: [renewing.logins, subscriber.logins, lagging.logins] }));
for (const client of [renewing, subscriber, lagging]) client.destroy();
