/** Errors of partition owners. */

import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';

/** The owner's thread is gone. It may have carried out the request. Another owner takes over the partition soon. */
export class OwnerGoneError extends Error {
  readonly code = 'OWNER_GONE';
  readonly retryable = true;
  readonly applied = 'unknown';

  constructor(replica: number) {
    super(`the owner at replica ${replica} is gone; its partitions move to another one`);
    this.name = 'OwnerGoneError';
  }
}

/**
 * Temporary failures that no event has caused. They end when there is room on the disk or for ids, when the process has file descriptors
 * again, or when the next owner opens the partition.
 */
const PASSING: readonly string[] = [
  'DISK_FULL',
  'IDS_FULL',
  'SEGMENT_WRITE',
  'OWNER_FAILED',
  'OWNER_SYSTEM',
  'PARTITION_STOPPED',
];

/** The partition's owner rejected the request, and applied none of it. */
export class OwnerError extends Error {
  readonly code: string;
  readonly retryable: boolean;

  constructor(code: string, message: string) {
    super(message);
    this.name = 'OwnerError';
    this.code = code;
    this.retryable = PASSING.includes(code);
  }
}

const CODES = new Map<number, string>([
  [KafkaErrorCode.notEnoughReplicas, 'OWNER_SYSTEM'],
  [KafkaErrorCode.kafkaStorageError, 'OWNER_FAILED'],
  [KafkaErrorCode.notLeaderOrFollower, 'OWNER_FAILED'],
  [KafkaErrorCode.messageTooLarge, 'BATCH_TOO_LARGE'],
]);

/** The error of a Kafka response. The message may begin with a code of the owner. */
export function ownerError(errorCode: number, message: string | null): OwnerError {
  const [, own, text] = /^([A-Z_]+): (.*)$/s.exec(message ?? '') ?? [];
  const code = own ?? CODES.get(errorCode) ?? `KAFKA_${errorCode}`;
  return new OwnerError(code, text ?? message ?? `the owner returned Kafka error ${errorCode}`);
}

export function ignoreGone(error: unknown): void {
  if (!(error instanceof OwnerGoneError)) throw error;
}
