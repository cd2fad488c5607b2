/**
 * A queue of requests that wait until their events are in the topic, bounded in requests and in bytes. Each is answered exactly once.
 *
 * A batch that is still unconfirmed when the queue closes is refused like the waiting ones: its sender cannot know whether it was
 * published, and sends again.
 */

import type { EventInit } from 'threadkeeper/plugin';

/** Events per batch; a single request may hold more. */
const BATCH_EVENTS = 512;

/** `taken`: the events are in the topic; `refused`: the sender should try again later. */
export type IngestResult = 'taken' | 'refused';

interface QueueLimits {
  readonly waitingMax: number;
  readonly bufferBytesMax: number;
}

interface WaitingRequest {
  readonly events: readonly EventInit[];
  /** Called once. */
  answer(outcome: IngestResult): void;
}

interface IngestBatch {
  readonly events: readonly EventInit[];
  /** Answers its requests. Only the first call of either method counts. */
  taken(): void;

  refused(): void;
}

export class IngestQueue {
  readonly #limits: QueueLimits;
  #count = 0;
  #bytes = 0;
  #waiting: WaitingRequest[] = [];
  #out: readonly WaitingRequest[] = [];
  #wake: (() => void) | null = null;
  #isClosed = false;

  constructor(limits: QueueLimits) {
    this.#limits = limits;
  }

  /** Whether another request may enter. */
  get hasRoom(): boolean {
    return !this.#isClosed && this.#count < this.#limits.waitingMax && this.#bytes < this.#limits.bufferBytesMax;
  }

  /** Counts a request against the limits while `work` checks it, adds it and waits for its outcome. */
  async within<Result>(bytes: number, work: () => Promise<Result>): Promise<Result> {
    this.#count += 1;
    this.#bytes += bytes;
    try {
      return await work();
    } finally {
      this.#count -= 1;
      this.#bytes -= bytes;
    }
  }

  add(request: WaitingRequest): void {
    if (this.#isClosed) {
      request.answer('refused');
      return;
    }
    this.#waiting.push(request);
    this.#wake?.();
  }

  /** Waits for the next batch; null once the queue is closed. */
  async take(): Promise<IngestBatch | null> {
    while (this.#waiting.length === 0 && !this.#isClosed) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = null;
    }
    if (this.#isClosed) return null;
    let count = 0;
    for (let events = 0; count < this.#waiting.length && (count === 0 || events < BATCH_EVENTS); count += 1) {
      events += this.#waiting[count]?.events.length ?? 0;
    }
    const out = this.#waiting.splice(0, count);
    this.#out = out;
    return {
      events: out.flatMap(({ events }) => events),
      taken: () => this.#answer(out, 'taken'),
      refused: () => this.#answer(out, 'refused'),
    };
  }

  /** Refuses waiting and later requests. The batch that is being published is not affected. Idempotent. */
  stop(): void {
    this.#isClosed = true;
    const refused = this.#waiting;
    this.#waiting = [];
    for (const request of refused) request.answer('refused');
    this.#wake?.();
  }

  /** `stop`, and refuses the unconfirmed batch. Idempotent. */
  close(): void {
    this.stop();
    this.#answer(this.#out, 'refused');
  }

  /** There is one unconfirmed batch at a time: earlier ones have their answer. */
  #answer(batch: readonly WaitingRequest[], outcome: IngestResult): void {
    if (batch !== this.#out) return;
    this.#out = [];
    for (const request of batch) request.answer(outcome);
  }
}
