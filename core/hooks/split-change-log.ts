/**
 * What the runtime and a propagator tell each other about a *split* change log (E573).
 *
 * Such a state topic has one more partition for each partition of the pipeline's input. That is the *log partition* of what the operators
 * store for it. Partition 0 has all other records, and every process reads it.
 */

/** @internal What the propagator of a state topic needs in order to split it. */
export interface SplitRequest {
  /** Whether the pipeline has operators with state. Only then is a new topic split. */
  readonly isChangeLog: boolean;
  inputPartitions(): Promise<number>;
}

/** @internal From this offset on, a log partition has every live entry of these operators. Whatever is appended, that stays true. */
export interface RestoreStart {
  readonly offset: number;
  readonly operators: readonly string[];
}

/** @internal A state topic that is split, or can be. */
export interface SplitChangeLog {
  /** As far as this process has noticed. */
  readonly isSplit: boolean;
  /**
   * For each of these partitions of the input, the partition that has its entries now. A split topic first grows, if it must and may.
   * @throws the signal's reason
   */
  logPartitionsOf(partitions: readonly number[], signal: AbortSignal): Promise<readonly number[]>;
  /**
   * Gives each partition of the input a log partition, and moves the entries there. Commits to the topic wait meanwhile, in all processes.
   * Idempotent.
   * @throws RangeError with the reason, if the topic cannot get those partitions
   */
  split(inputPartitions: number): Promise<void>;
  /** The offset after all that was written. */
  endOf(logPartition: number, signal?: AbortSignal): Promise<number>;
  /** Null if a restore has to begin at the start. */
  startOf(logPartition: number): Promise<RestoreStart | null>;
  setStart(logPartition: number, start: RestoreStart): Promise<void>;
}
