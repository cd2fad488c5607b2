/**
 * Limits what Kafka clients make all groups keep together: members, large subscriptions and assignments, and long metadata of offsets.
 * Over a limit, only the requests that would add to it are refused.
 */

import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import type { PendingOffset } from '../../../../core/events/kafka/transactions/transactional-producer.ts';
import type { GroupCoordinator } from '../../topics/groups/group-coordinator.ts';

const LIMITS = Object.freeze({ members: 16_384, memberBytes: 32 << 20, offsetBytes: 8 << 20 });
/** Shorter metadata of an offset does not count. */
const FREE_METADATA_LENGTH = 256;

type Offset = Pick<PendingOffset, 'topic' | 'partition' | 'metadata'>;

export class GroupBudget {
  readonly #coordinator: Pick<GroupCoordinator, 'held'>;
  readonly #warn: (text: string) => void;
  /** The lengths of long metadata that was committed since the start, by group and partition. */
  readonly #metadata = new Map<string, Map<string, number>>();
  #metadataBytes = 0;
  #refusals = 0;

  constructor(coordinator: Pick<GroupCoordinator, 'held'>, warn: (text: string) => void) {
    this.#coordinator = coordinator;
    this.#warn = warn;
  }

  /** @throws KafkaError */
  checkNewMember(group: string): void {
    if (this.#coordinator.held.members < LIMITS.members) return;
    throw this.#refuse(group, KafkaErrorCode.groupMaxSizeReached, `all groups together have ${LIMITS.members} members`);
  }

  /** @param bytes  the excess of a request, by member-bytes.ts @throws KafkaError */
  checkExcess(group: string, bytes: number): void {
    if (bytes === 0 || this.#coordinator.held.excessBytes + bytes <= LIMITS.memberBytes) return;
    const reason = `the subscriptions and assignments of all groups would take more than ${LIMITS.memberBytes} bytes`;
    throw this.#refuse(group, KafkaErrorCode.groupMaxSizeReached, reason);
  }

  /** Counts the metadata of an offset in place of the one before. @throws KafkaError */
  holdOffset(group: string, { topic, partition, metadata }: Offset): void {
    const bytes = metadata.length > FREE_METADATA_LENGTH ? metadata.length : 0;
    if (bytes === 0 && !this.#metadata.has(group)) return;
    const lengths = this.#metadata.get(group) ?? new Map<string, number>();
    const key = `${topic}/${partition}`;
    const total = this.#metadataBytes - (lengths.get(key) ?? 0) + bytes;
    if (total > LIMITS.offsetBytes) {
      const reason = `the metadata of all offsets would take more than ${LIMITS.offsetBytes} bytes`;
      throw this.#refuse(group, KafkaErrorCode.offsetMetadataTooLarge, reason);
    }
    this.#metadataBytes = total;
    if (bytes === 0) lengths.delete(key);
    else lengths.set(key, bytes);
    if (lengths.size === 0) this.#metadata.delete(group);
    else this.#metadata.set(group, lengths);
  }

  /** The group's offsets were removed. */
  releaseOffsets(group: string): void {
    for (const bytes of this.#metadata.get(group)?.values() ?? []) this.#metadataBytes -= bytes;
    this.#metadata.delete(group);
  }

  #refuse(group: string, errorCode: number, reason: string): KafkaError {
    this.#refusals += 1;
    // At 1, 10, 100 and so on, so that a flood of requests is no flood of lines.
    if (Number.isInteger(Math.log10(this.#refusals))) {
      this.#warn(`a request in group ${JSON.stringify(group)} is refused, ${this.#refusals} so far: ${reason}`);
    }
    return new KafkaError(errorCode, reason);
  }
}
