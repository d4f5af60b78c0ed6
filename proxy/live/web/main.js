// Keeps the status page up to date, and shows the events. The node always sends whole JSON
// documents, so polls that were missed during a sleep or a restart need not be repeated.
import {showChanges} from './changes.js';
import { showCharts } from './charts.js';
import {byId, clock, dot, dotted, getJson, h, isolated, prose, sleep, update} from './common.js';
import { showMap } from './map.js';
import {showRankings} from './rankings.js';
import { offerSwitchover } from './switchover.js';
import {showVerdict} from './verdict.js';

const POLL_MS = 400;
const STALE_AFTER_MS = 3000;
const EVENTS_AT_FIRST = 8;

/** @type {State} */
const state = {
  now: JSON.parse(byId('first').textContent),
  events: [],
  changes: [],
  revisions: {},
  heardAt: 0,
  clockShift: 0, // added to the node's timestamps to get this browser's time
  allEvents: false,
  lockedOut: false,
};

/** @type {(now: Now) => void} */
function showPresent(now) {
  state.now = now;
  state.heardAt = Date.now();
  // Ignore small changes of the shift. They come from network delay, and would make the displayed
  // times jitter.
  const shift = state.heardAt - now.now;
  if (Math.abs(shift - state.clockShift) > STALE_AFTER_MS) state.clockShift = shift;

  document.title = `${now.name} · azimuth`;
  update(byId('name'), now.name);
  showVerdict(now);
  update(byId('about'), dotted(['Seen from ', isolated(now.node)], `azimuth ${now.version}`));
  showMap(now);
  showRankings(now);
  offerSwitchover(now);
}

function showEvents() {
  const { events, allEvents, clockShift } = state;
  update(byId('events'), (allEvents ? events : events.slice(0, EVENTS_AT_FIRST)).map((event) =>
    h('li', { class: event.tone },
      h('time', { datetime: new Date(event.at + clockShift).toISOString() }, clock(event.at + clockShift)),
      dot(),
      h('p', {}, isolated(event.title, { class: 'title' }), ' ', prose(event.detail, { class: 'detail' })))));
  const button = byId('all-events');
  button.hidden = events.length <= EVENTS_AT_FIRST;
  button.setAttribute('aria-expanded', String(allEvents));
  update(button, allEvents ? 'Show fewer' : `Show all ${events.length}`);
}

// Shows a banner when the node stops answering, so that nobody takes old data for current.
function showFreshness() {
  const stale = Date.now() - state.heardAt > STALE_AFTER_MS;
  const advice = state.lockedOut ? 'It wants a password: reload the page.' : 'Trying again.';
  document.body.classList.toggle('stale', stale);
  update(byId('offline'), stale && h('p', { class: 'banner' },
    h('b', {}, 'Out of date. '), 'No answer from ', isolated(state.now.node), ` since ${clock(state.heardAt)}. ${advice}`));
}

async function refresh() {
  showPresent(await getJson('live/now'));
  showFreshness();
  for (const part of /** @type {const} */ (['history', 'events', 'changes'])) {
    const revision = state.now.revisions[part];
    if (revision === state.revisions[part]) continue;
    state[part] = await getJson(`live/${part}`);
    state.revisions[part] = revision;
  }
  showCharts(/** @type {Required<State>} */ (state));
  showChanges(state);
  showEvents();
}

async function keepRefreshing() {
  while (!state.lockedOut) {
    if (document.hidden) {
      await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
    }
    try {
      await refresh();
    } catch (error) {
      const { status } = /** @type {{ status?: number }} */ (error);
      // Stop polling after a 401, because each further request would reopen the browser's login prompt.
      state.lockedOut = status === 401;
      console.warn(error);
    }
    await sleep(POLL_MS);
  }
}

byId('all-events').addEventListener('click', () => {
  state.allEvents = !state.allEvents;
  showEvents();
});
showPresent(state.now);
setInterval(() => document.hidden || showFreshness(), POLL_MS);
keepRefreshing();
