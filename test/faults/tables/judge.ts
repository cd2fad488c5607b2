/**
 * Compares what a definition shows with the query, after each move. It follows the story only to know which excuses are possible:
 *
 * - A table of `keep`, `groupBy` or one window has none for a late value. The others may set it aside as a dead letter.
 * - A value may be `partial` if its table has had to do without events that are gone, or waits for a backfill.
 * - A backfill may be refused only if events are gone. With all events, it ends every excuse.
 * - The backfill that a deploy starts may also wait if a changed step writes to a topic. `status` has to say so.
 * - With complete inputs, a table of `keep`, `groupBy` or one window has no excuse at all.
 *
 * A mark, a letter or a refusal without such a reason is a fault too.
 */

import { isDeepStrictEqual } from 'node:util';
import { type Cells, query } from './query.ts';
import {
  type Event,
  editsFunction,
  isFixed,
  type Move,
  msOf,
  reads,
  type Step,
  type Story,
  type Table,
  USER,
  type Value,
} from './story.ts';

export const EXCUSES = [
  'partial',
  'late letter',
  'too-early letter',
  'refusal',
  'order of arrival',
  'events gone',
  'no proof',
  'first open window',
] as const;

export type Excuse = (typeof EXCUSES)[number];

/** What a user can read. A value that is marked has the field `partial`. */
export interface Sight {
  readonly tables: ReadonlyMap<string, Cells>;
  /** The open dead letters. `second` is null for one that is no event of the story. */
  readonly letters: readonly { readonly second: number | null; readonly message: string }[];
  /** The tables of the finding `lacks-past`. */
  readonly waiting: readonly string[];
  /** The seconds of the events that `rows` still has. Null if it has all. */
  readonly storedRows: ReadonlySet<number> | null;
}

export class Fault extends Error {
  /** Shrinking keeps it, so that it does not drift to another fault. */
  readonly kind: string;

  constructor(kind: string, details: string) {
    super(`${kind}: ${details}`);
    this.kind = kind;
  }
}

/** What has happened to a table since it was last computed from all its events. */
interface Past {
  /** Events that have come out of order. */
  readonly late: Set<Event>;
  /** It has had a step that may refuse a late value. */
  isStrict: boolean;
  /** The newest second of the events that were gone when it needed them. */
  lacksUpTo: number;
  /** The rows that compaction had removed when a deploy added it. Null until the next check. */
  unseen: readonly Event[] | null;
  /** A deploy has changed the options of a step, and no backfill has followed yet. */
  isChanged: boolean;
  /** A backfill has had to leave results as they were, and windows without their state. */
  hasOldResults: boolean;
  /** The newest second of the events that a window has counted only under another size. */
  resizedUpTo: number;
  /** A deploy has edited a function, which no engine can see, and the backfill after that has not covered it. */
  isEdited: boolean;
  /** What that backfill has found in the table, if it has lacked events up to this second. */
  stayed: { readonly cells: Cells; readonly upTo: number } | null;
}

const AHEAD_SECONDS = 60;
const LONGER_THAN_A_STORY_MS = 3_600_000;

export const hasCompleteInputs = ({ retentionMs, isCompacted }: Story): boolean => retentionMs === null && !isCompacted;

const hasState = (step: Step): boolean => 'name' in step;
const hasMembers = ({ steps }: Table): boolean =>
  steps.some((step) => 'rules' in step && step.rules.some((rule) => rule === 'distinct' || rule === 'top'));

const takesInOrder = (step: Step): boolean =>
  step.type === 'scan' || ('rules' in step && step.rules.includes('reduce'));

const filtersWindows = ({ steps }: Table): boolean =>
  steps.some((step, at) => isFixed(step) && steps.slice(at).some(({ type }) => type === 'filter'));

function refusesLate({ steps }: Table): boolean {
  return steps.some((step, at) => {
    if (step.type !== 'window') return ['join', 'lookup', 'process'].includes(step.type);
    return 'session' in step.kind || steps.slice(at + 1).some(({ type }) => type !== 'map' && type !== 'filter');
  });
}

/** The first second whose events the value depends on. */
function firstSecondOf({ steps }: Table, value: Value | undefined): number {
  const [only, ...more] = steps.filter(hasState);
  const isOneWindow = only !== undefined && more.length === 0 && isFixed(only);
  return isOneWindow && value !== undefined ? (Date.parse(String(value.start)) - msOf(0)) / 1000 : -Infinity;
}

const keyAt = (place: string): string => place.split(' ')[0] ?? '';
const without = (value: Value | undefined, field: string) => value && { ...value, [field]: undefined };

function placesThatDiffer(one: Cells, other: Cells): readonly string[] {
  return [...new Set([...one.keys(), ...other.keys()])].filter((at) => !isDeepStrictEqual(one.get(at), other.get(at)));
}

export class Judge {
  readonly excuses = new Set<Excuse>();
  /** How many values have been equal to the query's. */
  rightValues = 0;
  readonly #story: Story;
  readonly #pasts = new Map<string, Past>();
  /** All but those that are too early, with the second of their arrival. */
  readonly #events = new Map<Event, number>();
  /** For a late event: how far the clock may have been when it came. */
  readonly #clockAt = new Map<Event, number>();
  readonly #tooEarly = new Map<number, { readonly needsLetter: boolean }>();
  /** The seconds of the events that may have a letter for being late. */
  readonly #mayBeRefused = new Set<number>();
  /** No backfill counts those, so their letters stay. */
  readonly #ofRemovedTables = new Set<number>();
  #tables: readonly Table[] = [];
  #second = 0;
  /** No clock of the definition is further. */
  #watermark = -Infinity;

  constructor(story: Story) {
    this.#story = story;
    this.onDeploy(story.tables);
  }

  onMove({ second }: Move): void {
    this.#second = second;
    // The time of a fast sender's value may have come.
    for (const event of this.#events.keys())
      if (event.second <= second) this.#watermark = Math.max(this.#watermark, event.second);
    // Behind an event without a time, the clock runs on by itself.
    if ([...this.#events.keys()].some(({ isUntimed }) => isUntimed)) this.#watermark = second;
  }

  onEvent(event: Event): void {
    const readers = this.#tables.filter((table) => reads(table, event.topic));
    if (event.second > this.#second + AHEAD_SECONDS)
      return void this.#tooEarly.set(event.second, { needsLetter: readers.length > 0 });
    const isOvertaken = [...this.#events.keys()].some(({ second }) => second > event.second);
    const isLate = event.second < this.#watermark;
    for (const table of readers) {
      const past = this.#pastOf(table);
      if (isLate || isOvertaken) past.late.add(event);
      if (isLate && this.#mayRefuse(table, event)) this.#mayBeRefused.add(event.second);
    }
    if (isLate) this.#clockAt.set(event, this.#watermark);
    this.#events.set(event, this.#second);
    this.#watermark = Math.max(this.#watermark, Math.min(event.second, this.#second));
  }

  onDeploy(tables: readonly Table[]): void {
    const before = this.#tables;
    this.#tables = tables;
    for (const removed of before.filter((old) => !tables.some(({ name }) => name === old.name)))
      for (const { second } of this.#pastOf(removed).late) this.#ofRemovedTables.add(second);
    for (const table of tables) {
      const old = before.find(({ name }) => name === table.name);
      if (old === undefined) this.#onAdded(table, before);
      else if (!isDeepStrictEqual(old, table)) this.#onChanged(old, table);
    }
    for (const table of tables) this.#pastOf(table).isStrict ||= this.#isStrict(table);
  }

  /** @param outcome  the tables that it has covered, or its refusal @param before  the tables when it began */
  onBackfill(wanted: readonly Table[], outcome: readonly string[] | string, before: Sight['tables']): void {
    const covered = this.#tables.filter(({ name }) => typeof outcome !== 'string' && outcome.includes(name));
    for (const table of wanted.filter((one) => !covered.includes(one))) {
      if (this.#hasAllEvents(this.#branchOf(table)))
        throw new Fault('a backfill is refused although it has all events', `${table.name}: ${outcome}`);
      this.excuses.add('refusal');
    }
    for (const table of covered) {
      const [past, upTo] = [this.#pastOf(table), this.#goneUpTo(table)];
      this.#onComputed(table);
      if (past.isEdited) past.stayed = { cells: before.get(table.name) ?? new Map(), upTo };
      past.isEdited = false;
      if (upTo === -Infinity) this.#pasts.set(table.name, this.#newPast(table));
    }
    if (this.#tables.every((table) => covered.includes(table) && this.#goneUpTo(table) === -Infinity))
      this.#mayBeRefused.clear();
  }

  /** The definition has caught up, and its time is that of the move. */
  check(sight: Sight): void {
    this.#watermark = this.#second;
    const removed = [...this.#events.keys()].filter(
      ({ topic, second }) => topic === 'rows' && sight.storedRows?.has(second) === false,
    );
    for (const past of this.#pasts.values()) past.unseen ??= removed;
    this.#checkWaiting(sight);
    this.#checkLetters(sight);
    for (const table of this.#tables) if (hasOneOrder(table, [...this.#events.keys()])) this.#checkTable(table, sight);
  }

  /** A changed table has had its backfill, unless `status` says that it waits. */
  #checkWaiting({ waiting }: Sight): void {
    for (const table of this.#tables) {
      const branch = this.#branchOf(table);
      const emits = branch.some((one) => this.#pastOf(one).isChanged && one.steps.some(({ type }) => type === 'to'));
      if (waiting.includes(table.name) && !emits && this.#hasAllEvents(branch))
        throw new Fault('a table waits for its backfill without a reason', table.name);
    }
    for (const table of this.#tables)
      if (this.#pastOf(table).isChanged && !waiting.includes(table.name)) this.#onComputed(table);
  }

  #onComputed(table: Table): void {
    const [past, upTo] = [this.#pastOf(table), this.#goneUpTo(table)];
    past.isChanged = false;
    past.hasOldResults = upTo > -Infinity;
    past.resizedUpTo = Math.min(past.resizedUpTo, upTo);
  }

  #branchOf(table: Table): readonly Table[] {
    return this.#tables.filter((other) => other === table || this.#share(table, other));
  }

  #hasAllEvents(tables: readonly Table[]): boolean {
    return tables.every((one) => this.#goneUpTo(one) === -Infinity && !(this.#story.isCompacted && reads(one, 'rows')));
  }

  #onAdded(table: Table, others: readonly Table[]): void {
    const past: Past = { ...this.#newPast(table), lacksUpTo: this.#goneUpTo(table), unseen: null };
    // Its backfill must leave the state of older steps as it is, so it inherits their past.
    for (const other of others.filter((one) => this.#share(table, one))) {
      const older = this.#pastOf(other);
      for (const event of older.late) past.late.add(event);
      past.lacksUpTo = Math.max(past.lacksUpTo, older.lacksUpTo);
      past.resizedUpTo = Math.max(past.resizedUpTo, older.resizedUpTo);
      past.isStrict ||= older.isStrict;
      past.isChanged ||= older.isChanged;
      past.hasOldResults ||= older.hasOldResults;
      past.isEdited ||= older.isEdited;
    }
    this.#pasts.set(table.name, past);
    // The past of a new input comes after the clock has moved, and only a backfill with all events closes those letters.
    const isOfNewInput = ({ topic }: Event) => reads(table, topic) && !others.some((other) => reads(other, topic));
    if (past.lacksUpTo > -Infinity)
      for (const { second } of [...this.#events.keys()].filter(isOfNewInput)) this.#mayBeRefused.add(second);
  }

  #onChanged(old: Table, table: Table): void {
    const past = this.#pastOf(table);
    const kindsIn = ({ steps }: Table) => steps.flatMap((step) => ('kind' in step ? step.kind : []));
    if (editsFunction(old, table)) past.isEdited = true;
    else past.isChanged = true;
    if (!isDeepStrictEqual(kindsIn(old), kindsIn(table)))
      past.resizedUpTo = Math.max(...[...this.#events.keys()].map(({ second }) => second));
  }

  #newPast(table: Table): Past {
    return {
      late: new Set(),
      isStrict: this.#isStrict(table),
      lacksUpTo: -Infinity,
      unseen: [],
      isChanged: false,
      hasOldResults: false,
      resizedUpTo: -Infinity,
      isEdited: false,
      stayed: null,
    };
  }

  #pastOf({ name }: Pick<Table, 'name'>): Past {
    const past = this.#pasts.get(name);
    if (past === undefined) throw new Error(`no table ${name}`);
    return past;
  }

  #share(table: Table, other: Table): boolean {
    return table.steps.some((step) => hasState(step) && other.steps.some((one) => isDeepStrictEqual(one, step)));
  }

  #isStrict(table: Table): boolean {
    return this.#tables.some((other) => this.#share(table, other) && refusesLate(other));
  }

  /** Whether a table may hold the result of a closed window whose state is gone. */
  #mayLackState(table: Table): boolean {
    const { lacksUpTo, isChanged, hasOldResults } = this.#pastOf(table);
    if (lacksUpTo > -Infinity || isChanged || hasOldResults) return true;
    // The members of `distinct` and `top` last no longer than the input's events.
    if (table.steps.some(isFixed) && hasMembers(table) && this.#story.retentionMs !== null) return true;
    // Behind a filter, a key's value may be that of a window outside the history.
    const sharing = this.#tables.filter((other) => this.#share(table, other));
    return sharing.some(filtersWindows) && sharing.every(({ historyMs = 0 }) => historyMs < LONGER_THAN_A_STORY_MS);
  }

  #mayRefuse(table: Table, { isUntimed }: Event): boolean {
    return this.#mayLackState(table) || (this.#pastOf(table).isStrict && !isUntimed);
  }

  /** The newest second of the table's events that retention or compaction may have removed. */
  #goneUpTo(table: Table): number {
    const { retentionMs, isCompacted } = this.#story;
    const all = [...this.#events].filter(([{ topic }]) => reads(table, topic));
    const gone = all.filter(([{ topic }, arrival]) =>
      topic === 'hits' ? (this.#second - arrival) * 1000 >= (retentionMs ?? Infinity) : isCompacted,
    );
    return Math.max(...gone.map(([{ second }]) => second));
  }

  #query(table: Table, leftOut: readonly Event[] = []): Cells {
    const events = [...this.#events.keys()].filter((event) => !leftOut.includes(event));
    return query(table, events, msOf(this.#second));
  }

  #checkLetters({ letters }: Sight): void {
    for (const [at, { second, message }] of letters.entries()) {
      if (
        second === null ||
        ![this.#tooEarly, this.#mayBeRefused, this.#ofRemovedTables].some((all) => all.has(second))
      )
        throw new Fault('a dead letter has no reason', `the event at ${second}: ${message}`);
      if (letters.findIndex((other) => other.second === second) < at)
        throw new Fault('an event has two dead letters', `the event at ${second}: ${message}`);
    }
    for (const [second, { needsLetter }] of this.#tooEarly) {
      if (letters.some((letter) => letter.second === second)) this.excuses.add('too-early letter');
      else if (needsLetter) throw new Fault('an event is dropped without a dead letter', `the event at ${second}`);
    }
  }

  #checkTable(table: Table, sight: Sight): void {
    const [found, wanted] = [sight.tables.get(table.name) ?? new Map<string, Value>(), this.#query(table)];
    const places = placesThatDiffer(found, wanted);
    this.rightValues += [...wanted.keys()].filter((place) => !places.includes(place)).length;
    if (places.length === 0) return;
    const keys = { lettered: this.#keysWithLetters(table, sight), moved: this.#keysOfMoved(table) };
    for (const place of places) {
      const difference = { place, found: found.get(place), wanted: wanted.get(place) };
      const excuse = this.#excuseFor(table, difference, keys);
      if (excuse === null || this.#isPrompt(table)) throw faultOf(table, difference);
      this.excuses.add(excuse);
    }
  }

  /** Whether the promise is that it needs no excuse. */
  #isPrompt(table: Table): boolean {
    return hasCompleteInputs(this.#story) && !this.#pastOf(table).isStrict && !table.steps.some(takesInOrder);
  }

  /** The keys whose values depend on an event that is an open dead letter. */
  #keysWithLetters(table: Table, { letters }: Sight): readonly string[] {
    const past = this.#pastOf(table);
    if (!past.isStrict && !this.#mayLackState(table)) return [];
    const refused = [...past.late].filter((event) => letters.some(({ second }) => second === event.second));
    return this.#keysDependingOn(table, refused);
  }

  #keysDependingOn(table: Table, refused: readonly Event[]): readonly string[] {
    // `process` takes a late value, whose timer may then end a total that the query does not connect with it.
    if (table.steps.some(({ type }) => type === 'process'))
      return refused.flatMap(({ key, value }) => (value === null ? key : [key, USER.groupOf(value)]));
    const choices = [
      refused,
      ...refused.map((event) => [event]),
      ...refused.map((one) => refused.filter((event) => event !== one)),
    ];
    const wanted = this.#query(table);
    return choices.flatMap((leftOut) => placesThatDiffer(wanted, this.#query(table, leftOut))).map(keyAt);
  }

  /** The keys whose values differ if an event without a time counts later, or only in some of its windows. */
  #keysOfMoved(table: Table): readonly string[] {
    const { late, isStrict } = this.#pastOf(table);
    const moved = isStrict ? [...late].filter(({ isUntimed }) => isUntimed) : [];
    const [events, wanted] = [[...this.#events.keys()], moved.length > 0 ? this.#query(table) : new Map()];
    const ofLater = moved.flatMap((event) =>
      Array.from({ length: (this.#clockAt.get(event) ?? event.second) - event.second }, (_, by) => {
        const later = events.with(events.indexOf(event), { ...event, second: event.second + by + 1 });
        return placesThatDiffer(wanted, query(table, later, msOf(this.#second))).map(keyAt);
      }).flat(),
    );
    return [...this.#keysDependingOn(table, moved), ...ofLater];
  }

  #excuseFor(table: Table, { place, found, wanted }: Difference, { lettered, moved }: ExcusedKeys): Excuse | null {
    const { late, lacksUpTo, unseen, resizedUpTo, isChanged, isEdited, stayed } = this.#pastOf(table);
    const firstSecond = Math.min(...[found, wanted].flatMap((value) => (value ? firstSecondOf(table, value) : [])));
    const hasLetter = lettered.includes(keyAt(place));
    if (isEdited) return 'refusal';
    if (found?.partial === true) return hasLetter || this.#mayLackState(table) ? 'partial' : null;
    if (late.size > 0 && dependsOnOrder(table, found, wanted)) return 'order of arrival';
    if (moved.includes(keyAt(place))) return 'first open window';
    if (hasLetter) return countsTwice(table, { place, found, wanted }) ? null : 'late letter';
    if (stayed !== null && firstSecond <= stayed.upTo && isDeepStrictEqual(found, stayed.cells.get(place)))
      return 'no proof';
    if (unseen?.length && isDeepStrictEqual(found, this.#query(table, unseen).get(place))) return 'events gone';
    if (found !== undefined) return null;
    if (lacksUpTo > -Infinity && firstSecond <= lacksUpTo) return 'events gone';
    if (resizedUpTo === -Infinity || firstSecond > resizedUpTo) return null;
    return isChanged ? 'refusal' : 'events gone';
  }
}

type ExcusedKeys = Readonly<Record<'lettered' | 'moved', readonly string[]>>;

interface Difference {
  readonly place: string;
  readonly found: Value | undefined;
  readonly wanted: Value | undefined;
}

const scansPairs = ({ steps }: Table): boolean =>
  ['combineLatest', 'scan'].every((type) => steps.some((step) => step.type === type));

/**
 * If a row closes a window, the manual does not say which of the two reaches `combineLatest` first, and a later `scan` would show it.
 * So such stories have a hit just before each row, unless shrinking has removed it.
 */
function hasOneOrder(table: Table, events: readonly Event[]): boolean {
  const followsHit = (row: Event) => events.some(({ topic, second }) => topic === 'hits' && second === row.second - 1);
  return !scansPairs(table) || events.filter(({ topic }) => topic === 'rows').every(followsHit);
}

/** Without some events, a window of sums has less. That does not hold if they would have moved a session or a result's key, or replaced a row. */
function countsTwice({ steps }: Table, { place, found, wanted }: Difference): boolean {
  const onlyAdds = steps.every((step) => !hasState(step) || isFixed(step) || step.type === 'join');
  const rekeysResults = steps.some(({ type }, at) => type === 'keyBy' && steps.slice(0, at).some(hasState));
  return onlyAdds && !rekeysResults && place !== keyAt(place) && (found?.amount ?? 0) > (wanted?.amount ?? 0);
}

/** `scan` and `reduce` take values as they arrive. That changes only their `trail`, unless `combineLatest` chooses their values. */
function dependsOnOrder(table: Table, found?: Value, wanted?: Value): boolean {
  if (!table.steps.some(takesInOrder)) return false;
  return scansPairs(table) || isDeepStrictEqual(without(found, 'trail'), without(wanted, 'trail'));
}

function faultOf({ name }: Table, { place, found, wanted }: Difference): Fault {
  const unmarked = found === undefined ? 'a value is missing' : 'a value is wrong';
  const kind = found?.partial === true ? 'a value is partial without a reason' : unmarked;
  return new Fault(
    kind,
    `${name} has ${JSON.stringify(found)} for ${place}, and the query has ${JSON.stringify(wanted)}`,
  );
}
