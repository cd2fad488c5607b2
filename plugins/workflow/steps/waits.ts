/**
 * `sleep`, `sleepUntil` and `waitFor`, and which of them ends next.
 *
 * Events and deadlines count in the order of time, however late the run gets to them. A deadline passes with the run's timer, which
 * the runtime puts after the events that were stored before it, or with an event that was stored after it.
 */

import { isDeepStrictEqual } from 'node:util';
import { type CloudEvent, parseTime, type Timer } from '../../../core/hooks/index.ts';
import { epochMsOf, TIME_CLASSES } from '../../../core/kit/given-time.ts';
import { withoutCarriedStart } from '../../runs/carried-start.ts';
import { messageOf } from '../../runs/errors.ts';
import { faultInNumbers, faultInOptions } from '../../runs/options.ts';
import { labelOf } from '../../runs/run-state.ts';
import { schemaOfEvent } from '../../runs/typed-events.ts';
import { asStored, check, copyOf, type Outcome, sizeOf, writeOutput } from '../../runs/values.ts';
import type { WaitOptions } from '../context.ts';
import { RacedWait, type SimilarWaits } from '../promise-race/lost-waits.ts';
import { type Match, sortedFields } from '../replay/open-waits.ts';
import { type Replay, Request } from '../replay/replay.ts';
import type { StoredEvent, StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { WaitCounts } from './wait-counts.ts';

const OPTIONS = ['timeoutMs', 'schema', 'match'];
/** A stored `match` is only for readers and for a warning, so it must not crowd out the run's steps. */
const SHOWN_MATCH_BYTES_MAX = 2000;

export function sleep(replay: Replay, name: string, ms: number): Promise<never> {
  const fault = ms === undefined ? 'needs a number of milliseconds' : faultInNumbers({ ms });
  return replay.add(new Sleep(replay, name, (nowMs) => nowMs + Math.max(0, ms)), fault);
}

export function sleepUntil(replay: Replay, name: string, time: unknown): Promise<never> {
  const atMs = millisecondsOf(time);
  const fault =
    faultInNumbers({ time: atMs }) &&
    `needs ${TIME_CLASSES}, milliseconds since 1970 or an RFC 3339 time, found ${time}`;
  return replay.add(new Sleep(replay, name, () => Math.max(0, atMs)), fault);
}

function millisecondsOf(time: unknown): number {
  try {
    if (typeof time === 'number') return time;
    return typeof time === 'string' ? parseTime(time) : epochMsOf(time);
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

export function waitFor(replay: Replay, all: SimilarWaits, type: string, options: WaitOptions = {}): Promise<never> {
  const { startOn, cancelOn } = replay.services.workflow;
  const fault = [startOn, cancelOn].includes(type)
    ? 'would wait forever, because that type is startOn or cancelOn: use another type'
    : (faultInOptions(options, OPTIONS) ?? faultInMatch(options.match));
  const wait = new Wait(replay, type, fault === null ? options : {});
  if (fault !== null) return replay.add(wait, fault);
  if (!replay.accepts(wait)) return wait.promise;
  return wait.raced.join(all) ?? replay.add(wait, null);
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

export class Wait extends Request {
  readonly timeoutMs: number | undefined;
  readonly match: Match;
  readonly raced: RacedWait = new RacedWait(this);
  readonly #schema: WaitOptions['schema'];
  /** Shared by all waits for this event type. */
  #counts: WaitCounts | undefined;

  constructor(replay: Replay, type: string, { timeoutMs, schema, match = {} }: WaitOptions) {
    super(replay, 'waitFor', type);
    this.timeoutMs = timeoutMs;
    this.match = sortedFields(copyOf(match));
    this.#schema = schema ?? schemaOfEvent(replay.services.workflow.events, type);
  }

  override nthAfter(before: Request | undefined): number | undefined {
    if (before instanceof Wait) this.#counts = before.#counts;
    this.#counts ??= new WaitCounts(this.replay.run, this.name);
    const nth = this.#counts.take(this.match);
    return nth === 1 ? undefined : nth;
  }

  begin(run: Run): void {
    this.#warnIfUndeclared();
    const { timeoutMs } = this;
    const deadline = timeoutMs !== undefined && { dueAtMs: Math.ceil(run.nowMs + Math.max(0, timeoutMs)) };
    const match = this.shownMatch();
    run.begin(this, { ...deadline, ...(match && { match }) });
  }

  /** It may be a typo. But the event can still be published, so the run is not held. */
  #warnIfUndeclared(): void {
    const { workflow, warn } = this.replay.services;
    if (workflow.events === undefined || schemaOfEvent(workflow.events, this.name) !== undefined) return;
    warn('undeclared event', `the type of ${labelOf(this)} is not in the workflow's events, so send refuses it`);
  }

  shownMatch(): StoredStep['match'] {
    if (this.match.length === 0) return undefined;
    const match = Object.fromEntries(this.match);
    return sizeOf(match) <= SHOWN_MATCH_BYTES_MAX ? match : undefined;
  }

  /** An open wait follows the code's `match`, so that a deploy can repair a typo. It may then miss the event that it began to wait for. */
  #updateShownMatch(): void {
    const { record, replay } = this;
    if (record?.status !== 'pending') return;
    const match = this.shownMatch();
    if (isDeepStrictEqual(record.match, match)) return;
    const deployed = JSON.stringify(match) ?? (this.match.length === 0 ? 'none' : 'a large one');
    const stored = JSON.stringify(record.match) ?? 'none';
    replay.services.warn(
      `match ${this.name}`,
      `the match of ${labelOf(this)} is ${deployed} in the code, and ${stored} in the stored run. ` +
        'The open wait now follows the code. If open runs need their old match, choose it by their version',
    );
    if (!replay.run.isFull) replay.run.save(record, { match });
  }

  override listen(): void {
    const { waiting } = this.replay;
    this.#updateShownMatch();
    this.raced.listen();
    waiting.listen(waiting.mailboxFor(this.name, this.match), this);
  }

  /** @throws if the schema rejects the event of this turn */
  async take(run: Run, record: StoredStep, found: StoredEvent, current: StoredEvent | undefined): Promise<void> {
    const { event, number, storedAtMs } = found;
    const checked = await check(this.#schema, event.data, `event ${JSON.stringify(event.id)}`);
    const needsLetter = run.early.has(number);
    run.removeEarly(found);
    this.replay.waiting.forget(found);
    if ('value' in checked) {
      this.raced.onTaken(found);
      const output = writeOutput(event.data, checked.value);
      return run.end(record, 'done', { result: withoutCarriedStart(event), output, arrival: { number, storedAtMs } });
    }
    if (found === current) throw checked.error;
    this.raced.onRejected(found);
    if (needsLetter) run.giveUp(found, messageOf(checked.error));
  }

  override async read(record: StoredStep): Promise<Outcome> {
    const { replay } = this;
    const { result, output, arrival, endedAtMs: atMs = 0 } = record;
    if (result === undefined) return { value: undefined };
    const event = result as CloudEvent;
    const data = await replay.accepted(record, this.#schema, event.data, `the event of ${labelOf(this)}`);
    if (output === undefined && !replay.run.isFull) replay.run.save(record);
    for (const { taken } of this.branches) taken.push(`event ${JSON.stringify(event.id)} of ${labelOf(this)}`);
    this.raced.onRead({ event, atMs, number: 0, storedAtMs: atMs, ...arrival });
    return { value: data === undefined && event.data === undefined ? { ...event } : { ...event, data } };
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
  const expired = oldest === undefined ? dueByTimer(replay, timer) : dueBefore(replay, oldest.event);
  const next = expired ?? oldest?.wait;
  if (next?.record === undefined) return false;
  if (expired !== undefined) run.end(next.record, 'done');
  else if (oldest?.wait instanceof Wait) await oldest.wait.take(run, next.record, oldest.event, current);
  if (next.record.status === 'done') replay.update(next);
  return true;
}

/** If the clock was set back, the event's time may be in the future. That must not end a wait before its deadline. */
function dueBefore({ run, waiting }: Replay, { storedAtMs }: StoredEvent): Request | undefined {
  const arrivedMs = Math.min(storedAtMs, run.nowMs);
  return waiting.firstDue(arrivedMs, (_, atMs) => atMs < arrivedMs);
}

/** A timer ends only waits that were committed before it fired. */
function dueByTimer({ run, waiting }: Replay, timer: Timer | undefined): Request | undefined {
  if (timer === undefined) return undefined;
  const untilMs = Math.max(timer.atMs, Number(timer.data) || 0);
  const isCommitted = ({ record }: Request) => record !== undefined && !run.isUncommitted(record);
  return waiting.firstDue(untilMs, (wait, atMs) => isCommitted(wait) && hasFired(timer, atMs));
}

export function hasFired(timer: Timer | undefined, atMs: number): boolean {
  return timer !== undefined && (atMs <= timer.atMs || atMs === timer.data);
}
