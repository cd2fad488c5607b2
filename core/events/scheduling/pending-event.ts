/**
 * An event or a timer on its way through a pipeline, from its delivery to its commit. It has one status, which changes only as
 * `TRANSITIONS` allows.
 *
 *     delayed ─────────────┐          ┌── retrying, parked ◀──┬─────────────┐
 *                          ▼          ▼                       │             │
 *     new ───────────────▶ queued ──────────────────────▶ running ──▶ committing ──▶ done
 *                          ▲  ▲ ▼
 *     armed ──▶ overdue ───┘  throttled, blocked
 *
 * Apart from that, it is in one place: in its topic, where it holds a credit, or in the index of waiting events (`stored`).
 *
 * For operators, it may be a range of events, which counts as all of them: see ranges.ts.
 */

import { InvariantViolation, invariant } from '../../kit/assert.ts';
import type { Delivery } from '../contracts.ts';
import type { Instant } from '../envelope/event-times.ts';
import { EventRange } from '../records/event-range.ts';
import { deliveryIn, type StoredEvent } from '../state/record-format.ts';
import type { Rank } from '../tenants/lane.ts';
import type { DueItem } from './due-queue.ts';
import type { GivenUp, Outage } from './poison.ts';
import { WORK_KINDS, type WorkKind } from './work-kinds.ts';

export type Status =
  | 'new'
  /** An event whose `notbefore` has not come. */
  | 'delayed'
  /** A timer that is not due. */
  | 'armed'
  /** A timer that is due, and waits for the events that were stored before that. */
  | 'overdue'
  /** It waits for the earlier events of its key, or for a slot. */
  | 'queued'
  /** It waits for its key's rate limit. */
  | 'throttled'
  /** It has failed, and waits for its next attempt. */
  | 'retrying'
  /** It has failed for good, and waits until someone releases it. */
  | 'parked'
  /** It waits behind a parked event of its key or its partition. */
  | 'blocked'
  | 'running'
  /** Its result waits for the commit. */
  | 'committing'
  /** Running or committing, on top of a result that was refused. Its own result is discarded, and it runs again. */
  | 'stale'
  /** Running or committing, but its partition has moved. Its result is discarded, and its new member gets it. */
  | 'revoked'
  | 'done';

type Input =
  | 'delay'
  | 'arm'
  | 'join'
  | 'wake'
  | 'throttle'
  | 'block'
  | 'start'
  | 'end'
  | 'putBack'
  | 'retry'
  | 'park'
  | 'unpark'
  | 'invalidate'
  | 'finish'
  | 'drop';

const RETURNS = { putBack: 'queued', retry: 'retrying', park: 'parked', finish: 'done' } as const;

/** The status after each input. Any other input is our bug (E1). */
const TRANSITIONS: Readonly<Record<Status, Readonly<Partial<Record<Input, Status>>>>> = {
  new: { join: 'queued', delay: 'delayed', arm: 'armed' },
  delayed: { join: 'queued', drop: 'done' },
  armed: { wake: 'overdue', arm: 'armed', drop: 'done' },
  overdue: { join: 'queued', arm: 'armed', drop: 'done' },
  queued: {
    start: 'running',
    throttle: 'throttled',
    block: 'blocked',
    retry: 'retrying',
    end: 'committing',
    drop: 'done',
  },
  throttled: { wake: 'queued', drop: 'done' },
  retrying: { wake: 'queued', drop: 'done' },
  parked: { unpark: 'queued', drop: 'done' },
  blocked: { unpark: 'queued', drop: 'done' },
  running: { ...RETURNS, end: 'committing', invalidate: 'stale', drop: 'revoked' },
  committing: { ...RETURNS, end: 'committing', invalidate: 'stale', drop: 'revoked' },
  stale: { end: 'stale', putBack: 'queued', invalidate: 'stale', drop: 'revoked' },
  revoked: { end: 'revoked', putBack: 'done', finish: 'done', invalidate: 'revoked', drop: 'revoked' },
  done: {},
};

/** A row of the table, linked to the next ones. Looking statuses up by their names would take longer than the rest of the scheduler. */
interface Row {
  readonly status: Status;
  readonly number: number;
  readonly next: Map<string, Row>;
  /** 1 for each sum of `StatusCounts` that has this status. */
  readonly sums: Readonly<Record<'credits' | 'creditsAside' | 'unfinished' | 'active' | 'out', number>>;
}

const STATUSES = Object.keys(TRANSITIONS) as readonly Status[];
const ROWS = Object.fromEntries(
  STATUSES.map((status, number) => [status, { status, number, next: new Map(), sums: sumsOf(status) }]),
) as Readonly<Record<Status, Row>>;
for (const status of STATUSES) {
  for (const [input, to] of Object.entries(TRANSITIONS[status])) ROWS[status].next.set(input, ROWS[to]);
}

function sumsOf(status: Status): Row['sums'] {
  const among = (...some: Status[]): number => Number(some.includes(status));
  const active = among('running', 'stale', 'revoked');
  return {
    credits: 1 - among('new', 'done'),
    creditsAside: among('parked', 'blocked', 'delayed'),
    unfinished: 1 - among('new', 'done', 'armed', 'overdue'),
    active,
    out: active + among('committing'),
  };
}

/** Backoffs that double reach a long one before they add up to this. Others may stay short for ever. */
const BACKOFFS_MS_MAX = 3000;

export class PendingEvent implements DueItem {
  readonly partition: number;
  readonly kind: WorkKind;
  /** How many events it stands for. */
  count: number;
  /** Only `StatusCounts.move` changes these two. */
  row = ROWS.new;
  status: Status = 'new';
  /** The number of its current or next attempt, starting at 1. */
  attempt = 1;
  /** Its last failure. Null if it has not failed in this process. */
  failure: { readonly message: string; readonly outage: Outage | null } | null = null;
  /** The sum of its backoffs. Infinity after a long one, and if an earlier process has stored one. */
  backoffsMs = 0;
  /** Its last call has asked to wait without using an attempt. */
  isPostponed = false;
  /** Set from its last attempt until `onFailure` has returned: its next call goes there. */
  givenUp: GivenUp | null = null;
  /** It never starts again. */
  isCancelled = false;
  /** Set if the handler's result for this event has started an eager task, and that result was then not committed. */
  isUncertain = false;
  /** It shared a failure with others, so it runs by itself. */
  isAlone = false;
  /** Its record in the index of waiting events; null while it is in its topic. Only `StatusCounts.store` changes it. */
  stored: StoredEvent | null = null;
  /** Whether its offset is not committed yet. Only such events count towards `inFlightMax`. It changes with `stored`. */
  hasCredit: boolean;
  /** A transaction is moving it to the index. */
  isStoring = false;
  /** In wall time; null: never. Undefined until a stored event has been read. */
  expiresAtMs: number | null | undefined = undefined;
  /** When it joined its key's queue, in elapsed time. */
  joinedMs = 0;
  /** When its last attempt was handed to the runner. */
  started: Instant | null = null;
  /** When a call for it has returned events, by the system clock. */
  returnedMs: number | null = null;
  /** Increases along a queue. */
  sequence = 0;
  /** Null unless tenants or priorities decide the order. */
  rank: Rank | null = null;
  next: PendingEvent | null = null;
  /** Its `KeyQueue`, which imports this file. */
  queue: object | null = null;
  /** While it is in a due queue: when its wait ends, in wall time. */
  dueMs = 0;
  order = 0;
  heapPosition = -1;
  #delivery: Delivery | null;

  /** @param delivery  null for a stored event, or a timer that is not due */
  constructor(partition: number, delivery: Delivery | null, kind = WORK_KINDS.event) {
    this.partition = partition;
    this.kind = kind;
    this.hasCredit = kind.isPublished;
    this.#delivery = delivery;
    this.count = delivery instanceof EventRange ? delivery.count : 1;
  }

  get isRange(): boolean {
    return this.#delivery instanceof EventRange;
  }

  get delivery(): Delivery {
    if (this.#delivery !== null) return this.#delivery;
    const text = this.stored?.text ?? null;
    invariant(text !== null, 'E80: an event is in memory as a delivery or as its stored text');
    this.#delivery = deliveryIn(text);
    return this.#delivery;
  }

  set delivery(delivery: Delivery) {
    this.#delivery = delivery;
  }

  /** Whether it starts without the events behind it. */
  get isSolitary(): boolean {
    return this.isAlone || this.attempt > 1 || !this.kind.isPublished || this.givenUp !== null;
  }

  /** Whether the runner or the committer has it. */
  get isInProgress(): boolean {
    return this.status === 'running' || this.status === 'committing' || this.isDiscarded;
  }

  /** Whether it may hold up its key for ever. After a long backoff, that lasts through its next attempts, until it has a result. */
  get isStuck(): boolean {
    if (this.status === 'parked' || this.status === 'blocked') return true;
    return this.backoffsMs > BACKOFFS_MS_MAX && this.status !== 'committing';
  }

  /** Whether its result must not be committed. */
  get isDiscarded(): boolean {
    return this.status === 'stale' || this.status === 'revoked';
  }

  /** While a stored event waits, only its text stays in memory, which is a third of the size. */
  shrink(): void {
    if (this.stored !== null && this.stored.text !== null && !this.isInProgress && !this.kind.followsRecord)
      this.#delivery = null;
  }
}

/** How many events these stand for. */
export function eventCount(all: readonly PendingEvent[]): number {
  let sum = 0;
  for (const { count } of all) sum += count;
  return sum;
}

/** A number for each status, which you read by its name. */
class Tally {
  readonly byRow = new Float64Array(STATUSES.length);
}
for (const { status, number } of Object.values(ROWS)) {
  Object.defineProperty(Tally.prototype, status, {
    get(this: Tally) {
      return this.byRow[number];
    },
  });
}
type ByStatus = Tally & Readonly<Record<Status, number>>;

/** The sums that other parts of a pipeline may read. */
export type Totals = Readonly<Omit<StatusCounts, 'events' | 'withCredit' | 'onViolation' | 'move' | 'store'>>;

/** Changes statuses, and counts the events in each. `new` is the negative of all that have ever arrived. */
export class StatusCounts {
  readonly events = new Tally() as ByStatus;
  /** Counts only the events that hold a credit. */
  readonly withCredit = new Tally() as ByStatus;
  /** Counts the events whose offsets are not committed. */
  credits = 0;
  /** Counts the credits of parked, blocked and delayed events. */
  creditsAside = 0;
  /** Counts the events, and the timers in the queues of their keys, that are not finished. */
  unfinished = 0;
  /** Counts the events that keep their keys busy: those that run, and those whose results will be discarded. */
  active = 0;
  /** Counts the events that the runner or the committer has. */
  out = 0;
  /** Counts the events that are in the index. */
  stored = 0;
  storedBytes = 0;
  /** Called before `move` throws. Some callers take any error for the end of the pipeline, and would hide this one. */
  onViolation: (violation: InvariantViolation) => void = () => {};

  /** @throws InvariantViolation if the table has no such transition */
  move(event: PendingEvent, input: Input): void {
    const from = event.row;
    const to = from.next.get(input);
    if (to === undefined) throw this.#violation({ from: from.status, input });
    event.row = to;
    event.status = to.status;
    const { count } = event;
    (this.events.byRow[from.number] as number) -= count;
    (this.events.byRow[to.number] as number) += count;
    this.unfinished += count * (to.sums.unfinished - from.sums.unfinished);
    this.active += count * (to.sums.active - from.sums.active);
    this.out += count * (to.sums.out - from.sums.out);
    if (event.hasCredit) this.#moveCredits(from, to, count);
    else if (to === ROWS.done) this.#countStored(event, -1);
  }

  store(event: PendingEvent, stored: StoredEvent): void {
    if (event.hasCredit) this.#moveCredits(event.row, ROWS.new, 1);
    this.#countStored(event, -1);
    event.stored = stored;
    event.hasCredit = false;
    this.#countStored(event, 1);
  }

  #moveCredits(from: Row, to: Row, count: number): void {
    (this.withCredit.byRow[from.number] as number) -= count;
    (this.withCredit.byRow[to.number] as number) += count;
    this.credits += count * (to.sums.credits - from.sums.credits);
    this.creditsAside += count * (to.sums.creditsAside - from.sums.creditsAside);
  }

  /** Counts the events that have left, in any way. */
  get finished(): number {
    return this.events.done;
  }

  /** Counts the stored events that are due. Their offsets are committed, but they are still part of the backlog. */
  get storedDue(): number {
    return this.stored - (this.events.delayed - this.withCredit.delayed);
  }

  #violation(seen: { readonly from: Status; readonly input: Input }): InvariantViolation {
    const violation = new InvariantViolation('E1: an event follows the table of statuses', seen);
    this.onViolation(violation);
    return violation;
  }

  #countStored({ stored }: PendingEvent, sign: 1 | -1): void {
    if (stored === null) return;
    this.stored += sign;
    this.storedBytes += sign * stored.bytes;
  }
}
