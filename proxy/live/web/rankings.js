// Shows the tables of the clients, keys and commands that cause the most load.
import {byId, bytes, count, h, isolated, update} from './common.js';

const ROWS = 5;

/** @type {[keyof Rankings, string][]} */
const TITLES = [
  ['clients', 'Clients'],
  ['keys', 'Hot keys'],
  ['commands', 'Commands'],
  ['hosts', 'Hosts'],
  ['users', 'Users'],
  ['replies', 'Large replies, last minute'],
];

/** @type {(rank: Rank, highest: number, withNode: boolean) => Element} */
function row(rank, highest, withNode) {
  const aside = [rank.detail, withNode && `at ${rank.node}`].filter(Boolean).join(' ');
  return h(
      'tr', {style: `--share: ${Math.round((100 * rank.rate) / (highest || 1))}%`},
      h('td', {}, isolated(rank.name, {class: rank.hidden ? 'detail' : 'name'}), ' ',
        isolated(aside, {class: 'detail'})),
      h('td', {}, rank.bytes ? bytes(rank.bytes) : count(rank.rate)));
}

/** @type {(now: Now) => void} */
export function showRankings({rankings, ranking_notes: notes, epoch}) {
  const lists = TITLES.filter(([list]) => rankings[list].length > 0);
  update(byId('rankings'), lists.map(([list, title]) => {
    const withNode = epoch !== undefined && list !== 'users' && list !== 'commands';
    return h(
        'div', {class: 'ranking panel', 'data-list': list},
        h('table', {},
          h('thead', {},
            h('tr', {}, h('th', {scope: 'col'}, title),
              h('th', {scope: 'col'}, list === 'replies' ? 'largest' : 'requests/s'))),
          h('tbody', {},
            rankings[list].slice(0, ROWS).map(
                (rank) => row(rank, rankings[list][0].rate, withNode)))));
  }));
  update(
      byId('ranking-notes'),
      lists.length === 0 && h('p', {class: 'note'}, 'No requests in the last 10 seconds.'),
      notes.map((note) => h('p', {class: 'note'}, isolated(note))));
}
