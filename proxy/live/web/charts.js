// The small charts. They share a time span, and a cursor that the pointer or the arrow keys move.
import { READ_PLACES, byId, bytes, clock, count, dot, duration, h, sum, update } from './common.js';

/** @type {Format} */
const rate = (value) => `${count(value)}/s`;
/** @type {(values: number[]) => number} */
const worst = (values) => Math.max(0, ...values);
/** @type {(figure: Figure) => Series[]} */
const only = (figure) => [{ figure, color: 'accent' }];

// A chart's y-axis reaches at least `floor`, so that noise looks flat.
/** @type {Chart[]} */
const CHARTS = [
  { title: 'Writes', format: rate, floor: 5, series: only('writes'), caption: 'commands through azimuth' },
  { title: 'Reads', format: rate, floor: 5, series: READ_PLACES, brief: count },
  {
    title: 'Latency, p99', format: duration, floor: 1000, combine: worst,
    series: [
      { figure: 'read_p99_us', label: 'reads', color: 'teal' },
      { figure: 'write_p99_us', label: 'writes', color: 'accent' },
    ],
  },
  { title: 'Lag', format: bytes, floor: 256 * 1024, series: only('lag_bytes'), caption: 'of the slowest replica', needsReplicas: true },
  {
    title: 'Errors', format: rate, floor: 5, brief: count,
    series: [
      { figure: 'errors', label: 'from azimuth', color: 'bad' },
      { figure: 'redis_errors', label: 'from Redis', color: 'plain' },
    ],
  },
  { title: 'Clients', format: count, floor: 5, series: only('clients'), caption: 'open connections' },
];
const SPANS = new Map([[1, '1 min'], [10, '10 min'], [60, '1 hour']]);
const HEIGHT = 100;

/** @type {Required<State>} */
let state;
/** @type {number | null} */
let chosenMinutes = null; // null: the shortest span that holds the whole history
/** @type {number | null} */
let cursor = null; // the index of the selected time step, from the left; null selects the present

function minutes() {
  const known = (state.history.writes.length * state.history.step) / 60_000;
  return chosenMinutes ?? [...SPANS.keys()].find((span) => span >= known) ?? 60;
}
const steps = () => (minutes() * 60_000) / state.history.step;
/** @type {(step: number) => number} */
const timeAt = (step) => state.history.end - (steps() - 1 - step) * state.history.step;

// Returns a value or null for each time step shown, including both ends. The last value is the
// current one.
/** @type {(series: Series) => (number | null)[]} */
function valuesOf({ figure }) {
  const known = [...state.history[figure].slice(-steps()), state.now.total[figure]];
  return [...Array(steps() + 1 - known.length).fill(null), ...known];
}

/** @type {(values: (number | null)[], top: number, color: string) => Child} */
function curve(values, top, color) {
  if (!values.some(Boolean)) return null;
  let line = '';
  let fill = '';
  values.forEach((value, x) => {
    if (value === null) return;
    const point = `${x},${(HEIGHT * (1 - value / top)).toFixed(1)}`;
    const [begins, ends] = [x - 1, x + 1].map((other) => (values[other] ?? null) === null);
    line += begins ? `M${point}h0` : `L${point}`;
    fill += `${begins ? `M${x},${HEIGHT}` : ''}L${point}${ends ? `V${HEIGHT}Z` : ''}`;
  });
  return [h('path', { class: `fill ${color}`, d: fill }), h('path', { class: `line ${color}`, d: line })];
}

function markers() {
  /** @type {(kind: string, x: number) => Child} */
  const upright = (kind, x) => x >= 0 && x <= steps() && h('path', { class: kind, d: `M${x},0V${HEIGHT}` });
  return [
    h('path', { class: 'base', d: `M0,${HEIGHT}H${steps()}` }),
    state.events
      .filter((event) => ['leads', 'follow_primary', 'shards_failover'].includes(event.name))
      .map((event) => upright('election', (event.at - timeAt(0)) / state.history.step)),
    cursor !== null && upright('cursor', cursor),
  ];
}

/** @type {(chart: Chart) => Element} */
function chart({ title, format, floor, series, caption, combine = sum, brief = format }) {
  const columns = series.map(valuesOf);
  /** @type {(step: number) => number[]} */
  const at = (step) => columns.map((values) => values[step] ?? 0);
  const chosen = cursor ?? steps();
  const shown = columns.map((values) => values[chosen]);
  const value = shown[0] === null ? '–' : format(combine(at(chosen)));
  const peak = worst(columns[0].map((_, step) => combine(at(step))));
  const top = Math.max(worst(columns.flat().map(Number)) * 1.15, floor);
  const when = chosen === steps() ? 'now' : clock(timeAt(chosen) + state.clockShift);
  const slider = {
    class: 'plot', tabindex: 0, role: 'slider', 'aria-label': `${title} over time`,
    'aria-valuemin': 0, 'aria-valuemax': steps(), 'aria-valuenow': chosen,
    'aria-valuetext': cursor === null ? when : `${value} at ${when}`,
  };
  return h('div', { class: 'chart panel' },
    h('div', { class: 'row' }, h('h3', {}, title), h('span', { class: 'value' }, value)),
    h('p', { class: 'legend' }, caption ?? series.map(({ label, color }, i) =>
      h('span', {}, dot(columns[i].some(Boolean) ? color : 'plain'), `${label} `, h('b', {}, shown[i] === null ? '–' : brief(shown[i]))))),
    h('div', slider,
      h('svg', { viewBox: `0 0 ${steps()} ${HEIGHT}`, preserveAspectRatio: 'none', 'aria-hidden': true },
        markers(), columns.map((values, i) => curve(values, top, series[i].color)))),
    h('p', { class: 'axis row' },
      h('span', {}, `${SPANS.get(minutes())} ago`), h('span', {}, peak > 0 && `peak ${format(peak)}`), h('span', {}, when)));
}

function draw() {
  if (cursor !== null) cursor = Math.max(0, Math.min(cursor, steps()));
  const lagUnknown = state.now.cards.some((card) => card.target || 'shard' in card);
  update(byId('spans'), [...SPANS].map(([span, label]) =>
    h('button', { class: 'quiet', type: 'button', value: span, 'aria-pressed': span === minutes() }, label)));
  update(byId('charts'), CHARTS.filter((each) => !(lagUnknown && each.needsReplicas)).map(chart));
}

/** @type {(latest: Required<State>) => void} */
export function showCharts(latest) {
  state = latest;
  draw();
}

/** @type {(step: number | null) => void} */
function moveCursor(step) {
  if (step === cursor) return;
  cursor = step;
  draw();
}

byId('spans').addEventListener('click', ({ target }) => {
  if (target instanceof HTMLButtonElement) chosenMinutes = Number(target.value);
  draw();
});
byId('charts').addEventListener('pointermove', ({ target, clientX }) => {
  const box = /** @type {Element} */ (target).closest('.plot')?.getBoundingClientRect();
  moveCursor(box ? Math.round(((clientX - box.left) / box.width) * steps()) : null);
});
byId('charts').addEventListener('keydown', (event) => {
  const from = cursor ?? steps();
  /** @type {Record<string, number | null>} */
  const moves = { ArrowLeft: from - 1, ArrowRight: from + 1, PageDown: from - 12, PageUp: from + 12, Home: 0, End: null, Escape: null };
  if (!(event.key in moves) || event.altKey || event.metaKey) return;
  event.preventDefault();
  moveCursor(moves[event.key]);
});
for (const type of ['pointerleave', 'focusout']) byId('charts').addEventListener(type, () => moveCursor(null));
