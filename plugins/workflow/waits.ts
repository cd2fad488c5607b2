/**
 * `sleep`, `sleepUntil` and `waitFor`, and which of them ends next.
 *
 * Events and deadlines count in the order of time, however late the run gets to them. A deadline passes with the run's timer, which
 * the runtime puts after the events that were stored before it, or with an event that was stored after it.
 */

import { type CloudEvent, parseTime, type Timer } from '../../core/hooks/index.ts';
import type { WaitOptions } from './context.ts';
import { messageOf, UnsupportedError } from './errors.ts';
import { Mailbox, type Match, sortedFields } from './open-waits.ts';
import { faultInNumbers, faultInOptions } from './options.ts';
import { type Replay, Request } from './replay.ts';
import type { Run, StoredEvent, StoredStep } from './run.ts';
import { labelOf } from './run-state.ts';
import { scopes } from './scope.ts';
import { asStored, check, copyOf, type Outcome, writeOutput } from './values.ts';
import { WaitCounts } from './wait-counts.ts';

const OPTIONS = ['timeoutMs', 'schema', 'match'];

export function sleep(replay: Replay, name: string, ms: number): Promise<never> {
  const fault = ms === undefined ? 'needs a number of milliseconds' : faultInNumbers({ ms });
  return replay.add(new Sleep(replay, name, (nowMs) => nowMs + Math.max(0, ms)), fault);
}

export function sleepUntil(replay: Replay, name: string, time: Date | number | string): Promise<never> {
  const atMs = millisecondsOf(time);
  const fault =
    faultInNumbers({ time: atMs }) && `needs a Date, milliseconds since 1970 or an RFC 3339 time, found ${time}`;
  return replay.add(new Sleep(replay, name, () => Math.max(0, atMs)), fault);
}

function millisecondsOf(time: Date | number | string): number {
  try {
    return typeof time === 'string' ? parseTime(time) : time.valueOf();
  } catch {
    return Number.NaN;
  }
}

class Sleep extends Request {
  readonly #endOf: (nowMs: number) => number;

  constructor(replay: Replay, name: string, endOf: (nowMs: number) => number) {
    super(replay, 'sleep', name);
    this.#endOf = endOf;
  }

  begin(run: Run): void {
    run.begin(this, { dueAtMs: Math.ceil(this.#endOf(run.nowMs)) });
  }
}

/** By type and `match`: the waits that a new one may repeat, the oldest first. */
export type SimilarWaits = Map<string, Set<Wait>>;

export function waitFor(replay: Replay, all: SimilarWaits, type: string, options: WaitOptions = {}): Promise<never> {
  const { startOn, cancelOn } = replay.services.workflow;
  const fault = [startOn, cancelOn].includes(type)
    ? 'would wait forever, because that type is startOn or cancelOn: use another type'
    : (faultInOptions(options, OPTIONS) ?? faultInMatch(options.match));
  const wait = new Wait(replay, type, fault === null ? options : {});
  if (fault !== null) return replay.add(wait, fault);
  if (!replay.accepts(wait)) return wait.promise;
  const signature = JSON.stringify([type, wait.match]);
  const similar = all.get(signature) ?? new Set();
  let isUnclear = false;
  for (const earlier of similar) {
    const isOpen = replay.open.has(earlier);
    const { lost } = earlier;
    if (lost !== undefined && earlier.repeatedAfter !== replay.last && !wait.isInOtherItem(earlier)) {
      earlier.repeatedAfter = replay.last;
      // Without deadlines the two are one, so a long loop leaves no waits behind.
      if (isOpen && (earlier.timeoutMs ?? wait.timeoutMs) === undefined) return earlier.promise;
      wait.shared = earlier.shared;
      wait.repeats = lost;
      similar.delete(earlier);
      isUnclear = false;
      break;
    }
    if (isOpen) isUnclear ||= !wait.isBeside(earlier);
    else if (earlier.use.isAwaited && lost === undefined) similar.delete(earlier);
  }
  if (isUnclear) {
    const fix = 'tell them apart with match, or pass waitFor and sleep directly to Promise.race';
    return replay.refuse(
      new UnsupportedError(`${labelOf(wait)} may repeat an open wait, or need its own event: ${fix}`),
    );
  }
  all.set(signature, similar.add(wait));
  return replay.add(wait, null);
}

/** JSON would drop an undefined field, and the wait would then take any event. */
function faultInMatch(match: unknown): string | null {
  if (match === undefined) return null;
  if (typeof match !== 'object' || match === null || Array.isArray(match))
    return "needs an object for match, with fields of the event's data";
  const [missing] = Object.entries(match).find(([, value]) => value === undefined) ?? [];
  if (missing !== undefined) return `needs a value for match.${missing}, found undefined`;
  try {
    asStored(match, 'has a match that');
    return null;
  } catch (error) {
    return messageOf(error);
  }
}

class Wait extends Request {
  readonly timeoutMs: number | undefined;
  readonly match: Match;
  /** The same for a wait that has lost a race, and those that repeat it. It holds the event that one of them has taken. */
  shared = new Mailbox<Request>();
  /** The wait that has lost a race, and whose event this one gets. */
  repeats: Wait | undefined;
  /** The replay's `last` when a wait has last repeated this one. */
  repeatedAfter: Request | undefined | null = null;
  readonly #schema: WaitOptions['schema'];
  readonly #calledAfter = this.replay.last;
  readonly #items = scopes.getStore()?.items;
  /** The same for all waits of its type. */
  #counts: WaitCounts | undefined;

  constructor(replay: Replay, type: string, { timeoutMs, schema, match = {} }: WaitOptions) {
    super(replay, 'waitFor', type);
    this.timeoutMs = timeoutMs;
    this.match = sortedFields(copyOf(match));
    this.#schema = schema;
  }

  /** The lost wait that a repeat of this one stands for. It may still take an event after this one has timed out. */
  get lost(): Wait | undefined {
    if (this.use.hasLost) return this;
    const passesOn = this.repeats?.use.hasLost && !this.replay.open.has(this) && this.record?.result === undefined;
    return passesOn ? this.repeats : undefined;
  }

  override nthAfter(before: Request | undefined): number | undefined {
    if (before instanceof Wait) this.#counts = before.#counts;
    this.#counts ??= new WaitCounts(this.replay.run, this.name);
    const nth = this.#counts.take(this.match);
    return nth === 1 ? undefined : nth;
  }

  /** Whether the earlier wait is surely still wanted. One inside an async function may have lost a race unnoticed. */
  isBeside(earlier: Wait): boolean {
    const cause = this.#calledAfter;
    if (earlier.#calledAfter === cause || earlier.repeatedAfter === cause || !earlier.use.isAwaited) return true;
    return this.isInOtherItem(earlier) || (cause !== undefined && earlier.use.siblings.includes(cause.use));
  }

  isInOtherItem(other: Wait): boolean {
    return [...(this.#items ?? [])].some(([map, index]) => (other.#items?.get(map) ?? index) !== index);
  }

  begin(run: Run): void {
    const { timeoutMs } = this;
    run.begin(this, timeoutMs === undefined ? {} : { dueAtMs: Math.ceil(run.nowMs + Math.max(0, timeoutMs)) });
  }

  override listen(): void {
    const { waiting } = this.replay;
    waiting.listen(this.shared, this);
    waiting.listen(waiting.mailboxFor(this.name, this.match), this);
  }

  /** @throws if the schema rejects the event of this turn */
  async take(run: Run, record: StoredStep, found: StoredEvent, current: StoredEvent | undefined): Promise<void> {
    const { event, number, storedAtMs } = found;
    const checked = await check(this.#schema, event.data, `event ${JSON.stringify(event.id)}`);
    run.removeEarly(found);
    this.replay.waiting.forget(found);
    if ('value' in checked) {
      if (this.use.hasLost && this.shared.events.size === 0) this.#reportRival(found);
      this.#share(found);
      const output = writeOutput(event.data, checked.value);
      return run.end(record, 'done', { result: event, output, arrival: { number, storedAtMs } });
    }
    if (found === current) throw checked.error;
    if (this.shared.events.has(found)) {
      this.shared.waits.delete(this);
      this.shared = new Mailbox();
      this.listen();
    }
    this.replay.services.warn('schema', `${labelOf(this)} drops an early event: ${messageOf(checked.error)}`);
  }

  override async read(record: StoredStep): Promise<Outcome> {
    const { replay } = this;
    const { result, output, arrival, endedAtMs: atMs = 0 } = record;
    if (result === undefined) return { value: undefined };
    const event = result as CloudEvent;
    const data = await replay.accepted(record, this.#schema, event.data, `the event of ${labelOf(this)}`);
    if (output === undefined && !replay.run.isFull) replay.run.save(record);
    this.#share({ event, atMs, number: 0, storedAtMs: atMs, ...arrival });
    return { value: data === undefined && event.data === undefined ? { ...event } : { ...event, data } };
  }

  #share(taken: StoredEvent): void {
    this.shared.events.clear();
    this.replay.waiting.deliver(this.shared, taken);
  }

  /** A lost wait keeps its event for a repeat, so a later wait with another `match` misses it. */
  #reportRival(taken: StoredEvent): void {
    const { waiting, services } = this.replay;
    const wanted = waiting.waitsFor(taken).filter(({ use }) => !use.hasLost);
    const [rival] = wanted;
    if (rival === undefined || wanted.some((wait) => this.shared.waits.has(wait))) return;
    const found = `${labelOf(this)} has lost a race, and still takes an event that ${labelOf(rival)} waits for`;
    services.warn('lost wait', `${found}: give it a timeoutMs, or tell them apart with match`);
  }
}

/**
 * Ends the wait that is next, with an event or at its deadline.
 * @param timer  the turn's timer
 * @param current  the turn's event
 * @returns false if no wait can end now
 */
export async function endNextWait(
  replay: Replay,
  timer: Timer | undefined,
  current: StoredEvent | undefined,
): Promise<boolean> {
  const { run, waiting } = replay;
  const oldest = waiting.nextPair();
  const untilMs =
    oldest?.event.storedAtMs ?? (timer === undefined ? -1 : Math.max(timer.atMs, Number(timer.data) || 0));
  const expired = waiting.firstDue(untilMs, ({ record }, atMs) =>
    oldest === undefined ? record !== undefined && !run.isUncommitted(record) && hasFired(timer, atMs) : atMs < untilMs,
  );
  const next = expired ?? oldest?.wait;
  if (next?.record === undefined) return false;
  if (expired !== undefined) run.end(next.record, 'done');
  else if (oldest?.wait instanceof Wait) await oldest.wait.take(run, next.record, oldest.event, current);
  if (next.record.status === 'done') replay.update(next);
  return true;
}

export function hasFired(timer: Timer | undefined, atMs: number): boolean {
  return timer !== undefined && (atMs <= timer.atMs || atMs === timer.data);
}
