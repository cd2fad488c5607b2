/**
 * A stream's inputs as one partition. Its merge puts their events in order, and hands them over here. Its steps pull them, and commit
 * the position in the inputs with their own changes. So nothing is stored in between.
 *
 *     inputs ─▶ merge ─ add ─▶ reading ─ pull ─▶ steps ─ progress ─▶ one commit
 *
 * A *reading* is one assignment of that partition. It begins at the stored position with each run of the merge, and outlasts that run, so
 * that a stop can finish what it has. When it ends, whatever it has not settled is read again (E612).
 * Bound: `WAITING_MAX` events that are not pulled, and `BYTES_MAX` that are not settled, each plus one batch of the merge.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import { InputLedger, type NumberSpan } from '../../../core/events/groups/input-ledger.ts';
import { type MergePosition, mergedOffsets } from '../../../core/events/groups/merge-position.ts';
import { EventRange, nextOf, withoutRanges } from '../../../core/events/records/event-range.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import type { InputColumns } from '../../../core/events/time/input-columns.ts';
import type { PartitionOffsets } from '../../../core/hooks/steps.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { Fifo } from '../../../core/kit/fifo.ts';
import type { HeldOffsets, NotingSubscription, OrderedInputs, Positions } from '../../events/shared/batch-commits.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { pauseAfter } from '../../kit/retry.ts';
import { sharedAbort, sharedSignal } from '../../kit/shared-abort.ts';
import { fenceOf, type GeneratorLease } from '../../pipelines/base/config/sharing.ts';
import { deliveriesOf } from './ordered-range.ts';
import { claimPosition, type FoundPosition, type PositionPlace, StoredPosition } from './stored-position.ts';

/** Its offsets count on through restarts and moves, so they never need another id. */
export const INPUTS_ID = 'inputs';
const WAITING_MAX = 4096;
const BYTES_MAX = 32 << 20;
const NO_ASSIGNMENTS: ReadonlyMap<number, number> = new Map();

type Claim = ConstructorParameters<typeof StoredPosition>[1];

interface ReadingListener {
  readonly onEvents: () => void;
  /** The stored position has changed. */
  readonly onMoved: () => void;
}

export class Reading {
  readonly ledger: InputLedger;
  readonly stored: StoredPosition;
  readonly assignments: ReadonlyMap<number, number>;
  /** Called when events are pulled or settled, and there is room. */
  onRoom = (): void => {};
  /** Called when all its events are settled. */
  onDrained = (): void => {};
  /** A seek has ended it, so the next one begins at once. */
  isReplaced = false;
  readonly #assignment: number;
  readonly #onEvents: () => void;
  readonly #ending = sharedAbort();
  readonly #waiting = new Fifo<Delivery>();
  /** The number of the next event to pull. The first range that waits may begin before it. */
  #pulled: number;
  /** Those of the merge that are not settled, each with the number that follows it. */
  readonly #batches = new Fifo<{ readonly next: number; readonly bytes: number }>();
  #bytes = 0;

  constructor(place: PositionPlace, claim: Claim, assignment: number, { onEvents, onMoved }: ReadingListener) {
    this.ledger = new InputLedger(claim.position);
    this.#pulled = this.ledger.next;
    this.assignments = new Map([[0, assignment]]);
    this.#assignment = assignment;
    this.#onEvents = onEvents;
    const position = () => this.ledger.positionWith([]);
    this.stored = new StoredPosition(place, claim, {
      position,
      onTaken: () => this.end(),
      onMoved,
      signal: this.signal,
    });
  }

  /** Aborted when it ends. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  get isFull(): boolean {
    return this.ledger.next - this.#pulled >= WAITING_MAX || this.#bytes >= BYTES_MAX;
  }

  get offsets(): PartitionOffsets {
    const { unsettled, next: end } = this.ledger;
    return { unsettled, next: this.#pulled, end, topicId: INPUTS_ID };
  }

  /** @param read  the position after these events */
  add(events: InputColumns, read: MergePosition): void {
    const place = { partition: 0, assignment: this.#assignment, topicId: INPUTS_ID };
    for (const delivery of deliveriesOf(events, this.ledger.next, place)) this.#waiting.push(delivery);
    this.ledger.add(events, read);
    const bytes = events.bytesOf(0, events.length);
    this.#bytes += bytes;
    const last = events.items[events.length - 1];
    if (last === undefined) return this.stored.saveSoon();
    // Otherwise the next reading would bring it again.
    const next = mergedOffsets(read, last.topic, last.topicId)[last.partition] ?? 0;
    const offset = events.offsets[events.length - 1] as number;
    invariant(offset < next, 'E610: the position after a batch is past its events', { next });
    this.#batches.push({ next: this.ledger.next, bytes });
    this.#onEvents();
  }

  /** @param max  counts each event of a range */
  take(max: number): readonly Delivery[] {
    const wasFull = this.isFull;
    const taken: Delivery[] = [];
    const end = Math.min(this.#pulled + max, this.ledger.next);
    while (this.#pulled < end) {
      const first = this.#waiting.peek() as Delivery;
      const { offset } = first;
      const next = Math.min(end, nextOf(first));
      taken.push(first instanceof EventRange ? first.slice(this.#pulled - offset, next - offset) : first);
      this.#pulled = next;
      if (next === nextOf(first)) this.#waiting.shift();
    }
    if (wasFull && !this.isFull) this.onRoom();
    return taken;
  }

  /** Whether this reading has delivered it, and it is not settled. */
  isOut({ assignment, offset }: Delivery): boolean {
    return assignment === this.#assignment && this.ledger.isOpen([offset, offset + 1]);
  }

  settle(deliveries: readonly Delivery[]): void {
    const wasFull = this.isFull;
    this.ledger.settle(spansOf(deliveries.filter((one) => this.isOut(one))));
    while ((this.#batches.peek()?.next ?? Infinity) <= this.ledger.unsettled)
      this.#bytes -= this.#batches.shift()?.bytes ?? 0;
    if (wasFull && !this.isFull) this.onRoom();
    if (this.ledger.open === 0) this.onDrained();
  }

  /** @throws FencedError */
  hold(deliveries: readonly Delivery[]): Promise<HeldOffsets> {
    const next = () => {
      if (!deliveries.every((one) => this.isOut(one))) throw new FencedError('its inputs are read again');
      return this.ledger.positionWith(spansOf(deliveries));
    };
    return this.stored.hold(next, () => this.settle(deliveries));
  }

  endForSeek(): void {
    this.isReplaced = true;
    this.end();
  }

  end(): void {
    this.#ending.abort(new FencedError('it no longer reads its inputs'));
  }
}

function spansOf(deliveries: readonly Delivery[]): readonly NumberSpan[] {
  const spans: [number, number][] = [];
  for (const one of deliveries) {
    const last = spans.at(-1);
    if (last?.[1] === one.offset) last[1] = nextOf(one);
    else spans.push([one.offset, nextOf(one)]);
  }
  return spans;
}

export interface ReaderOptions {
  readonly place: PositionPlace;
  /** Whether another process may run the stream instead. */
  readonly isShared: boolean;
  readonly ends: OrderedInputs['ends'];
  readonly onMoved: () => void;
  readonly onClosed: () => Promise<void>;
}

export interface ReadingRequest {
  readonly lease: GeneratorLease | null;
  /** Where to begin, for the stored position. */
  readonly begin: (found: FoundPosition) => FoundPosition;
  /** How many offsets of the inputs have no number yet. */
  readonly unread: () => Promise<number>;
  readonly signal: AbortSignal;
}

export class InputReader implements NotingSubscription {
  readonly positions: Positions;
  readonly inputs: OrderedInputs & { heldBecause: string | null };
  reading: Reading | null = null;
  readonly #options: ReaderOptions;
  readonly #closing = sharedAbort();
  readonly #listeners = new Set<() => void>();
  readonly #begun: Promise<void>;
  #onBegun = (): void => {};
  #unread = async (): Promise<number> => 0;
  #assignment = 0;
  #isPaused = false;
  /** Null unless another app may be using the same state. */
  #otherApp: Promise<void> | null = null;
  #wake = (): void => {};

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#begun = new Promise((resolve) => (this.#onBegun = resolve));
    const settled = () => this.reading?.ledger.positionWith([]).merged ?? null;
    this.inputs = { ends: options.ends, settled, heldBecause: null };
    this.positions = {
      stateTopic: options.place.state.name,
      hold: (deliveries) => this.progress(deliveries),
      save: () => this.settle([]),
    };
  }

  /** Ends the present reading, and begins one at the stored position. @throws FencedError once the lease is lost */
  async begin({ lease, begin, unread, signal: stopping }: ReadingRequest): Promise<Reading> {
    const { place, onMoved } = this.#options;
    const signal = sharedSignal(stopping, this.#closing.signal);
    this.reading?.end();
    const tryToClaim = () => claimPosition(place, { change: begin, fences: lease ? [fenceOf(lease)] : [], signal });
    let claim = await tryToClaim();
    for (let conflicts = 1; claim === null; conflicts += 1) {
      await pauseAfter(conflicts, place.seams, signal);
      claim = await tryToClaim();
    }
    signal.throwIfAborted();
    this.#assignment += 1;
    const reading = new Reading(place, claim, this.#assignment, { onEvents: () => this.#wake(), onMoved });
    lease?.signal.addEventListener('abort', () => reading.end(), { once: true, signal: reading.signal });
    reading.signal.addEventListener('abort', () => this.#assign(null), { once: true });
    this.#unread = unread;
    this.#assign(reading);
    this.#onBegun();
    onMoved();
    return reading;
  }

  /** Lets a start of the app continue, although no reading has begun. */
  beginLater(): void {
    this.#onBegun();
  }

  /** No event is pulled until that resolves. If it rejects, so do all pulls. */
  waitForOtherApp(gone: Promise<void>): void {
    this.#otherApp = gone;
    this.#wake();
  }

  #assign(reading: Reading | null): void {
    this.reading = reading;
    for (const listener of this.#listeners) listener();
  }

  pull(max: number): Promise<readonly Delivery[] | null> {
    return this.#pull(max, withoutRanges);
  }

  pullRangesFor(): InputReader['pull'] {
    return (max) => this.#pull(max, (taken) => taken);
  }

  async #pull(max: number, formOf: typeof withoutRanges): Promise<readonly Delivery[] | null> {
    while (!this.#closing.signal.aborted) {
      if (this.#otherApp !== null) await this.#untilAlone(this.#otherApp);
      if (this.#closing.signal.aborted) break;
      const deliveries = this.#isPaused ? [] : (this.reading?.take(max) ?? []);
      if (deliveries.length > 0) return formOf(deliveries);
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    return null;
  }

  async #untilAlone(gone: Promise<void>): Promise<void> {
    const { signal } = this.#closing;
    await raceAbort(gone, signal).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
    if (this.#otherApp === gone) this.#otherApp = null;
  }

  /** A reading that has ended settles nothing, as its events come again. */
  async settle(deliveries: readonly Delivery[]): Promise<void> {
    const { reading } = this;
    reading?.settle(deliveries);
    await reading?.stored.save().catch((error: unknown) => {
      if (!reading.signal.aborted) throw error;
    });
  }

  progress(deliveries: readonly Delivery[]): Promise<HeldOffsets> {
    return this.reading?.hold(deliveries) ?? Promise.reject(new FencedError('it no longer reads its inputs'));
  }

  assignments(): ReadonlyMap<number, number> {
    return this.reading?.assignments ?? NO_ASSIGNMENTS;
  }

  onAssigned(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  pausePartitions(partitions: ReadonlySet<number>): void {
    this.#isPaused = partitions.has(0);
    this.#wake();
  }

  async joined(): Promise<void> {
    if (!this.#options.isShared) await raceAbort(this.#begun, this.#closing.signal).catch(() => {}); // closed
  }

  lag(): number {
    return this.reading?.ledger.open ?? 0;
  }

  lags() {
    return this.reading === null ? [] : [{ partition: 0, lag: this.lag() }];
  }

  offsetsOf(): PartitionOffsets {
    if (this.reading === null) throw new Error('it does not read its inputs');
    return this.reading.offsets;
  }

  async leftoversOf(): Promise<PartitionOffsets> {
    const unread = await this.#unread();
    const offsets = this.offsetsOf();
    return { ...offsets, end: offsets.end + unread };
  }

  async close(): Promise<void> {
    this.#closing.abort(new Error('the pipeline was closed'));
    this.reading?.end();
    this.#wake();
    await this.#options.onClosed();
  }
}
