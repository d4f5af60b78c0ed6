// express-session with connect-redis, set up as their manuals say, for tests/e2e/unchanged_apps_test.py:
//   node express_session.mjs USERS PAUSE_MS LOGIN_PORT PAGE_PORT
// Two web servers have a Redis connection each. Every user logs in at the first, and after the pause asks the second
// for a page. Prints the users that the second did not know.
import { once } from "node:events";
import { createServer, get } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { RedisStore } from "connect-redis";
import session from "express-session";
import { createClient } from "redis";

const [users, pauseMs, ...ports] = process.argv.slice(2).map(Number);

async function webServer(port) {
  const client = await createClient({ socket: { host: "127.0.0.1", port, connectTimeout: 60000 } }).connect();
  const store = new RedisStore({ client });
  const sessions = session({ store, secret: "test", resave: false, saveUninitialized: false });
  const server = createServer((request, response) => sessions(request, response, (error) => {
    if (error) throw error;
    if (request.url.startsWith("/login/")) request.session.user = request.url.slice("/login/".length);
    response.end(request.session.user);
  }));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

async function visit(url, headers = {}) {
  const [response] = await once(get(url, { headers, agent: false }), "response");
  return { user: await text(response), cookie: response.headers["set-cookie"]?.[0].split(";")[0] };
}

const [login, page] = await Promise.all(ports.map(webServer));
for (let number = 0; number < users; number++) {
  const { user, cookie } = await visit(`${login}/login/user${number}`);
  const due = performance.now() + pauseMs;
  while (performance.now() < due) await sleep(due - performance.now());
  if ((await visit(page, { cookie })).user !== user) console.log(user);
  await sleep(10);
}
process.exit(0);
