// Helpers for all parts of the status page. They build DOM elements, send HTTP requests and format numbers.

/** @type {(id: string) => HTMLElement} */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

const SVG_TAGS = new Set(['svg', 'path', 'circle']);
/** @type {(children: unknown[]) => (Node | string)[]} */
const present = (children) => /** @type {(Node | string)[]} */ (children.flat(Infinity).filter(Boolean));

// Makes an element. Strings become text nodes: nothing on this page is parsed as HTML.
/** @type {(tag: string, attributes?: Attributes, ...children: Child[]) => Element} */
export function h(tag, attributes = {}, ...children) {
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...present(children));
  return element;
}

// Wraps text from the node in <bdi>, so that right-to-left script cannot reorder its surroundings.
// Direction overrides become U+FFFD.
/** @type {(text: string, attributes?: Attributes) => Element} */
export const isolated = (text, attributes = {}) =>
  h('bdi', attributes, text.replace(/[\u202a-\u202e\u2066-\u2069]/g, '\ufffd'));

// Like isolated(), and sets what stands between backticks as a command.
/** @type {(text: string, attributes?: Attributes) => Element} */
export const prose = (text, attributes = {}) => h('span', attributes,
  text.split(/`([^`]+)`/).map((part, i) => (i % 2 ? h('code', {}, isolated(part)) : isolated(part))));

export const dot = (tone = '') => h('span', { class: `dot ${tone}` });
/** @type {(...parts: Child[]) => Child[]} */
export const dotted = (...parts) => parts.filter(Boolean).map((part, i) => [i > 0 && ' · ', part]);

// Brings `child` to this index by adding or removing siblings before it. Moving it would take the focus away.
/** @type {(parent: Element, child: Element, index: number) => void} */
function align(parent, child, index) {
  let at = [...parent.childNodes].indexOf(child);
  for (; at > index; --at) child.previousSibling?.remove();
  for (; at < index; ++at) child.before(new Text());
}

// Gives `parent` these children by changing only what differs. That keeps the focus, selected text,
// open folds and a screen reader's place. Children are matched by position, except the first one with an id.
/** @type {(parent: Element, ...children: Child[]) => void} */
export function update(parent, ...children) {
  const wanted = present(children).map((child) => (child instanceof Node ? child : new Text(child)));
  const named = wanted.find((child) => child instanceof Element && child.id);
  const kept = named instanceof Element && parent.children.namedItem(named.id);
  if (kept) align(parent, kept, wanted.indexOf(named));
  wanted.forEach((fresh, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(fresh);
    else if (old.isEqualNode(fresh)) return;
    else if (old instanceof Element && fresh instanceof Element && old.nodeName === fresh.nodeName) {
      fresh.toggleAttribute('open', old.hasAttribute('open'));
      for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of fresh.attributes) old.setAttribute(name, value);
      update(old, [...fresh.childNodes]);
    } else old.replaceWith(fresh);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
}

/** @type {(ms: number) => Promise<void>} */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

const TIMEOUT_MS = 5000;

// Fetches `path` from the node, and throws unless the request succeeds. If the node has answered,
// the error has the HTTP code in its `status` property.
/** @type {(path: string, options?: RequestInit) => Promise<Response>} */
export async function request(path, options = {}) {
  // Build the URL without the login that the page's own address may contain, because fetch()
  // refuses a URL with a password.
  const url = new URL(path, location.origin + location.pathname);
  const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS), ...options });
  if (response.ok) return response;
  throw Object.assign(new Error(await response.text()), { status: response.status });
}

/** @type {(path: string) => Promise<any>} */
export const getJson = async (path) => (await request(path)).json();

/** @type {(base: number, units: string[]) => Format} */
const scaled = (base, units) => (value) => {
  let unit = 0;
  for (; value >= 999.5 && unit < units.length - 1; unit++) value /= base;
  return Number(value.toFixed(value < 10 ? 1 : 0)) + units[unit];
};
export const count = scaled(1000, ['', 'k', 'M', 'G']);
export const bytes = scaled(1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB']);
/** @type {Format} */
export const duration = (us) => (us > 0 ? scaled(1000, [' µs', ' ms', ' s'])(us) : '–');
/** @type {(n: number, noun: string) => string} */
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
/** @type {(values: number[]) => number} */
export const sum = (values) => values.reduce((a, b) => a + b, 0);

// Formats milliseconds, from "40 ms" up to "12 days".
/** @type {Format} */
export function timespan(ms) {
  const minutes = Math.round(ms / 60_000);
  if (ms < 120_000) return duration(Math.max(ms, 1) * 1000);
  if (minutes < 120) return `${minutes} min`;
  return minutes < 48 * 60 ? `${Math.round(minutes / 60)} hours` : `${Math.round(minutes / (24 * 60))} days`;
}

const TIME = new Intl.DateTimeFormat([], { timeStyle: 'medium', hourCycle: 'h23' });
const DAY = new Intl.DateTimeFormat([], { month: 'short', day: 'numeric' });

// The time of day, with the date unless that is today.
/** @type {Format} */
export function clock(ms) {
  const day = DAY.format(ms);
  return (day === DAY.format(Date.now()) ? '' : `${day} `) + TIME.format(ms);
}

/** @type {(Series & { where: string })[]} */
export const READ_PLACES = [
  { figure: 'reads_local', label: 'local', where: 'here', color: 'teal' },
  { figure: 'reads_remote', label: 'remote', where: 'at a replica', color: 'violet' },
  { figure: 'reads_primary', label: 'primary', where: 'at the primary', color: 'accent' },
];
