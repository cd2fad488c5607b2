/**
 * Sends the events of `setState` to a pipeline's index of waiting events, as a redrive does. Those that gather during one transaction
 * share the next, so an import needs few.
 *
 * This reuses the usual order, validation and commit, works across processes, and cannot be forged by a producer. It overtakes a
 * parked or retrying event of its key. Each batch costs two transactions, and a paused pipeline refuses it.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { takeRequest } from '../../../../core/events/results/reply.ts';
import { keyNoteRange, NEVER, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { TopicEvents } from '../../base/effects/transaction.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import { whyNoStore } from '../../base/plugins/propagator-features.ts';
import type { Encoded } from '../../base/state/pipeline-store.ts';
import { redrivesPath } from '../../event-path/dead-letters/resend.ts';
import type { Intake } from '../../event-path/intake/intake.ts';

const BATCH_CHARS_MAX = 1 << 20;
const EVENT_CHARS_MAX = 256 * 1024;
/** How long a change waits for its pipeline to read the events that were published before it. */
const READ_WAIT_MS = 2000;
const READ_LOOK_MS = 5;

interface StateSetterOptions {
  readonly storedName: string;
  readonly intake: Pick<
    Intake,
    'hasRoom' | 'loaded' | 'settings' | 'store' | 'subscription' | 'takeRedriven' | 'topic'
  >;
  readonly openWriter: () => TransactionWriter;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

interface Unsent {
  readonly encoded: Encoded;
  readonly chars: number;
  resolve(): void;
  reject(error: unknown): void;
}

export class StateSetter {
  readonly #options: StateSetterOptions;
  readonly #unsent: Unsent[] = [];
  #isSending = false;
  /** Calls keep their order, although the first may have to create the topic. */
  #opening: Promise<unknown> | null = null;

  constructor(options: StateSetterOptions) {
    this.#options = options;
  }

  /** Resolves once the event is in the index. */
  async send(event: CloudEvent): Promise<void> {
    const { store, topic, settings } = this.#options.intake;
    if (store.kind === 'none') throw new RangeError(`state cannot be stored: ${whyNoStore(this.#options.intake)}`);
    this.#opening ??= this.#open().finally(() => (this.#opening = null));
    await this.#opening;
    const key = keyOf(event) ?? '';
    const count = topic.propagator.partitionCount() ?? 1;
    // The key's producer may place it differently.
    const home = await store.query(() => store.mirror.read((records) => records.key(key)?.partition));
    const partition = home !== undefined && home < count ? home : partitionOfKey(key, count);
    const { sent, notes } = withNote(event, key, partition);
    const delivery: Delivery = { topic: topic.name, partition, offset: -1, key, event: sent };
    const encoded = store.encodeRedriven(takeRequest(delivery, settings.replyTopic));
    if (typeof encoded === 'string') throw new RangeError(`the change cannot be stored: ${encoded}`);
    await new Promise<void>((resolve, reject) => {
      this.#unsent.push({
        encoded: { ...encoded, records: [...notes, ...encoded.records] },
        chars: encoded.stored.bytes + (notes[0]?.text?.length ?? 0),
        resolve,
        reject,
      });
      if (!this.#isSending) void this.#sendAll();
    });
  }

  async #open(): Promise<void> {
    const { intake, seams, signal } = this.#options;
    if (intake.store.kind === 'durable') await intake.store.topic.own.create();
    const { propagator } = intake.topic;
    while (propagator.hasPartitionCount && propagator.partitionCount() === null)
      await seams.clock.wait(READ_LOOK_MS, signal);
    await intake.loaded();
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    await nextTurn();
    while (this.#unsent.length > 0) {
      const batch = this.#takeBatch();
      try {
        await this.#write(batch.map(({ encoded }) => encoded));
        for (const { resolve } of batch) resolve();
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    this.#isSending = false;
  }

  #takeBatch(): Unsent[] {
    const max = Math.min(this.#unsent.length, this.#options.intake.store.topic.own.current?.batchMax ?? Infinity);
    let count = 0;
    for (let chars = 0; count < max && chars < BATCH_CHARS_MAX; count += 1) chars += this.#unsent[count]?.chars ?? 0;
    return this.#unsent.splice(0, count);
  }

  async #write(waiting: readonly Encoded[]): Promise<void> {
    const { intake, storedName, openWriter } = this.#options;
    await Promise.all([...new Set(waiting.map(({ partition }) => partition))].map((one) => this.#untilRead(one)));
    const write = async (publishes: readonly TopicEvents[]): Promise<void> => {
      const notice = { type: 'put', path: redrivesPath(storedName), data: publishes[0]?.events[0]?.id ?? '' } as const;
      const writer = openWriter();
      await writer.apply([notice], { publishes, settles: [] }).finally(() => writer.close());
    };
    const records = waiting.flatMap((one) => one.records);
    if (records.length > 0) await intake.store.mirror.commit(records, write);
    await intake.takeRedriven(waiting);
  }

  /** An event that was just published goes first. A backlog that the pipeline has no room for does not hold up a repair. */
  async #untilRead(partition: number): Promise<void> {
    const { intake, seams, signal } = this.#options;
    const { subscription } = intake;
    if (!subscription.hasOffsets || (subscription.hasAssignments && !subscription.assignments().has(partition))) return;
    const deadlineMs = seams.clock.elapsedMs() + READ_WAIT_MS;
    let { next, end } = await subscription.offsetsOf(partition);
    while (next < end && intake.hasRoom && seams.clock.elapsedMs() < deadlineMs) {
      await seams.clock.wait(READ_LOOK_MS, signal);
      ({ next } = await subscription.offsetsOf(partition));
    }
    // After a turn, whatever a pull has taken has reached the intake.
    await nextTurn();
  }
}

/** An event is one record, so a large change travels in a note. The commit that ends the event removes it. */
function withNote(event: CloudEvent, key: string, partition: number): { sent: CloudEvent; notes: StoreRecord[] } {
  const text = JSON.stringify(event.data);
  if (text.length <= EVENT_CHARS_MAX) return { sent: event, notes: [] };
  const name = keyNoteRange('v', key).from + event.id;
  return {
    sent: { ...event, data: { note: name } },
    notes: [{ type: 'note', partition, name, text, expiresMs: NEVER }],
  };
}
