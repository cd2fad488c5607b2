/**
 * What one attempt of a task stores, on the handler's own thread: chunks and checkpoints, in the order of their calls (E201).
 *
 * One write is on its way at a time, and chunks gather behind it. So batches grow with the load, and after a refusal nothing follows that
 * would leave a gap. A chunk after a pause goes at once. Those that follow it wait for the thread's next beat, so that all its streams
 * share a few commits per second (E373).
 */

import type { ChunkPosition } from '../../../../core/events/key-streams/stream-notes.ts';
import { RefusedError } from '../../../../core/events/results/failure.ts';
import { taskValueText } from '../../../../core/events/results/task-changes.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { StartTimer } from '../../../events/shared/seams.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import type { CallMain, MainCall } from './main-calls.ts';

/** In characters of JSON. */
const CHUNK_MAX = 1 << 20;
const BATCH_CHARS = 200 << 10;
const UNSTORED_MAX = 16 << 20;
const BEAT_MS = 200;

/** `write` cannot wait, so chunks only count: caches and other work give way to them. */
const memory = threadBudget.workAccount();

interface Time {
  readonly clock: Pick<Clock, 'elapsedMs' | 'isVirtual'>;
  readonly startTimer: StartTimer;
}

interface Checkpoint {
  readonly callId: number;
  readonly text: string;
  /** The attempt's last chunk. */
  readonly kept: ChunkPosition | null;
}

export const CHECKPOINT: MainCall<Checkpoint, void> = { name: 'checkpoint' };
/** Null is a reset. It responds with the batch's sequence. */
export const WRITE: MainCall<{ readonly callId: number; readonly lines: string | null }, number> = { name: 'write' };

export class TaskWrites {
  /** Why chunks were refused. */
  failure: Error | null = null;
  readonly #callId: number;
  readonly #callMain: CallMain;
  readonly #onFailure: (error: Error) => void;
  readonly #queue = new SerialQueue();
  /** The batch that is last in the queue, and not sent yet. */
  #batch: { readonly lines: string[]; chars: number } | null = null;
  #unstored = 0;
  #last: ChunkPosition | null = null;
  #isClosed = false;
  readonly #time: Time;
  #sentMs = -Infinity;
  /** Ends the wait for the beat. */
  #hurry: (() => void) | undefined;

  constructor(callId: number, callMain: CallMain, time: Time, onFailure: (error: Error) => void) {
    this.#callId = callId;
    this.#callMain = callMain;
    this.#time = time;
    this.#onFailure = onFailure;
  }

  /** Voids what earlier attempts wrote after their checkpoint. */
  reset(): void {
    void this.#queue.run(() => this.#send(null));
  }

  /** It does not throw once the attempt is over: the caller may be an event listener, and that would end the thread. */
  readonly write = (chunk: unknown): void => {
    if (this.#isClosed || this.failure !== null) return;
    const line = taskValueText(chunk, 'the chunk', CHUNK_MAX) || 'null';
    const chars = line.length + 1;
    if (this.#unstored + chars > UNSTORED_MAX)
      throw new RefusedError(
        `more than ${UNSTORED_MAX} characters of chunks are not stored yet: await a checkpoint from time to time`,
      );
    if (this.#batch === null || this.#batch.chars + chars > BATCH_CHARS) this.#batch = this.#addBatch();
    this.#batch.lines.push(line);
    this.#batch.chars += chars;
    this.#unstored += chars;
    memory.bytes += chars;
  };

  readonly checkpoint = (value: unknown): Promise<void> => {
    const stored = this.#checkpoint(value);
    stored.catch(() => {}); // a forgotten `await` must not end the program at its next stop
    return stored;
  };

  /** Takes nothing more. Calls back once all that it has taken is stored or refused. */
  close(onStored: () => void): void {
    this.#isClosed = true;
    this.#endBatch();
    if (this.#queue.size === 0) onStored();
    else void this.#queue.run(onStored);
  }

  async #checkpoint(value: unknown): Promise<void> {
    if (this.#isClosed) throw new Error('this attempt of the task is over, so it can store nothing');
    const text = taskValueText(value, 'the checkpoint');
    this.#endBatch();
    await this.#queue.run(() => {
      if (this.failure !== null) throw this.failure;
      return this.#callMain(CHECKPOINT, { callId: this.#callId, text, kept: this.#last });
    });
  }

  #endBatch(): void {
    this.#batch = null;
    this.#hurry?.();
  }

  /** 0 in a test topology, where no time passes before a test looks for its chunks. */
  #msToBeat(): number {
    const { clock } = this.#time;
    const nowMs = clock.elapsedMs();
    return clock.isVirtual || nowMs - this.#sentMs >= BEAT_MS ? 0 : BEAT_MS - (nowMs % BEAT_MS);
  }

  #gather(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const stopTimer = this.#time.startTimer(ms, resolve);
      this.#hurry = () => resolve(stopTimer());
    });
  }

  #addBatch() {
    this.#endBatch();
    const batch: { readonly lines: string[]; chars: number } = { lines: [], chars: 0 };
    void this.#queue.run(async () => {
      const waitMs = this.#batch === batch ? this.#msToBeat() : 0;
      if (waitMs > 0) await this.#gather(waitMs);
      if (this.#batch === batch) this.#batch = null;
      this.#sentMs = this.#time.clock.elapsedMs();
      this.#last = { sequence: await this.#send(batch.lines.join('\n')), count: batch.lines.length };
      this.#unstored -= batch.chars;
      memory.bytes -= batch.chars;
    });
    return batch;
  }

  async #send(lines: string | null): Promise<number> {
    try {
      if (this.failure === null) return await this.#callMain(WRITE, { callId: this.#callId, lines });
    } catch (cause) {
      this.failure = new Error('its chunks could not be stored: the log has the cause', { cause });
      this.#onFailure(this.failure);
    }
    return 0;
  }
}
