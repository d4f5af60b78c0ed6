// Draws the map of the cluster. Each node is a box (a "card"), grouped by region and zone, or by shard for a Redis
// Cluster. A "stream" is an arrow that shows replication between two cards.
import {byId, bytes, count, dot, dotted, duration, h, isolated, plural, prose, READ_PLACES, sum, update} from './common.js';

// These distances are in pixels, and must fit the gaps in style.css.
const PORT = 24; // from a card's left edge to where streams meet it
const LANE = 16; // how far above a row of zones the streams run
const GUTTER = 9; // how far left of a zone's cards, or of the whole map, the streams run
const BEND = 9;

/** @type {Card[]} */
let cards = [];

/** @type {(load: Load) => Child} */
function traffic(load) {
  const reads = sum(READ_PLACES.map((place) => load[place.figure]));
  const shares = READ_PLACES
    .map((place) => ({ ...place, percent: Math.round((100 * load[place.figure]) / reads) }))
    .filter((share) => share.percent > 0);
  /** @type {(label: string, value: string) => Element} */
  const figure = (label, value) => h('div', {}, h('dt', {}, label), h('dd', {}, value));
  const places = shares.map((share) => `${share.percent}% ${share.where}`).join(', ');
  const otherwise = load.clients + load.writes > 0 ? 'No reads' : 'No clients connect to this node';
  return [
    h('dl', {},
      figure('clients', count(load.clients)),
      figure('writes/s', count(load.writes)),
      figure('reads/s', count(reads)),
      figure('p99', duration(Math.max(load.read_p99_us, load.write_p99_us)))),
    h('div', { class: 'shares' }, shares.map((share) => h('span', { class: share.color, style: `flex: ${share.percent}` }))),
    h('p', { class: 'facts' }, places ? `Reads answered ${places}` : otherwise),
  ];
}

/** @type {(redis: Usage) => Element} */
function usage(redis) {
  const limit = redis.memory_bytes_max ? ` of ${bytes(redis.memory_bytes_max)}` : ', no limit';
  return h(
      'p', {class: 'facts usage'},
      dotted(
          `Memory ${bytes(redis.memory_bytes)}${limit}`, plural(redis.keys, 'key'),
          `${count(redis.evicted_keys)} evicted`));
}

// Returns the caption for the replication stream into this card: its source, lag and rate.
/** @type {(card: Card) => Element} */
function inlet(card) {
  const parts = dotted(
    card.source && ['from ', isolated(card.source)],
    'lag_bytes' in card && h('b', {}, card.lag_bytes ? `lag ${bytes(card.lag_bytes)}` : 'no lag', card.lag_ms && `, ${duration(card.lag_ms * 1000)}`),
    card.stream_bytes_per_s && `${bytes(card.stream_bytes_per_s)}/s`,
    card.compression && h('span', { title: 'Compression between the zones' }, `zstd ${card.compression}×`));
  return h('p', { class: 'inlet' }, parts.length > 0 && h('span', {}, parts));
}

/** @type {(card: Card) => Child} */
function proxyFacts({release, load, cpu_percent: percent}) {
  const cpu = load && `CPU ${Math.round(percent ?? 0)}%`;
  return release ? [isolated(`azimuth ${release}`), cpu && `, ${cpu}`] : cpu && `proxy ${cpu}`;
}

/** @type {(card: Card, self: string) => Element} */
function node(card, self) {
  return h(
      'li', {class: `${card.tone} ${card.role}`, 'data-node': card.id}, inlet(card),
      h('div', {class: 'card panel'},
        h('div', {class: 'row'}, h('h4', {}, isolated(card.id)),
          h('span', {class: 'role'}, card.role_text), h('span', {class: 'state'}, dot(), card.state)),
        h('p', {class: 'facts'},
          dotted(
              card.id === self && 'This node', card.slots && `Slots ${card.slots}`,
              'shard' in card && card.zone && isolated(card.zone),
              card.server && isolated(card.server),
              proxyFacts(card))),
        card.redis && usage(card.redis), card.load && traffic(card.load),
        card.note && h('p', {class: 'note'}, prose(card.note))));
}

/** @type {(members: Card[], self: string) => Element} */
function zone(members, self) {
  const [first] = members;
  const unnamed = first.role === 'proxy' ? 'Proxy' : 'Redis';
  const title = 'shard' in first ? `Shard ${first.shard}` : first.zone || unnamed;
  return h('div', { class: 'zone' },
    h('h3', { class: 'row' }, isolated(title)),
    h('ul', {}, members.map((card) => node(card, self))));
}

// The heading above the zones of one region.
/** @type {(each: Region) => Element} */
function region(each) {
  const facts = dotted(
      each.has_primary && 'Primary region', each.here && 'This node is here',
      each.round_trip_ms !== undefined && `Round trip ${duration(Math.max(each.round_trip_ms, 1) * 1000)}`,
      'lag_ms' in each && (each.lag_ms ? `Lag ${duration(each.lag_ms * 1000)}` : 'No lag'));
  return h('div', {class: 'region'}, h('h3', {}, isolated(each.name)), h('p', {class: 'facts'}, facts));
}

// Returns the corners of the line from a card's top to the horizontal lane above its zone.
/** @type {(place: Place) => Point[]} */
function wayOut({ x, top, lane, isFirst }) {
  if (isFirst) return [[x, top], [x, lane]];
  const gutter = x - PORT - GUTTER;
  return [[x, top], [x, top - PORT], [gutter, top - PORT], [gutter, lane]];
}

/** @type {(from: Place, to: Place) => Point[]} */
function route(from, to) {
  if (from.item.nextSibling === to.item) return [[from.x, from.bottom], [to.x, to.top]];
  const wayIn = wayOut(to).reverse();
  if (from.item.parentNode === to.item.parentNode && !to.isFirst) {
    const [edge, y] = [from.x - PORT, from.top + PORT];
    return [[edge, y], [edge - GUTTER, y], ...wayIn.slice(1)];
  }
  /** @type {Point[]} */
  const betweenRows = from.lane === to.lane ? [] : [[-GUTTER, from.lane], [-GUTTER, to.lane]];
  return [...wayOut(from), ...betweenRows, ...wayIn];
}

/** @type {(corners: Point[]) => string} */
function arrow(corners) {
  /** @type {(point: Point, other: Point) => Point} */
  const toward = ([x, y], [otherX, otherY]) => [x + BEND * Math.sign(otherX - x), y + BEND * Math.sign(otherY - y)];
  const bends = corners.slice(1, -1).map((corner, i) =>
    `L${toward(corner, corners[i])}Q${corner} ${toward(corner, corners[i + 2])}`);
  const [x, y] = corners[corners.length - 1];
  return `M${corners[0]}${bends.join('')}L${x},${y - 3}m-4,-5l4,5l4,-5`;
}

/** @type {(element: Element | null) => DOMRect} */
const boxOf = (element) => /** @type {Element} */ (element).getBoundingClientRect();

function drawStreams() {
  const origin = boxOf(byId('zones'));
  const places = new Map([...byId('zones').querySelectorAll('li')].map((item) => {
    const box = boxOf(item.querySelector('.card'));
    return [item.dataset.node, {
      item,
      isFirst: !item.previousSibling,
      x: Math.round(box.left - origin.left) + PORT,
      top: Math.round(box.top - origin.top),
      bottom: Math.round(box.bottom - origin.top),
      lane: Math.round(boxOf(item.closest('.zone')).top - origin.top) - LANE,
    }];
  }));
  // Draw healthy streams last, so that they lie on top. Where several streams overlap, the line
  // then does not take the color of one slow replica.
  const ordered = [...cards].sort((a, b) => Number(a.tone === 'good') - Number(b.tone === 'good'));
  update(byId('streams'), ordered.map((card) => {
    const [from, to] = [card.source ?? card.id, card.target ?? card.id].map((id) => places.get(id));
    if (!from || !to || from === to) return null;
    const corners = route(from, to);
    const [cx, cy] = corners[0];
    return [h('path', { class: card.tone, d: arrow(corners) }), h('circle', { cx, cy, r: 3.5 })];
  }));
}

/** @type {(now: Now) => void} */
export function showMap(now) {
  cards = now.cards;
  /** @type {Map<string | number | boolean, Card[]>} */
  const zones = new Map();
  for (const card of cards) {
    const key = card.shard ?? (card.zone ? `${card.region}/${card.zone}` : card.role === 'proxy');
    zones.set(key, [...(zones.get(key) ?? []), card]);
  }
  const headings = new Map(now.regions.map((each) => [each.name, region(each)]));
  update(byId('zones'), [...zones.values()].map((members) => {
    const heading = headings.get(members[0].region);
    headings.delete(members[0].region);
    return [heading, zone(members, now.node)];
  }));
  drawStreams();
}

new ResizeObserver(drawStreams).observe(byId('zones'));
