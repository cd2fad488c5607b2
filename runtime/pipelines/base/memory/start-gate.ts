/**
 * Starts no more of a pipeline's events and tasks than fit into memory (E371).
 *
 * A large call reserves its estimated size in the thread's budget until it is committed. What a handler allocates by itself shows only in
 * the measured use. One event and one task may always run, so the gate never stops a pipeline.
 */

import { estimateBytes, type StateView } from '../../../../core/events/entries/state-view.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { SlowStart } from '../../../../core/events/scheduling/slow-start.ts';
import { parseState } from '../../../../core/events/state/key-record.ts';
import type { EndedTask, StoredTask } from '../../../../core/events/tasks/task-record.ts';
import type { WorkAccount } from '../../../../core/kit/memory-budget.ts';
import { TransientMap } from '../../../../core/kit/transient-map.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { type MemoryWatch, mebibytes } from './memory-watch.ts';

/** The limits on the number of calls bound the smaller ones. */
const COUNTED_BYTES_MIN = 128 << 10;
/** A value is there as text, parsed, and as text again. */
const COPIES = 3;
/** Of a handler's threads. Their caches and the handler itself need the rest. */
const POOL_SHARE = 0.4;
const RECHECK_MS = 250;
/** An estimate may be wrong, so after this time one more call starts, if the measured use is low. */
const STAGGER = { afterMs: 1000, use: 0.5 } as const;
const ESTIMATES_MAX = 4096;
const SHOWN_MS = 2000;
const LOG_AGAIN_MS = 600_000;

type Cause = 'budget' | 'full' | 'slow start';

/** What a call gets besides its event. */
interface KeyInput {
  readonly record: string | null;
  readonly ended: EndedTask | null;
}

export interface StartGateOptions {
  readonly memory: Pick<MemoryWatch, 'budget' | 'use' | 'isFull' | 'hasCrashed'>;
  /** The limits of the handler's threads together. Infinity on the main thread. */
  readonly poolBytes: number;
  readonly view: StateView | undefined;
  readonly seams: Seams;
}

export class StartGate {
  /** The elapsed time at which to ask again for a call that it has held. */
  nextMs = Infinity;
  readonly #options: StartGateOptions;
  readonly #slowStarts: Readonly<Record<'event' | 'task', SlowStart>> | null;
  readonly #events: Reservations<PendingEvent>;
  /** The event that has reserved its key's size. The key's next events start before it is committed, and share that. */
  readonly #eventKeys = new Map<string | null, PendingEvent>();
  /** A key's tasks share its state. */
  readonly #keys: Reservations<string>;
  /** By ref. */
  readonly #results: Reservations<string>;
  readonly #tasksByKey = new TransientMap<string, number>();
  /** By key: what the view has said of its latest record, and that record's length. */
  readonly #estimates = new TransientMap<string | null, { readonly chars: number; readonly bytes: number }>();
  /** Of the call that was admitted last. */
  #bytes = 0;
  #keyBytes = 0;
  /** Follows large results at once, and forgets them slowly. */
  #resultBytes = 0;
  readonly #startedMs = { event: 0, task: 0 };
  /** Then more large results would only pile up, and push the waiting keys out of their cache. */
  #holdsEvent = false;
  #held: { readonly cause: Cause; readonly atMs: number } | null = null;
  readonly #loggedMs = new Map<Cause, number>();

  constructor(options: StartGateOptions & { readonly signal: AbortSignal }) {
    const { memory, poolBytes, signal } = options;
    const account = (): WorkAccount => memory.budget.workAccount(POOL_SHARE * poolBytes, signal);
    const nowMs = options.seams.clock.elapsedMs();
    this.#options = options;
    this.#slowStarts = memory.hasCrashed ? { event: new SlowStart(nowMs), task: new SlowStart(nowMs) } : null;
    this.#events = new Reservations(account());
    this.#keys = new Reservations(account());
    this.#results = new Reservations(account());
  }

  /** Why it has just held up a call; null if it has not. */
  get problem(): string | null {
    const { memory, poolBytes, seams } = this.#options;
    if (this.#held === null || seams.clock.elapsedMs() - this.#held.atMs > SHOWN_MS) return null;
    const { of, limitBytes } = memory.use;
    const { workBytesMax, limitBytes: threadBytes } = memory.budget;
    const why = {
      'slow start':
        'the last process may have run out of memory, or was killed. Their number grows while there is room',
      full: `${of === 'memoryLimitMiB' ? of : `the ${of}`} (${mebibytes(limitBytes)}) is nearly full. Give the process more memory, or lower handler.concurrency`,
      budget:
        POOL_SHARE * poolBytes < workBytesMax
          ? 'large states and results fill the memory budget of its threads. To run more, raise handler.memoryMiB'
          : `large states and results fill the memory budget, a part of ${mebibytes(threadBytes)}. To run more, give the process more memory`,
    };
    return `it starts fewer calls at once, because ${why[this.#held.cause]}`;
  }

  /** Whether the next event has to wait until others are committed. */
  get holdsEvent(): boolean {
    return this.#holdsEvent;
  }

  /** Call it before anything starts. */
  step(): void {
    this.nextMs = Infinity;
    this.#holdsEvent = false;
    this.#events.releaseWhere((event) => !event.isInProgress);
    for (const [key, event] of this.#eventKeys) if (!event.isInProgress) this.#eventKeys.delete(key);
  }

  /** @param running  events that are running or being committed */
  admitsEvent(event: PendingEvent, { record, ended }: KeyInput, running: number, elapsedMs: number): boolean {
    this.#keyBytes = this.#eventKeys.has(event.delivery.key) ? 0 : this.#bytesOf(event.delivery.key, record);
    this.#bytes = this.#keyBytes + (ended?.end.type === 'done' ? COPIES * ended.end.result.length : 0);
    const isAdmitted =
      this.#hasRoom('event', running, elapsedMs) &&
      (this.#events.fits(this.#bytes) || this.#mayExceed('event', elapsedMs) || this.#hold('budget', elapsedMs));
    this.#holdsEvent = !isAdmitted;
    return isAdmitted;
  }

  /** For the event that was admitted last. */
  onEventStarted(event: PendingEvent, elapsedMs: number): void {
    this.#startedMs.event = elapsedMs;
    this.#slowStarts?.event.onStarted();
    this.#events.add(event, this.#bytes);
    if (this.#keyBytes >= COUNTED_BYTES_MIN) this.#eventKeys.set(event.delivery.key, event);
  }

  admitsTask({ key, data }: StoredTask, record: string | null, running: number, elapsedMs: number): boolean {
    this.#bytes = this.#tasksByKey.has(key) ? 0 : this.#bytesOf(key, record);
    if (!this.#hasRoom('task', running, elapsedMs)) return false;
    // Results that come a second apart do not add up.
    const isApart = elapsedMs - this.#startedMs.task >= STAGGER.afterMs;
    const bytes = this.#callBytes(data);
    const fits =
      this.#keys.fits(this.#bytes) &&
      (isApart || (this.#holdsEvent ? bytes < COUNTED_BYTES_MIN : this.#results.fits(bytes)));
    return fits || this.#mayExceed('task', elapsedMs) || this.#hold('budget', elapsedMs);
  }

  /** For the task that was admitted last. */
  onTaskStarted({ key, ref, data }: StoredTask, elapsedMs: number): void {
    this.#startedMs.task = elapsedMs;
    this.#slowStarts?.task.onStarted();
    this.#tasksByKey.set(key, (this.#tasksByKey.get(key) ?? 0) + 1);
    this.#keys.add(key, this.#bytes);
    this.#results.add(ref, this.#callBytes(data));
  }

  /** @param resultChars  null unless it has returned */
  onTaskEnded({ key, ref }: StoredTask, resultChars: number | null): void {
    const others = (this.#tasksByKey.get(key) ?? 1) - 1;
    if (others > 0) this.#tasksByKey.set(key, others);
    else {
      this.#tasksByKey.delete(key);
      this.#keys.release(key);
    }
    this.#results.release(ref);
    if (resultChars !== null) this.#resultBytes = Math.max(resultChars, Math.floor(0.9 * this.#resultBytes));
  }

  #callBytes(data: string): number {
    return COPIES * (data.length + this.#resultBytes);
  }

  /** A result has changed the key's record. @param bytes  the view's estimate, if the handler's thread has made it */
  onRecord(key: string | null, record: string | null, bytes: number | undefined): void {
    if (this.#estimates.size >= ESTIMATES_MAX) this.#estimates.clear();
    if (record === null || bytes === undefined) this.#estimates.delete(key);
    else this.#estimates.set(key, { chars: record.length, bytes });
  }

  #bytesOf(key: string | null, record: string | null): number {
    if (record === null) return 0;
    return Math.max(COPIES * record.length, this.#estimateOf(key, record));
  }

  #estimateOf(key: string | null, record: string): number {
    const { view } = this.#options;
    if (view?.bytesOf === undefined) return 0;
    const known = this.#estimates.get(key);
    // The length tells if another process has changed the record.
    if (known?.chars === record.length) return known.bytes;
    try {
      const bytes = estimateBytes(view, parseState(record));
      this.onRecord(key, record, bytes);
      return bytes;
    } catch {
      return 0; // the call itself reports a record that it cannot read
    }
  }

  #hasRoom(kind: 'event' | 'task', running: number, elapsedMs: number): boolean {
    if (running === 0) return true;
    const { memory } = this.#options;
    const slowStart = this.#slowStarts?.[kind];
    if (memory.isFull(elapsedMs)) {
      slowStart?.onFull(running, elapsedMs);
      return this.#hold('full', elapsedMs);
    }
    return slowStart?.admits(running, memory.use.share, elapsedMs) !== false || this.#hold('slow start', elapsedMs);
  }

  /** The heap of another thread cannot be measured from here. */
  #mayExceed(kind: 'event' | 'task', elapsedMs: number): boolean {
    const { memory, poolBytes } = this.#options;
    return (
      elapsedMs - this.#startedMs[kind] >= STAGGER.afterMs && poolBytes === Infinity && memory.use.share < STAGGER.use
    );
  }

  #hold(cause: Cause, atMs: number): false {
    this.#held = { cause, atMs };
    this.nextMs = atMs + RECHECK_MS;
    if (atMs - (this.#loggedMs.get(cause) ?? -Infinity) < LOG_AGAIN_MS) return false;
    const { problem } = this;
    if (problem === null) return false;
    this.#loggedMs.set(cause, atMs);
    this.#options.seams.log.warn(problem);
    return false;
  }
}

class Reservations<Holder> {
  readonly #account: WorkAccount;
  readonly #bytes = new Map<Holder, number>();

  constructor(account: WorkAccount) {
    this.#account = account;
  }

  fits(bytes: number): boolean {
    return bytes < COUNTED_BYTES_MIN || this.#bytes.size === 0 || bytes <= this.#account.room;
  }

  add(holder: Holder, bytes: number): void {
    if (bytes < COUNTED_BYTES_MIN) return;
    this.#account.bytes += bytes - (this.#bytes.get(holder) ?? 0);
    this.#bytes.set(holder, bytes);
  }

  release(holder: Holder): void {
    const bytes = this.#bytes.get(holder);
    if (bytes === undefined) return;
    this.#account.bytes -= bytes;
    this.#bytes.delete(holder);
  }

  releaseWhere(isOver: (holder: Holder) => boolean): void {
    if (this.#bytes.size === 0) return;
    for (const holder of this.#bytes.keys()) if (isOver(holder)) this.release(holder);
  }
}
