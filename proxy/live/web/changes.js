// The cluster's history: a band that shows which member was the primary when, and a list of the changes.
import {byId, clock, dot, h, isolated, prose, timespan, update} from './common.js';

const CHANGES_AT_FIRST = 6;
const DATE = new Intl.DateTimeFormat([], {dateStyle: 'medium'});
const TIME = new Intl.DateTimeFormat([], {timeStyle: 'medium', hourCycle: 'h23'});

/** @type {State} */
let state;
let showsAll = false;

// `changes` has the newest first. A term ends when the pause before the next term begins. During an outage
// the end of the last term is not on record yet, so its bar fades.
/** @type {(changes: Change[]) => Child} */
function band(changes) {
  const terms = changes.filter((each) => each.primary);
  if (terms.length < 2) return null;
  const times = terms.map((each) => each.at);
  const [begin, end] = [Math.min(...times), Math.max(state.now.now, ...times) + 1];
  /** @type {Format} */
  const share = (ms) => `${(100 * Math.max(ms, 0) / (end - begin)).toFixed(1)}%`;
  /** @type {(term: Change, next?: Change) => Element} */
  const bar = (term, next) => h('span', {
    class: `term ${term.tone}${!next && state.now.tone === 'bad' ? ' fading' : ''}`,
    title: `${clock(term.at + state.clockShift)}: ${term.title}`,
    style: `left: ${share(term.at - begin)}; width: ${share((next ? next.at - (next.pause_ms ?? 0) : end) - term.at)}`,
  }, dot());
  const members = [...new Set(terms.map((each) => each.primary ?? ''))].sort();
  return h('div', {class: 'band', 'aria-hidden': true},
      members.map((id) => [isolated(id),
        h('div', {class: 'lane'}, terms.map((term, i) => term.primary === id && bar(term, terms[i - 1])).reverse())]),
      h('p', {class: 'axis row'}, h('span', {}, `Primaries of the last ${timespan(end - begin)}`), h('span', {}, 'now')));
}

/** @type {(change: Change) => Element} */
function entry(change) {
  const at = new Date(change.at + state.clockShift);
  return h('li', {class: change.tone},
      h('time', {datetime: at.toISOString()}, h('b', {}, TIME.format(at)), ' ', h('span', {}, DATE.format(at))),
      dot(),
      h('p', {class: 'what'}, isolated(change.title, {class: 'title'}), ' ', prose(change.cause, {class: 'detail'})),
      h('p', {class: 'cost'}, prose(change.outcome, {class: 'outcome'}), ' ',
        change.pause_ms !== undefined && h('span', {class: 'detail pause'}, 'writes paused for ', h('b', {}, timespan(change.pause_ms)))));
}

/** @type {(since?: number) => Child} */
function ownView(since) {
  if (since === undefined) return null;
  const at = new Date(since + state.clockShift);
  return h('p', {class: 'detail'}, `As seen by this node since its start on ${DATE.format(at)}, ${TIME.format(at)}. Kept in memory only.`);
}

/** @type {(latest: State) => void} */
export function showChanges(latest) {
  state = latest;
  const {changes} = state;
  const shown = showsAll ? changes : changes.slice(0, CHANGES_AT_FIRST);
  byId('history').hidden = changes.length === 0;
  update(byId('changes'), band(shown), h('ol', {}, shown.map(entry)), ownView(state.now.seen_since));
  const button = byId('all-changes');
  button.hidden = changes.length <= CHANGES_AT_FIRST;
  button.setAttribute('aria-expanded', String(showsAll));
  update(button, showsAll ? 'Show fewer' : `Show all ${changes.length}`);
}

byId('all-changes').addEventListener('click', () => {
  showsAll = !showsAll;
  showChanges(state);
});
