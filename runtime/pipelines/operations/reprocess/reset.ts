/**
 * Takes the stored data of a stopped pipeline back to the start: its offsets, its state topic, and the checkpoint of its merge.
 *
 * Each step can be repeated, and writes only what a seek, a deleted key or a merge would write too. Each write checks that the reprocess
 * is still pending, because another process may have completed it, and the pipeline may run again.
 * Bound: `FOUND_MAX` names of records, and those of the pieces of large notes.
 */

import { type InputPosition, mergedOffsets, mergePositionIn } from '../../../../core/events/groups/merge-position.ts';
import { inputsOf, isReader } from '../../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../../core/events/plan/outline.ts';
import { isKeyOfPiece, removalFor } from '../../../../core/events/reprocess/discarded-records.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { TopicBounds } from '../../../../core/hooks/merge-access.ts';
import type { TopicRewind } from '../../../../core/hooks/topic-rewind.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import type { FoundPosition } from '../../../streams/inputs/stored-position.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';
import { scanKeys } from '../../base/state/scan-keys.ts';
import type { Topic } from '../../base/topics/topic.ts';
import { checkpointPath, readCheckpoint } from '../../event-path/source/checkpoint.ts';
import { ROUNDS_PATH, type Rounds, type StoredRound } from '../../lifecycle/rounds.ts';
import type { BaseServices, WriterServices } from '../../lifecycle/services.ts';

const FOUND_MAX = 100_000;
const COMMIT_MAX = 500;

/** @throws RangeError if the topic cannot be read again */
export function accessTo({ name, propagator: { bounds, rewind } }: Topic): TopicBounds & TopicRewind {
  if (bounds === undefined || rewind === undefined)
    throw new RangeError(`reprocess needs topic ${name} on log or kafka, which keep their events`);
  return { ...bounds, ...rewind };
}

/** Turns the topics that a pending reprocess skips into positions, as far as this process has them. */
export async function withEnds(stored: StoredRound, { topics, draining }: BaseServices): Promise<StoredRound> {
  const { pending } = stored;
  if (pending?.skips === undefined) return stored;
  const ends = pending.skips
    .flatMap((name) => topics.get(name) ?? [])
    .map(async (topic) => {
      await topic.untilPublished();
      const { topicId, ends: offsets } = await accessTo(topic).extent(draining);
      return { topic: topic.name, topicId, offsets };
    });
  const found = await Promise.all(ends);
  const from = [...pending.from, ...found];
  const skips = pending.skips.filter((name) => !from.some(({ topic }) => topic === name));
  return { ...stored, skipped: [...(stored.skipped ?? []), ...found], pending: { ...pending, from, skips } };
}

/** Call it after a reset. The deleted records stay on disk until compaction, and an erase can remove them sooner. */
export async function emptiedEndOf(
  store: PipelineStore | null,
  { topics, draining }: BaseServices,
): Promise<Pick<StoredRound, 'emptied'>> {
  const topic = store === null ? undefined : topics.get(store.topic.name);
  if (topic?.propagator.bounds === undefined || topic.propagator.external !== undefined) return {};
  const { topicId, ends: offsets } = await topic.propagator.bounds.extent(draining);
  return { emptied: { topic: topic.name, topicId, offsets } };
}

interface ResetServices extends WriterServices {
  readonly rounds: Rounds;
}

export class PipelineReset {
  readonly #config: PipelineConfig;
  readonly #services: ResetServices;
  readonly #check: ZnodeOp & { readonly version: number };
  readonly #writer: TransactionWriter;
  #isOutdated = false;

  constructor(config: PipelineConfig, services: ResetServices) {
    const { znodes, run, frameBytesMax, seams, sharing, rounds } = services;
    const pipeline = config.storedName;
    const marker = `/threadkeeper/pipelines/${pipeline}/reprocess${sharing === null ? '' : `@${sharing.process}`}`;
    this.#config = config;
    this.#services = services;
    this.#check = { type: 'check', path: ROUNDS_PATH, version: rounds.version };
    const fence = () => this.#fence();
    this.#writer = new TransactionWriter({ znodes, pipeline, run, frameBytesMax, seams, marker, fence });
  }

  /**
   * @param store  null if the pipeline does not read its topic
   * @throws FencedError if another process has written meanwhile
   */
  async run(from: readonly InputPosition[], store: PipelineStore | null): Promise<void> {
    await raceAbort(this.#run(from, store), this.#services.draining).finally(() => this.#writer.close());
  }

  /** After this, no handler of the old round can commit. `run` sets the offsets that count. @throws as `run` */
  async endCommits(): Promise<void> {
    this.#writer.close();
    if (isReader(this.#config)) await this.#moveGroup([]);
  }

  async #run(from: readonly InputPosition[], store: PipelineStore | null): Promise<void> {
    if (store !== null) {
      // The offsets first: after that, no handler of the old round can commit.
      await this.#moveGroup(from);
      await this.#deleteRecords(store);
    }
    if (inputsOf(this.#config).length > 0) await this.#moveMerge(from);
  }

  /** A transaction repeats after each conflict, and asks again. A later call then knows what this one has looked up. */
  #fence(): ZnodeOp {
    if (this.#isOutdated) throw new FencedError('another process has changed the reprocess');
    this.#services.rounds.read().then(
      ({ version }) => (this.#isOutdated ||= version > this.#check.version),
      () => undefined, // the transaction meets the same error
    );
    return this.#check;
  }

  /** The merge of a stream skips what the pipeline has read itself, before a deploy made it merge. */
  async #moveEarlierGroup(topic: string, from: readonly InputPosition[]): Promise<void> {
    const { topics, draining } = this.#services;
    const offsets = (await accessTo(topics.named(topic)).offsetsOf?.(this.#config.storedName, draining)) ?? [];
    if (offsets.length > 0) await this.#moveGroup(from, topic);
  }

  async #moveGroup(from: readonly InputPosition[], topic = this.#config.topic): Promise<void> {
    const { storedName: group } = this.#config;
    const { topics, draining } = this.#services;
    const access = accessTo(topics.named(topic));
    const { topicId, ends } = await access.extent(draining);
    const firsts = mergedOffsets({ merged: from, seen: [] }, topic, topicId);
    const isReadAgain = from.some((one) => one.topic === topic);
    const offsets = isReadAgain ? ends.map((end, partition) => Math.min(end, firsts[partition] ?? 0)) : ends;
    if ((await access.moveGroup({ group, offsets, fence: this.#check }, draining)) === 'conflict')
      throw new FencedError(`a commit in topic ${topic} is in the way of its new offsets`);
  }

  async #moveMerge(from: readonly InputPosition[]): Promise<void> {
    const merged = from.filter(({ topic }) => inputsOf(this.#config).includes(topic));
    const { znodes, seams, draining: signal } = this.#services;
    if (isMergedStream(this.#config)) for (const { topic } of merged) await this.#moveEarlierGroup(topic, from);
    const path = checkpointPath(this.#config.storedName);
    const found: FoundPosition = mergePositionIn(await readCheckpoint({ znodes, path, seams, signal }));
    const own = found.merged.filter(({ topic }) => topic === this.#config.topic);
    const data = JSON.stringify({ merged: [...merged, ...own], seen: found.seen, count: found.count });
    await this.#writer.apply([{ type: 'put', path, data }]);
  }

  async #deleteRecords(store: PipelineStore): Promise<void> {
    const { topics, seams, draining } = this.#services;
    const topic = topics.get(store.topic.name) ?? (await store.topic.own.find());
    if (topic === null) return;
    await store.mirror.settled();
    await store.mirror.catchUp('takeover');
    const found = new Set<string>();
    // They go last, so that a reader never finds a note without its pieces.
    const pieces = new Set<string>();
    for await (const records of scanKeys(topic.propagator, draining, await this.#emptiedOffsets(topic))) {
      for (const { key, hasData } of records) {
        const live = isKeyOfPiece(key) ? pieces : found;
        if (hasData) live.add(key);
        else live.delete(key);
      }
      if (found.size >= FOUND_MAX) await this.#deleteAll(found, topic, store);
      await takeTurn(seams.clock);
    }
    await this.#deleteAll(found, topic, store);
    await this.#deleteAll(pieces, topic, store);
  }

  /** The last reset has deleted all earlier records. Reading those again would make each reprocess slower, until compaction. */
  async #emptiedOffsets({ name, propagator }: Topic): Promise<readonly number[]> {
    const { rounds, draining } = this.#services;
    const { emptied } = rounds.stored.get(this.#config.storedName) ?? {};
    if (emptied?.topic !== name) return [];
    return (await propagator.bounds?.extent(draining))?.topicId === emptied.topicId ? emptied.offsets : [];
  }

  async #deleteAll(found: Set<string>, topic: Topic, { mirror }: PipelineStore): Promise<void> {
    const { clock } = this.#services.seams;
    const keys = [...found];
    found.clear();
    while (keys.length > 0) {
      // Records that stay need no commit, which would let the host in.
      if (isTurnOver(clock)) await takeTurn(clock);
      const some = keys.splice(-Math.min(COMMIT_MAX, topic.batchMax)).flatMap((key) => removalFor(key) ?? []);
      const records = some.flatMap((one) => (one.of === 'operators' ? [] : one.record));
      const changes = some.flatMap((one) => (one.of === 'operators' ? one.event : []));
      const events = this.#services.topics.completeAll(changes, `/pipelines/${this.#config.storedName}`);
      if (events.length > 0) await this.#writer.apply([], { publishes: [{ topic, events }], settles: [] });
      if (records.length > 0)
        await mirror.commitAsStored(records, (publishes) => this.#writer.apply([], { publishes, settles: [] }));
    }
  }
}
