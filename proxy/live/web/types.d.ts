// The types that the scripts' annotations name. Only the type checker reads this file.

// The documents, as documents.cpp writes them.

type Figure =
  | 'writes' | 'reads_local' | 'reads_remote' | 'reads_primary' | 'errors' | 'redis_errors'
  | 'clients' | 'read_p99_us' | 'write_p99_us' | 'lag_bytes';
type Load = Record<Figure, number>;
type Revisions = Record<'history' | 'events' | 'changes', number>;

type Usage = Record<'memory_bytes'|'memory_bytes_max'|'keys'|'evicted_keys', number>;

interface Rank {
  name: string;
  detail: string;
  node: string;
  rate: number;
  bytes?: number;
  hidden?: boolean;
}
type Rankings = Record<'clients'|'keys'|'users'|'hosts'|'commands'|'replies', Rank[]>;

interface Card {
  id: string;
  zone: string;
  region: string;
  role: string;
  role_text: string;
  tone: string;
  state: string;
  note: string;
  server: string;
  may_lead: boolean;
  release?: string;
  target?: string;
  shard?: number;
  slots?: string;
  load?: Load;
  cpu_percent?: number;
  lag_bytes?: number;
  lag_ms?: number;
  source?: string;
  stream_bytes_per_s?: number;
  compression?: number;
  redis?: Usage;
}

interface Region {
  name: string;
  has_primary: boolean;
  here: boolean;
  round_trip_ms?: number;
  lag_ms?: number;
}

interface Notice {
  tone: string;
  text: string;
  step: string;
  last_resort: string;
  can_wait: boolean;
}

interface Change {
  at: number;
  tone: string;
  title: string;
  cause: string;
  outcome: string;
  primary?: string;
  pause_ms?: number;
}

type SetupFact = Record<'label'|'value'|'detail', string>;

interface Now {
  now: number;
  node: string;
  version: string;
  epoch?: number;
  name: string;
  tone: string;
  service: string;
  headline: string;
  notices: Notice[];
  remarks: string[];
  total: Load;
  can_switch: boolean;
  revisions: Revisions;
  setup: SetupFact[];
  cards: Card[];
  regions: Region[];
  pause_ms?: number;
  last_change?: Change;
  seen_since?: number;
  rankings: Rankings;
  ranking_notes: string[];
}

interface LoadHistory extends Record<Figure, (number | null)[]> {
  end: number;
  step: number;
}

interface TimelineEvent {
  at: number;
  tone: string;
  name: string;
  title: string;
  detail: string;
}

// The types that only the page's scripts use.

/** Lists are flattened, and what is falsy is left out. */
type Child = Node | string | false | 0 | null | undefined | Child[];
type Attributes = Record<string, string | number | boolean>;
type Format = (value: number) => string;

interface State {
  now: Now;
  history?: LoadHistory;
  changes: Change[];
  events: TimelineEvent[];
  revisions: Partial<Revisions>;
  heardAt: number;
  clockShift: number;
  allEvents: boolean;
  lockedOut: boolean;
}

interface Series {
  figure: Figure;
  color: string;
  label?: string;
}

interface Chart {
  title: string;
  format: Format;
  floor: number;
  series: Series[];
  caption?: string;
  combine?: (values: number[]) => number;
  brief?: Format;
  needsReplicas?: boolean;
}

type Point = [x: number, y: number];

/** Where a card is on the map. */
interface Place {
  item: Element;
  isFirst: boolean;
  x: number;
  top: number;
  bottom: number;
  lane: number;
}
