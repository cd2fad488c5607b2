/** Why a batch is refused, in the form of Kafka's Produce answers. */

export interface Refusal {
  readonly type: 'refused';
  /** A code from Kafka's `Errors`. */
  readonly errorCode: number;
  readonly reason: string;
  /** Indexes of the invalid records; empty if the batch is invalid as a whole. */
  readonly recordIndexes: readonly number[];
}

export function refusal(errorCode: number, reason: string, recordIndexes: readonly number[] = []): Refusal {
  return { type: 'refused', errorCode, reason, recordIndexes };
}
