/**
 * Handlers' transactions on the event log: their events are written first, one ZooKeeper transaction decides, and markers in the
 * partitions follow. Markers that are missing after a crash or the loss of an owner are written when the partitions are opened.
 */

import type { ProducerStamp } from '../../../../core/events/batch-bytes/batch-buffer.ts';
import type { TopicPartition } from '../../../../core/events/topics/outcome.ts';
import { asError } from '../../../../core/kit/errors.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import type { OpenTransaction } from '../../broker/link-frames.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { Seams } from '../../shared/seams.ts';
import type { Marker } from '../owners/owner-link.ts';
import type { LogRange, Partition, ProduceItem } from '../partition.ts';
import { LeftOutcomes } from './left-outcomes.ts';
import { PreparedPart } from './prepared-part.ts';
import type { ProducerIds } from './producer-ids.ts';
import { type Slot, Slots } from './slots.ts';

export interface TransactionsOptions {
  readonly znodes: EventZnodes;
  readonly ids: ProducerIds;
  /** The outcome of a Kafka client's transaction. `ongoing` means that its marker is still to come. */
  readonly outcomeOfClients: (open: OpenTransaction & TopicPartition) => Promise<'committed' | 'aborted' | 'ongoing'>;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

/** Events for one partition, small enough for one batch. */
export type PartPiece = Pick<ProduceItem, 'events' | 'encoded' | 'bytes' | 'timesMs'> & {
  readonly partition: Partition;
};

export class Transactions {
  readonly #options: TransactionsOptions;
  readonly #slots: Slots;
  readonly #left: LeftOutcomes;
  #ready: Promise<void> | null = null;
  #committed = 0;
  #markers = 0;

  constructor(options: TransactionsOptions) {
    this.#options = options;
    this.#slots = new Slots(options.znodes, options.ids);
    this.#left = new LeftOutcomes(options.znodes);
  }

  /** Numbers of committed transactions, and of written markers. */
  get counts(): { readonly transactions: number; readonly marks: number } {
    return { transactions: this.#committed, marks: this.#markers };
  }

  /** Resolves once partitions may be opened. */
  ready(): Promise<void> {
    this.#ready ??= this.#left.read();
    return this.#ready;
  }

  /**
   * Writes the events to all their partitions. Resolves once they are durable there. They are invisible until they are committed.
   * If the signal is aborted later, the part finds out its outcome by itself.
   * @param onOver  called once; with null if it was committed
   */
  async prepare(
    pieces: readonly PartPiece[],
    signal: AbortSignal,
    onOver: (failure: Error | null) => void,
  ): Promise<PreparedPart> {
    const writing = this.#write(pieces, signal, onOver);
    // An aborted call does not wait for an owner. Written events are aborted as soon as possible.
    return await raceAbort(writing, signal);
  }

  /** A partition was opened: writes the missing markers of decided transactions. Rejects when the event log closes. */
  async onOpened(partition: Partition, open: readonly OpenTransaction[]): Promise<void> {
    await Promise.all(
      open.map(async (transaction) => {
        const isCommitted = await this.#outcomeOf(partition, transaction);
        if (isCommitted !== null) await this.writeMarker(partition, { isCommit: isCommitted, ...transaction });
      }),
    );
    await this.#left.completed({ topic: partition.topic, partition: partition.index });
  }

  async #write(
    pieces: readonly PartPiece[],
    signal: AbortSignal,
    onOver: (failure: Error | null) => void,
  ): Promise<PreparedPart> {
    const slot = await this.#slots.take().catch((error: unknown) => {
      onOver(asError(error));
      throw error;
    });
    const written = await writePieces(slot, pieces);
    const places = new Map<Partition, number>();
    for (const { partition, place } of written) if (place !== null) places.set(partition, place.next);
    const onAbort = (): void => void part.decide(this.#options.znodes).catch(() => undefined);
    const part: PreparedPart = new PreparedPart({
      slot,
      places,
      onOver: (isCommitted) => {
        signal.removeEventListener('abort', onAbort);
        onOver(isCommitted ? null : new Error('the transaction that these events belong to was aborted'));
        void this.#conclude(slot, places, isCommitted);
      },
    });
    const failure = written.find(({ error }) => error !== null)?.error ?? null;
    if (failure !== null || signal.aborted) {
      part.aborted();
      throw failure ?? signal.reason;
    }
    signal.addEventListener('abort', onAbort, { once: true });
    return part;
  }

  /** Null: it is still open, and its end will write the marker. */
  async #outcomeOf({ topic, index }: Partition, open: OpenTransaction): Promise<boolean | null> {
    const slot = this.#slots.find(open.producerId);
    if (slot !== null) return slot.epoch === open.producerEpoch ? null : false;
    if (this.#left.isCommitted(open)) return true;
    const outcome = await this.#options.outcomeOfClients({ ...open, topic, partition: index });
    return outcome === 'ongoing' ? null : outcome === 'committed';
  }

  async #conclude(slot: Slot, places: ReadonlyMap<Partition, number>, isCommit: boolean): Promise<void> {
    slot.isCommitted = isCommit;
    if (isCommit) {
      this.#committed += 1;
      for (const [partition, next] of places) partition.committedTo(next);
    }
    const { producerId, epoch: producerEpoch } = slot;
    try {
      await Promise.all(
        [...places.keys()].map((one) => this.writeMarker(one, { producerId, producerEpoch, isCommit })),
      );
      this.#slots.release(slot);
    } catch {
      // The event log closes. The next start writes the markers that the znode demands.
    }
  }

  /** Tries again until it is written, for example while the disk is full. Rejects when the event log closes. */
  async writeMarker(partition: Partition, marker: Marker): Promise<void> {
    const { seams, signal } = this.#options;
    for (let attempt = 1; !partition.isClosed; attempt += 1) {
      try {
        await partition.writeMarker(marker);
        this.#markers += 1;
        return;
      } catch (error) {
        if (attempt === 5)
          seams.log.warn(`${partition.topic}/${partition.index}: a transaction waits for its end: ${String(error)}`);
        await pauseAfter(attempt, seams, signal);
      }
    }
  }
}

interface WrittenPiece {
  readonly partition: Partition;
  /** Null: it is not in the log. */
  readonly place: LogRange | null;
  readonly error: Error | null;
}

/** Never rejects. */
async function writePieces(slot: Slot, pieces: readonly PartPiece[]): Promise<readonly WrittenPiece[]> {
  const { producerId, epoch: producerEpoch } = slot;
  const sequences = new Map<Partition, number>();
  return await Promise.all(
    pieces.map(({ partition, events, encoded, bytes, timesMs }) => {
      const count = encoded?.recordCount ?? events.length;
      const baseSequence = sequences.get(partition) ?? 0;
      sequences.set(partition, baseSequence + count);
      const stamp: ProducerStamp = { producerId, producerEpoch, baseSequence, isTransactional: true };
      return new Promise<WrittenPiece>((resolve) => {
        partition.enqueue({
          events,
          bytes,
          timesMs,
          encoded,
          count,
          stamp,
          resolve: (place) => resolve({ partition, place, error: null }),
          reject: (error) => resolve({ partition, place: null, error }),
        });
      });
    }),
  );
}
