/**
 * A generator's checkpoint, in a znode: read once before the generator starts, and updated as it proceeds.
 *
 * If the topic supports transactions, one transaction holds the events and the checkpoint (`publish`): after a crash the
 * generator continues exactly after the visible events. Otherwise the checkpoint is written after the events: a crash in
 * between repeats events, but never skips any. If checkpoints arrive faster than they can be written, only the last one is.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { GeneratedBatch } from '../../../../core/events/scheduling/overflow.ts';
import { losslessJson } from '../../../../core/kit/lossless-json.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';
import { retry } from '../../../kit/retry.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { fenceOf, type GeneratorLease } from '../../base/config/sharing.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import { publishWithRetries, type RemoveUnacceptable, type Topic } from '../../base/topics/topic.ts';

const DISK_WAIT_MS = 500;
/** More events are not checked and encoded in the same turn of the event loop. */
const TURN_EVENTS = 1024;
const CHECKPOINT_BYTES_MAX = 64 * 1024;

/** @param place  distinguishes the instances of a per-machine or per-process generator: see `sharing.ts` */
export function checkpointPath(pipeline: string, place = ''): string {
  return `/threadkeeper/pipelines/${pipeline}/checkpoint${place}`;
}

interface CheckpointLocation {
  readonly znodes: Znodes;
  /** The path of the checkpoint's znode. */
  readonly path: string;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

/** The last committed checkpoint; null before the first one. Waits for the ensemble. @throws Error if the znode does not hold JSON */
export async function readCheckpoint({ znodes, path, seams, signal }: CheckpointLocation): Promise<unknown> {
  const found = await retry(() => znodes.read(path), { time: seams, signal });
  return found === null ? null : parseCheckpoint(found.data, path);
}

interface CheckpointOptions {
  readonly path: string;
  readonly topic: Topic;
  /** The most events of a transaction. Default: the topic's `batchMax`. */
  readonly commitMax?: number | undefined;
  readonly seams: Seams;
  /** A writer with its own marker znode. */
  readonly writer: TransactionWriter;
  /** Null: no other process can run the generator. */
  readonly lease: GeneratorLease | null;
  /** Called if a checkpoint cannot be written. The next one is tried all the same. */
  readonly report: (error: unknown) => void;
}

export class Checkpoint {
  readonly #options: CheckpointOptions;
  #next: { readonly text: string } | null = null;
  #writing: Promise<void> | null = null;

  constructor(options: CheckpointOptions) {
    this.#options = options;
  }

  /**
   * Publishes events and updates the checkpoint. If there are more than `commitMax` events, the last ones go with
   * the checkpoint. Retries while the topic refuses them temporarily.
   * @param removeUnacceptable  removes and handles events that the topic will never accept
   * @throws RangeError, TypeError for a checkpoint that is too large or not JSON, and FencedError where another process may run the
   *   generator by now, before anything is published
   */
  async publish(
    { events, checkpoint }: GeneratedBatch,
    { removeUnacceptable, signal }: { readonly removeUnacceptable: RemoveUnacceptable; readonly signal: AbortSignal },
  ): Promise<void> {
    const { topic, seams, lease, commitMax = topic.batchMax } = this.#options;
    if (lease !== null) fenceOf(lease);
    const place = { topic, seams, removeUnacceptable };
    if (checkpoint === undefined) return await publishWithRetries(events, place, signal);
    const text = textOf(checkpoint);
    if (!topic.canPrepare) {
      await publishWithRetries(events, place, signal);
      this.#follow(text);
      return;
    }
    // Waits for disk space here, because the topic cannot tell new events from a transaction that finishes work.
    while (events.length > 0 && topic.propagator.diskGate?.problemAt('full'))
      await seams.clock.wait(DISK_WAIT_MS, signal);
    if (events.length > TURN_EVENTS && isTurnOver(seams.clock)) await takeTurn(seams.clock);
    const last = Math.max(0, events.length - commitMax);
    await publishWithRetries(events.slice(0, last), place, signal);
    await this.#commitAcceptable(events.slice(last), text, removeUnacceptable);
  }

  /** Resolves once every checkpoint is written, or its error reported. */
  async flush(): Promise<void> {
    while (this.#writing !== null) await this.#writing;
  }

  async #commitAcceptable(
    events: readonly CloudEvent[],
    text: string,
    removeUnacceptable: RemoveUnacceptable,
  ): Promise<void> {
    try {
      await this.#commit(events, text);
    } catch (error) {
      const acceptable = await removeUnacceptable(events);
      if (acceptable.length === events.length) throw error;
      await this.#commit(acceptable, text);
    }
  }

  async #commit(events: readonly CloudEvent[], text: string): Promise<void> {
    const { path, topic, writer } = this.#options;
    const publishes = events.length === 0 ? [] : [{ topic, events }];
    await writer.apply([{ type: 'put', path, data: text }], { publishes, settles: [] });
  }

  #follow(text: string): void {
    this.#next = { text };
    this.#writing ??= this.#write();
  }

  async #write(): Promise<void> {
    for (let next = this.#next; next !== null; next = this.#next) {
      this.#next = null;
      try {
        await this.#commit([], next.text);
      } catch (error) {
        this.#options.report(error);
      }
    }
    this.#writing = null;
  }
}

function textOf(checkpoint: unknown): string {
  const text = losslessJson(checkpoint, 'checkpoints');
  const bytes = Buffer.byteLength(text);
  if (bytes > CHECKPOINT_BYTES_MAX) {
    throw new RangeError(`a checkpoint of ${bytes} bytes is larger than ${CHECKPOINT_BYTES_MAX}`);
  }
  return text;
}

export function parseCheckpoint(data: Uint8Array, path: string): unknown {
  try {
    return data.length === 0 ? null : JSON.parse(Buffer.from(data).toString('utf8'));
  } catch (cause) {
    throw new Error(`${path} does not hold JSON: delete the znode to start without a checkpoint`, { cause });
  }
}
