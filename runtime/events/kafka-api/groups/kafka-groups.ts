/** Consumer groups for Kafka clients: their APIs, what transactions need of them, and the expiry of offsets. */

import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import type { SavedGroup } from '../../../../core/events/kafka/groups/saved-group.ts';
import type { PendingOffset } from '../../../../core/events/kafka/transactions/transactional-producer.ts';
import type { ApiHandlers } from '../../shared/api-handlers.ts';
import type { Topics } from '../../topics/admin/cluster-view.ts';
import type { DefinitionsOf } from '../../topics/disk/unread-inputs.ts';
import type { GroupServices } from '../../topics/event-log.ts';
import { KnownTopics } from '../../topics/groups/known-topics.ts';
import type { PlanOffsets } from '../../topics/transactions/transaction-coordinator.ts';
import type { GroupMember, GroupsOfTransactions } from '../transactions/transaction-apis.ts';
import { ClientOffsets } from './client-offsets.ts';
import { groupAdminHandlers } from './group-admin-handlers.ts';
import { GroupBudget } from './group-budget.ts';
import { type GroupParts, membershipHandlers } from './membership-handlers.ts';
import { readMergeGroups } from './merge-groups.ts';
import { checkCommit, offsetHandlers } from './offset-handlers.ts';
import { SavedGroups } from './saved-groups.ts';

const LOOKS_EVERY_MS = 3600_000;

interface KafkaGroupsOptions extends Pick<GroupParts, 'pendingOffsets' | 'cluster'> {
  /** The event log's group services. */
  readonly services: GroupServices;
  readonly topics: Pick<Topics, 'topicViews' | 'revision'>;
  readonly definitionsOf: DefinitionsOf;
}

export class KafkaGroups implements GroupsOfTransactions {
  readonly apis: ApiHandlers;
  readonly #services: GroupServices;
  readonly #offsets: ClientOffsets;
  readonly #saved: SavedGroups;
  readonly #budget: GroupBudget;
  readonly #topics: KnownTopics;
  readonly #startedMs: number;

  constructor(options: KafkaGroupsOptions) {
    const { services, topics, cluster, pendingOffsets } = options;
    const { coordinator, seams, signal } = services;
    this.#services = services;
    this.#offsets = new ClientOffsets(services.znodes, services.offsets);
    this.#startedMs = seams.clock.now();
    const known = new KnownTopics({ topics, clock: seams.clock, onChange: (sizes) => coordinator.setTopics(sizes) });
    this.#topics = known;
    this.#saved = new SavedGroups(services);
    this.#budget = new GroupBudget(coordinator, (text) => seams.log.warn(text));
    const parts = {
      coordinator,
      budget: this.#budget,
      saved: this.#saved,
      merges: () => readMergeGroups(services.znodes, known, options.definitionsOf),
      topics: known,
      cluster,
      seams,
      pendingOffsets,
      offsets: this.#offsets,
    };
    this.apis = { ...membershipHandlers(parts), ...offsetHandlers(parts), ...groupAdminHandlers(parts) };
    coordinator.onMembers((group, has) => {
      const emptySinceMs = has ? null : seams.clock.now();
      this.#offsets.setEmptySince(group, emptySinceMs).catch((error: unknown) => this.#warn(group, error));
    });
    this.#expireForEver().catch((error: unknown) => {
      if (!signal.aborted) seams.log.warn(`offsets of groups do not expire any more: ${String(error)}`);
    });
  }

  /** Brings back the groups of the last run; call it before clients come. @param members  `forget`: all have to join again */
  async restore(members: 'keep' | 'forget'): Promise<void> {
    await this.#saved.load((name, group) =>
      this.#restore(name, members === 'keep' ? group : { ...group, members: [] }),
    );
  }

  async #restore(name: string, group: SavedGroup): Promise<void> {
    const assigned = group.type === 'consumer' ? group.members : [];
    if (assigned.length > 0) await this.#topics.refresh();
    const patterns = assigned.some(({ pattern }) => pattern) ? await import('./topic-pattern.ts') : null;
    this.#services.coordinator.restore(name, group, (pattern) => patterns?.topicPattern(pattern) ?? null);
  }

  /** Whether this member may commit these offsets in a transaction. @throws KafkaError if not */
  checkMember(
    { groupId, generationIdOrMemberEpoch: generation, memberId, groupInstanceId }: GroupMember,
    offsets: readonly Pick<PendingOffset, 'topic' | 'partition' | 'metadata'>[],
  ): void {
    const { coordinator } = this.#services;
    const committer = { generation, memberId, instanceId: groupInstanceId, isTransactional: true };
    checkCommit(coordinator, groupId, committer);
    // The partition has moved to a member of this process, which handles the same events again.
    const members = coordinator.members(groupId);
    if (offsets.some(({ topic, partition }) => members?.isReserved(topic, partition) === true))
      throw new KafkaError(KafkaErrorCode.illegalGeneration);
    for (const offset of offsets) this.#budget.holdOffset(groupId, offset);
  }

  readonly planOffsets: PlanOffsets = async (offsets) => {
    const timeMs = this.#services.seams.clock.now();
    const groups = [...new Set(offsets.map(({ groupId }) => groupId))];
    const plans = await Promise.all(
      groups.map((group) => {
        const own = offsets.filter(({ groupId }) => groupId === group);
        const commits = own.map(({ topic, partition, offset, leaderEpoch, metadata }) => {
          return {
            topic,
            partition,
            offset,
            member: 'transaction',
            generation: 0,
            client: { leaderEpoch, metadata, timeMs },
          };
        });
        return this.#offsets.plan(group, commits);
      }),
    );
    return {
      ops: plans.flatMap(({ ops }) => ops),
      applied: () => {
        for (const { applied } of plans) applied();
      },
    };
  };

  async #expireForEver(): Promise<void> {
    const { coordinator, seams, signal } = this.#services;
    for (;;) {
      await seams.clock.wait(LOOKS_EVERY_MS, signal);
      const times = { nowMs: seams.clock.now(), startedMs: this.#startedMs };
      for (const group of await this.#offsets.groups()) {
        if (coordinator.members(group) !== null) continue;
        await this.#offsets.expire(group, times).catch((error: unknown) => this.#warn(group, error));
        if (!(await this.#offsets.has(group))) this.#budget.releaseOffsets(group);
      }
      // As in Kafka, a group with neither members nor offsets ends.
      for (const group of [...this.#saved.kinds.keys()])
        if (!(await this.#offsets.has(group)) && coordinator.members(group) === null) await this.#saved.remove(group);
    }
  }

  #warn(group: string, error: unknown): void {
    const { seams, signal } = this.#services;
    if (!signal.aborted) seams.log.warn(`the offsets of group ${group}: ${String(error)}`);
  }
}
