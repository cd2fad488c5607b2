/**
 * The offsets that Kafka clients commit and fetch. They are those of the event log (runtime/events/topics/groups), so a group continues where
 * it was, with a Kafka client or a pipeline.
 *
 *     commit   one ZooKeeper transaction for all requests that arrived during the previous one
 *     plan     the operations for offsets in a Kafka client's transaction
 *     expire   removes offsets of clients a week after the group's last member has left (Apache Kafka's offsets.retention.minutes)
 */

import {
  type ClientNote,
  type CommittedOffset,
  EMPTY_GROUP,
  encodeGroup,
  encodeOffset,
  parseOffset,
} from '../../../../core/events/groups/group-state.ts';
import {
  partitionsByTopic,
  splitPartition,
  type TopicPartition,
  topicPartition,
} from '../../../../core/events/kafka/groups/topic-partition.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { jsonBytes, parseJsonZnode } from '../../../../core/events/topics/json-znode.ts';
import {
  GROUPS_PATH,
  groupOfZnode,
  groupPath,
  groupRootPath,
  offsetPath,
} from '../../../../core/events/topics/names.ts';
import { SerialQueues } from '../../../../core/kit/serial-queue.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { GroupOffsets, OffsetsOfGroups } from '../../topics/groups/group-offsets.ts';

const RETENTION_MS = 7 * 24 * 3600_000;
/** In one ZooKeeper transaction. */
const OFFSETS_MAX = 500;

export interface ClientCommit {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Empty: an administrator, or a client that is in no group. */
  readonly member: string;
  readonly generation: number;
  readonly client: ClientNote;
}

/** Commits of one group that go together. */
interface Round {
  readonly commits: Map<TopicPartition, ClientCommit>;
  readonly saved: Promise<void>;
  /** The same, but never rejects. */
  readonly over: Promise<void>;
}

export class ClientOffsets {
  readonly #znodes: EventZnodes;
  readonly #offsets: OffsetsOfGroups;
  /** By group, the round that has not begun. */
  readonly #next = new Map<string, Round>();
  /** By group. */
  readonly #rounds = new SerialQueues<string>();

  constructor(znodes: EventZnodes, offsets: OffsetsOfGroups) {
    this.#znodes = znodes;
    this.#offsets = offsets;
  }

  /** Resolves once they are committed. Members of this process that get these partitions later continue after them. */
  commit(group: string, commits: readonly ClientCommit[]): Promise<void> {
    const round = this.#next.get(group) ?? this.#plan(group);
    for (const one of commits) {
      round.commits.set(topicPartition(one.topic, one.partition), one);
      this.#offsets.of(group, one.topic).accept(round.over);
    }
    return round.saved;
  }

  /** Reads the group's committed offsets. @param wanted  null for all */
  async read(
    group: string,
    wanted: readonly TopicPartition[] | null,
  ): Promise<ReadonlyMap<TopicPartition, CommittedOffset>> {
    await this.#offsets.saveNoted(group);
    const found = await this.#find(group, wanted ?? (await this.#partitionsOf(group)));
    return new Map(Array.from(found, ([name, { committed }]) => [name, committed]));
  }

  /**
   * Operations that commit these offsets as part of a larger transaction. After a conflict, call it again.
   * @returns with `applied`, to be called once they are
   */
  async plan(
    group: string,
    commits: readonly ClientCommit[],
  ): Promise<{ readonly ops: readonly ZnodeOp[]; applied(): void }> {
    const byPartition = new Map(commits.map((one) => [topicPartition(one.topic, one.partition), one]));
    const known = await this.#find(group, byPartition.keys());
    const unknown = [...byPartition].filter(([name]) => !known.has(name));
    await this.#ensureTopics(group, new Set(unknown.map(([, { topic }]) => topic)));
    const ops = Array.from(byPartition, ([name, one]): ZnodeOp => {
      const path = offsetPath(group, one.topic, one.partition);
      const { committed, version } = known.get(name) ?? {};
      const data = encodeOffset(placeOf(one, committed));
      return version === undefined ? { type: 'create', path, data } : { type: 'set', path, data, version };
    });
    const applied = (): void => {
      for (const { topic, partition } of byPartition.values()) this.#offsets.of(group, topic).forget(partition);
    };
    return { ops, applied };
  }

  async remove(group: string, topic: string, partition: number): Promise<void> {
    const offsets = this.#offsets.of(group, topic);
    const end = await offsets.acquire([partition]);
    try {
      const known = await offsets.read(partition);
      if (known !== null) await this.#znodes.remove(offsetPath(group, topic, partition), known.version);
      offsets.forget(partition);
    } finally {
      end();
    }
  }

  /** All groups that have ever committed an offset, by name. */
  async groups(): Promise<readonly string[]> {
    return (await this.#znodes.children(GROUPS_PATH)).map(groupOfZnode).sort();
  }

  async has(group: string): Promise<boolean> {
    return (await this.#znodes.read(groupRootPath(group))) !== null;
  }

  async removeGroup(group: string): Promise<void> {
    await this.#znodes.removeTree(groupRootPath(group));
    this.#offsets.forgetGroup(group);
  }

  /** Notes since when the group has no members; null: it has some. Nothing happens for one without offsets. */
  async setEmptySince(group: string, emptySinceMs: number | null): Promise<void> {
    const path = groupRootPath(group);
    for (let isSet = false; !isSet;) {
      const found = await this.#znodes.read(path);
      if (found === null) return;
      const data = jsonBytes({ emptySinceMs });
      isSet = (await this.#znodes.commit([{ type: 'set', path, data, version: found.version }])) === 'committed';
    }
  }

  /**
   * Removes expired offsets of a group without members.
   * @param startedMs  of this process: members may have been there until then
   */
  async expire(
    group: string,
    { nowMs, startedMs }: { readonly nowMs: number; readonly startedMs: number },
  ): Promise<void> {
    const path = groupRootPath(group);
    const found = await this.#znodes.read(path);
    if (found === null) return;
    const noted = found.data.length === 0 ? null : parseJsonZnode(path, found.data).emptySinceMs;
    const sinceMs = typeof noted === 'number' ? noted : startedMs;
    if (nowMs - sinceMs < RETENTION_MS) return;
    const committed = await this.read(group, null);
    const expired = [...committed].filter(
      ([, { client }]) => client !== undefined && nowMs - client.timeMs >= RETENTION_MS,
    );
    if (expired.length > 0 && expired.length === committed.size) await this.removeGroup(group);
    else
      for (const [topic, partitions] of partitionsByTopic(expired.map(([name]) => name)))
        for (const partition of partitions) await this.remove(group, topic, partition);
  }

  #plan(group: string): Round {
    const commits = new Map<TopicPartition, ClientCommit>();
    const saved = this.#rounds.run(group, () => {
      this.#next.delete(group);
      return this.#save(group, [...commits.values()]);
    });
    const round = { commits, saved, over: saved.catch(() => {}) };
    this.#next.set(group, round);
    return round;
  }

  async #save(group: string, commits: readonly ClientCommit[]): Promise<void> {
    for (let at = 0; at < commits.length; at += OFFSETS_MAX)
      await this.#saveSome(group, commits.slice(at, at + OFFSETS_MAX));
  }

  async #saveSome(group: string, commits: readonly ClientCommit[]): Promise<void> {
    const topics = new Map<GroupOffsets, number[]>();
    const places = commits.map((commit) => ({ commit, offsets: this.#offsets.of(group, commit.topic) }));
    for (const { commit, offsets } of places) topics.set(offsets, [...(topics.get(offsets) ?? []), commit.partition]);
    const ends = await Promise.all(Array.from(topics, ([offsets, partitions]) => offsets.acquire(partitions)));
    try {
      while (!(await this.#tryToSave(group, places))) for (const [offsets] of topics) offsets.forgetAll();
    } finally {
      for (const end of ends) end();
    }
  }

  /** @returns false if another process has changed an offset */
  async #tryToSave(
    group: string,
    places: readonly { readonly commit: ClientCommit; readonly offsets: GroupOffsets }[],
  ): Promise<boolean> {
    const unknown = new Map<GroupOffsets, number[]>();
    for (const { commit, offsets } of places)
      if (offsets.known(commit.partition) === null)
        unknown.set(offsets, [...(unknown.get(offsets) ?? []), commit.partition]);
    await Promise.all(Array.from(unknown, ([offsets, partitions]) => offsets.readAll(partitions)));
    const isNew = ({ commit, offsets }: (typeof places)[number]): boolean => offsets.known(commit.partition) === null;
    await this.#ensureTopics(group, new Set(places.filter(isNew).map(({ commit }) => commit.topic)));
    const moves = places.map(({ commit, offsets }) => {
      const { partition } = commit;
      return { partition, offsets, committed: placeOf(commit, offsets.known(partition)?.committed) };
    });
    const ops = moves.map(({ partition, offsets, committed }) => offsets.opOf(partition, committed));
    if (ops.length > 0 && (await this.#znodes.commit(ops)) === 'conflict') return false;
    for (const { partition, offsets, committed } of moves) offsets.applied(partition, committed);
    return true;
  }

  async #ensureTopics(group: string, topics: Iterable<string>): Promise<void> {
    for (const topic of topics) await this.#znodes.ensure(groupPath(group, topic), encodeGroup(EMPTY_GROUP));
  }

  async #find(group: string, names: Iterable<TopicPartition>) {
    const places = Array.from(names, (name) => {
      const { topic, partition } = splitPartition(name);
      return { name, path: offsetPath(group, topic, partition) };
    });
    const znodes = places.length === 0 ? [] : await this.#znodes.readMany(places.map(({ path }) => path));
    return new Map(
      places.flatMap(({ name, path }, index) => {
        const znode = znodes[index] ?? null;
        if (znode === null) return [];
        return [[name, { committed: parseOffset(path, znode.data), version: znode.version }] as const];
      }),
    );
  }

  async #partitionsOf(group: string): Promise<readonly TopicPartition[]> {
    const topics = await this.#znodes.children(groupRootPath(group));
    const partitions = await Promise.all(topics.map((topic) => this.#znodes.children(groupPath(group, topic))));
    return topics.flatMap((topic, index) =>
      (partitions[index] ?? []).map((partition) => topicPartition(topic, Number(partition))),
    );
  }
}

/** What members of this process have settled beyond the offset stays settled, unless the client goes back, or an administrator decides. */
function placeOf(
  { offset, member, generation, client }: ClientCommit,
  before: CommittedOffset | undefined,
): CommittedOffset {
  if (offset < 0) {
    // It names no record, so members of this process continue where the group was.
    const note = { ...client, negativeOffset: Math.max(offset, Number.MIN_SAFE_INTEGER) };
    return {
      offset: before?.offset ?? 0,
      ahead: before?.ahead ?? [],
      member,
      generation: Math.max(0, generation),
      client: note,
    };
  }
  const isKept = member !== '' && before !== undefined && offset >= before.offset;
  const ahead = isKept ? before.ahead.filter(([, next]) => next > offset) : [];
  return {
    offset,
    ahead: ahead.map(([first, next]) => [Math.max(first, offset), next] as const),
    member,
    generation: Math.max(0, generation),
    client,
  };
}
