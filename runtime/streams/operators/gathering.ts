/**
 * Decides how many batches share a commit, and how far they may run ahead of it (E643). A commit writes each changed entry once, so
 * on a backlog it pays to wait for the next batches. A live event waits for nothing, because no large batch is running then.
 */

/** Such a batch comes from a backlog, and is quick enough for earlier results to wait for it. */
const QUICK_BATCH = { eventsMin: 250, msMax: 100 };
/** Half of what may be in flight, without and with growth, so that the operators keep running during the transaction. */
const BATCHES = { min: 4, max: 32 };
/** Beyond the minimum, a commit gathers only the batches of this long. */
const GATHER_MS = 200;
/** A batch shares its turns with the calls of `mapAsync`, so its duration says little. At 250 ms each, these take two seconds at most. */
const BATCHES_WITH_CALLS = 8;
/** So many events may wait for a commit that grows, beside those that `inFlightMax` allows. */
const GROWN_EVENTS = 28_672;
/** With so many bytes of outputs and changed entries uncommitted, commits don't grow. */
const GROWTH_BYTES_MAX = 16 << 20;
/** With so many bytes of outputs uncommitted, no batch starts. */
const OUTPUT_BYTES_MAX = 32 << 20;

interface GatheringOptions {
  /** Only a stream's commits do, and not if `inFlightMax` is set. */
  readonly grows: boolean;
  /** Whether the stream has a `mapAsync`. */
  readonly hasCalls?: boolean;
  /** Whether an earlier process may have left events uncommitted. */
  readonly hasLeftovers: () => boolean;
}

export interface BatchSize {
  readonly events: number;
  /** In bytes. */
  readonly outputs: number;
  readonly changes: number;
}

export class Gathering {
  readonly #options: GatheringOptions;
  readonly #uncommitted = { outputs: 0, changes: 0 };
  #events = 0;

  constructor(options: GatheringOptions) {
    this.#options = options;
  }

  get isFull(): boolean {
    return this.#uncommitted.outputs >= OUTPUT_BYTES_MAX;
  }

  /** How many events that wait for their commit need no credit. */
  get freeEvents(): number {
    const { outputs, changes } = this.#uncommitted;
    if (!this.#options.grows || outputs + changes >= GROWTH_BYTES_MAX) return 0;
    // One of them may end the process. Small commits come close to it, so the crash guard has few suspects to try.
    return this.#events < GROWN_EVENTS && this.#options.hasLeftovers() ? 0 : GROWN_EVENTS;
  }

  /** How many batches the next commit waits for. @param running  the events of the running batch @param meanMs  of one event */
  batchesPerCommit(running: number, meanMs: number): number {
    const batchMs = running * meanMs;
    if (running < QUICK_BATCH.eventsMin) return 1;
    if (this.#options.hasCalls && this.freeEvents > 0) return BATCHES_WITH_CALLS;
    if (batchMs > QUICK_BATCH.msMax) return 1;
    if (this.freeEvents === 0) return BATCHES.min;
    return Math.max(BATCHES.min, Math.min(BATCHES.max, Math.floor(GATHER_MS / batchMs)));
  }

  /** @returns what to call once the batch is committed or refused */
  onStaged({ events, outputs, changes }: BatchSize): () => void {
    this.#events += events;
    this.#uncommitted.outputs += outputs;
    this.#uncommitted.changes += changes;
    return () => {
      this.#uncommitted.outputs -= outputs;
      this.#uncommitted.changes -= changes;
    };
  }
}
