/**
 * Where in a partition's log each leader epoch began. After a change of leader, consumers ask for it to find out whether
 * they have read events that no longer exist (KIP-320). A replaced leader finds a later epoch than its own here, and stops.
 *
 *     file = "0" <number of entries> { <epoch> <first offset> }       one a line, as Kafka's `LeaderEpochCheckpointFile`
 */

interface EpochStart {
  readonly epoch: number;
  readonly startOffset: number;
}

/** KIP-320's answer for an unknown epoch. */
const UNKNOWN = { epoch: -1, endOffset: -1 } as const;
/** The start of an epoch whose leader does not know it yet. */
export const NOWHERE = Number.MAX_SAFE_INTEGER;

export class LeaderEpochs {
  /** Both numbers ascend. */
  #starts: EpochStart[];

  constructor(starts: readonly EpochStart[] = []) {
    this.#starts = [...starts];
  }

  /** -1 before the first epoch. */
  get latest(): number {
    return this.#starts.at(-1)?.epoch ?? -1;
  }

  /** Whether a later leader has found out where it begins. */
  isOver(epoch: number): boolean {
    return this.#starts.some((start) => start.epoch > epoch && start.startOffset !== NOWHERE);
  }

  /** Adds the epoch unless it is known, and drops epochs in which nothing was written. @returns whether anything changed */
  begin(epoch: number, startOffset: number): boolean {
    const last = this.#starts.at(-1);
    if (last !== undefined && last.epoch >= epoch && last.startOffset <= startOffset) return false;
    this.#starts = this.#starts.filter((start) => start.epoch < epoch && start.startOffset < startOffset);
    this.#starts.push({ epoch, startOffset });
    return true;
  }

  /**
   * The largest epoch that is not above the one asked for, and where it ended; both are -1 for one that is still to come.
   * Source: Kafka's `LeaderEpochFileCache.endOffsetFor`.
   */
  endOf(epoch: number, logEndOffset: number): { readonly epoch: number; readonly endOffset: number } {
    if (epoch < 0 || epoch > this.latest) return UNKNOWN;
    if (epoch === this.latest) return { epoch, endOffset: logEndOffset };
    const next = this.#starts.findIndex((start) => start.epoch > epoch);
    const endOffset = this.#starts[next]?.startOffset ?? logEndOffset;
    return { epoch: this.#starts[next - 1]?.epoch ?? epoch, endOffset };
  }

  encode(): Buffer {
    const lines = this.#starts.map(({ epoch, startOffset }) => `${epoch} ${startOffset}`);
    return Buffer.from(['0', String(lines.length), ...lines, ''].join('\n'));
  }

  /** Null for bytes of another file, and for an incomplete one. */
  static decode(bytes: Buffer): LeaderEpochs | null {
    const [version, count, ...lines] = bytes.toString('latin1').trimEnd().split('\n');
    if (version !== '0' || Number(count) !== lines.length) return null;
    const starts: EpochStart[] = [];
    for (const line of lines) {
      const [epoch = Number.NaN, startOffset = Number.NaN] = line.split(' ').map(Number);
      const last = starts.at(-1) ?? { epoch: -1, startOffset: -1 };
      if (!(epoch > last.epoch && startOffset > last.startOffset)) return null;
      starts.push({ epoch, startOffset });
    }
    return new LeaderEpochs(starts);
  }
}
