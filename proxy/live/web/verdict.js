// The top of the page: whether clients are served, why not, what to do, and how the cluster is set up.
import {byId, dot, h, isolated, plural, prose, timespan, update} from './common.js';

const NOTICES_AT_FIRST = 3;

/** @type {(now: Now) => string} */
function allIsWell({cards, total}) {
  const replicas = cards.filter((card) => card.source && !('shard' in card)).length;
  if (replicas > 0) return `${plural(replicas, 'replica')} in sync. Nothing needs attention.`;
  return total.clients > 0 ? 'Nothing needs attention.' : 'Ready for clients.';
}

// Advice begins with a verb, and so can take a capital. Other text may begin with a node's name.
/** @type {(text: string) => Child} */
const sentence = (text) => prose(text.replace(/^[a-z]+\b(?![.:])/, (word) => word[0].toUpperCase() + word.slice(1)));

// The first clause of advice is the step to take. Further clauses say what follows, or what to do if it fails.
/** @type {(text: string) => Child} */
const clauses = (text) => text.replace(/ \((with systemd: `[^`]+`)\)(?=;|$)/, '; $1')
  .split(/; (?=if |with systemd|then |until |or, )|(?<=\.) (?=Before |Then |If it is meant)/).map((each) => h('p', {}, sentence(each)));

/** @type {(each: Notice, label: string) => Element} */
function notice(each, label) {
  // The id keeps the last resort open while other findings come and go. Only an outage has one.
  return h('div', {class: `notice panel ${each.tone}`, ...(each.last_resort && {id: 'outage'})},
      h('dl', {}, h('dt', {class: 'level'}, label), h('dd', {class: 'why'}, prose(each.text)),
        h('dt', {}, 'To do'), h('dd', {class: 'step'}, clauses(each.step))),
      each.last_resort && h('details', {class: 'last-resort'},
        h('summary', {}, 'Last resort, which can lose writes'), clauses(each.last_resort)));
}

/** @type {(now: Now) => Child} */
function lastChange({now, last_change: change, pause_ms: pause}) {
  if (!change) return pause !== undefined && h('p', {class: 'remark'}, `The last change of primary paused writes for ${timespan(pause)}.`);
  // The verdict is read aloud whenever it changes, so this age must not count seconds.
  const age = now - change.at < 120_000 ? 'Just now' : `${timespan(now - change.at)} ago`;
  return h('p', {class: `remark ${change.tone}`}, `${age}: `, h('a', {href: '#history'}, isolated(change.title)),
      change.outcome && [' · ', prose(change.outcome, {class: 'outcome'})]);
}

/** @type {(fact: SetupFact) => Element} */
const setupFact = ({label, value, detail}) =>
  h('div', {}, h('dt', {}, label), h('dd', {}, h('b', {}, value), ' ', isolated(detail, {class: 'facts'})));

/** @type {(now: Now) => void} */
export function showVerdict(now) {
  const outage = now.tone === 'bad';
  const first = now.notices.filter((each) => !each.can_wait).slice(0, NOTICES_AT_FIRST);
  const more = now.notices.slice(first.length);
  /** @type {(each: Notice) => Element} */
  const labelled = (each) => notice(each, each.tone !== 'bad' ? 'Warning' : outage && !each.can_wait ? 'Why' : 'Problem');
  const remarks = (now.tone === 'good' ? [allIsWell(now)] : now.remarks).map((each) => h('p', {class: 'remark'}, prose(each)));
  update(byId('verdict'),
      h('h1', {class: now.tone}, dot(), h('span', {}, h('b', {}, `${now.service}.`), ' ', isolated(now.headline))),
      h('div', {}, !outage && [remarks, lastChange(now)]),
      h('div', {}, first.map(labelled)),
      h('div', {class: 'afterword'}, outage && remarks),
      more.length > 0 && h('details', {class: 'more'}, h('summary', {}, plural(more.length, 'more finding')), more.map(labelled)));
  update(byId('setup'), now.setup.map(setupFact));
}
