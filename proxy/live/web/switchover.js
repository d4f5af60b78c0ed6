// The switchover button and its dialog.
import { byId, getJson, h, prose, request, sleep, update } from './common.js';

const PATIENCE_MS = 20_000;

const dialog = /** @type {HTMLDialogElement} */ (byId('switchover'));
const successor = /** @type {HTMLSelectElement} */ (byId('successor'));
const confirmButton = /** @type {HTMLButtonElement} */ (byId('confirm'));

/** @type {Card[]} */
let candidates = [];

/** @type {(now: Now) => void} */
export function offerSwitchover(now) {
  candidates = now.cards.filter((card) => card.may_lead);
  byId('switch').hidden = !now.can_switch || !now.cards.some((card) => card.role === 'primary');
}

/** @type {(tone: string, text: string) => void} */
function tell(tone, text) {
  byId('outcome').className = tone;
  update(byId('outcome'), prose(text));
}

// Runs a switchover, and returns the new primary. The POST returns only a request number, so
// /status is polled for the outcome.
/** @type {(to: string) => Promise<string>} */
async function switchOver(to) {
  const asked = await request(`switchover?to=${encodeURIComponent(to)}`, { method: 'POST', headers: { 'X-Azimuth-Page': '1' } });
  const [number] = /** @type {RegExpMatchArray} */ ((await asked.text()).match(/\d+/));
  for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline; await sleep(100)) {
    const status = await getJson('status');
    const outcome = status.cluster.wishes[number] ?? 'The node has restarted.';
    if (outcome === 'done') return status.primary;
    if (outcome !== 'under way') throw new Error(outcome);
  }
  throw new Error('It has not finished yet. The events show how it goes on.');
}

// Fill the list of candidates only when the dialog opens, so that no entry changes while the user is choosing.
byId('switch').addEventListener('click', () => {
  successor.replaceChildren(
    h('option', { value: '' }, 'The most up-to-date replica'),
    ...candidates.map((card) => h('option', { value: card.id }, `${card.id} in ${card.zone}`)));
  tell('', candidates.length > 0 ? '' : 'No replica is in sync right now.');
  confirmButton.disabled = false;
  dialog.showModal();
});

confirmButton.addEventListener('click', async () => {
  confirmButton.disabled = true;
  successor.focus();
  tell('', 'Switching over…');
  try {
    tell('good', `${await switchOver(successor.value)} is the primary now.`);
  } catch (error) {
    tell('bad', /** @type {Error} */ (error).message);
    confirmButton.disabled = false;
  }
});
