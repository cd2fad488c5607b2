/** Why a batch is refused, in the form of Kafka's Produce answers. */

export interface Refusal {
  readonly type: 'refused';
  /** A code from Kafka's `Errors`. */
  readonly errorCode: number;
  readonly reason: string;
  /** Index of the invalid record, if it is a single one. */
  readonly recordIndex: number | null;
}

export function refusal(errorCode: number, reason: string, recordIndex: number | null = null): Refusal {
  return { type: 'refused', errorCode, reason, recordIndex };
}
