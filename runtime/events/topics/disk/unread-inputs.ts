/**
 * Keeps retention away from the events that a stream with a merge has not settled (E613), and compaction away from the
 * tombstones among them (E690). It has no copy of them, and may be paused, held or stopped for days. A notice says when that takes effect.
 * It goes by the checkpoints' znodes, which may lag but never lead.
 */

import { unsettledIn } from '../../../../core/events/groups/merge-position.ts';
import type { Remark } from '../../../../core/events/notices/remarks.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { readCheckpoints } from '../../shared/checkpoints.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { NoticeBoard } from '../../shared/notice-board.ts';
import type { Seams } from '../../shared/seams.ts';
import { segmentSettingsOf } from '../../storage/partition/segment-settings.ts';
import { countEvents } from '../event-count.ts';
import type { TopicLog } from '../topic-log.ts';

const LOOK_EVERY_MS = 10_000;

/** The stored names of the streams that merge a topic. Null if this process does not run the pipelines, or is starting them. */
export type DefinitionsOf = (topic: string) => readonly string[] | null;

interface Position {
  /** Its stored name. */
  readonly pipeline: string;
  /** By partition. */
  readonly offsets: readonly number[];
}

interface Look {
  atMs: number;
  isRunning: boolean;
  /** Null until the first look has ended. */
  positions: readonly Position[] | null;
  /** See `holdersOf`. */
  holders: readonly string[];
}

interface UnreadInputsOptions {
  readonly definitionsOf: DefinitionsOf;
  readonly onChange: (topic: TopicLog) => void;
  readonly topics: ReadonlyMap<string, TopicLog>;
  readonly notices: NoticeBoard;
  readonly znodes: EventZnodes;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class UnreadInputs {
  readonly #options: UnreadInputsOptions;
  readonly #looks = new WeakMap<TopicLog, Look>();
  readonly #onRemarks: () => void;

  constructor(options: UnreadInputsOptions) {
    this.#options = options;
    this.#onRemarks = options.notices.until(options.signal)({ list: () => this.#remarks() });
  }

  /** The first offset that cleaning must leave. Null if it may remove all. */
  keptFrom(topic: TopicLog, partition: number): number | null {
    if (!removesEvents(topic) || this.#options.definitionsOf(topic.name)?.length === 0) return null;
    const positions = this.#looks.get(topic)?.positions;
    if (positions == null) return 0;
    return positions.length === 0 ? null : Math.min(...positions.map(({ offsets }) => offsets[partition] ?? 0));
  }

  /** Never rejects. */
  async lookIfDue(topic: TopicLog): Promise<void> {
    const { definitionsOf, onChange, seams, signal } = this.#options;
    if (!removesEvents(topic)) return;
    const look = this.#looks.getOrInsertComputed(topic, () => ({
      atMs: -Infinity,
      isRunning: false,
      positions: null,
      holders: [],
    }));
    if (!look.isRunning && seams.clock.elapsedMs() - look.atMs >= lookEveryMs(topic)) {
      [look.atMs, look.isRunning] = [seams.clock.elapsedMs(), true];
      try {
        look.positions = await this.#positionsIn(topic, definitionsOf(topic.name));
        onChange(topic);
        const before = look.holders;
        look.holders = await holdersOf(topic, look.positions ?? []);
        if (before.length + look.holders.length > 0) this.#onRemarks();
      } catch (error) {
        if (!signal.aborted) seams.log.warn(`topic ${topic.name} keeps its old events for now: ${messageOf(error)}`);
      }
      look.isRunning = false;
    }
    onChange(topic);
  }

  async #positionsIn({ name, id }: TopicLog, known: readonly string[] | null): Promise<Look['positions']> {
    const { znodes } = this.#options;
    // A reload may add a stream, whose position is then unknown.
    if (known?.length === 0) return null;
    return [...(await readCheckpoints(znodes, known))].flatMap(([pipeline, checkpoint]) => {
      const own = unsettledIn(name, [checkpoint], known === null ? 'all' : 'readers', id);
      return own.map((offsets) => ({ pipeline, offsets }));
    });
  }

  *#remarks(): Iterable<Remark> {
    for (const topic of this.#options.topics.values()) {
      const holders = removesEvents(topic) ? (this.#looks.get(topic)?.holders ?? []) : [];
      if (holders.length === 0) continue;
      const what = topic.settings.cleanup === 'compact' ? 'deletions' : 'events';
      const readers = holders.length === 1 ? `pipeline ${holders[0]} has` : `pipelines ${holders.join(', ')} have`;
      const detail = `topic ${topic.name} keeps ${what} past their retention, because ${readers} not read them`;
      yield { code: 'inputs-kept', topic: topic.name, subject: topic.name, detail };
    }
  }
}

/** The streams for which the topic keeps events that are due for removal. */
async function holdersOf({ partitions }: TopicLog, positions: readonly Position[]): Promise<readonly string[]> {
  const holders = new Set<string>();
  for (const partition of partitions) {
    const offsetOf = ({ offsets }: Position): number => Math.max(partition.start, offsets[partition.index] ?? 0);
    if (positions.every((one) => offsetOf(one) >= partition.highWater)) continue;
    const overdueTo = await partition.overdueTo();
    for (const one of positions) {
      if (offsetOf(one) >= overdueTo || holders.has(one.pipeline)) continue;
      // A stream that has read everything may stand before a transaction's marker.
      const { events } = await countEvents(partition, offsetOf(one), { bytes: 1 });
      if (events > 0) holders.add(one.pipeline);
    }
  }
  return [...holders];
}

/** By retention, or as compaction removes old tombstones. */
function removesEvents({ settings: { retentionMs, retentionBytes, cleanup } }: TopicLog): boolean {
  return (retentionMs ?? retentionBytes) !== null || cleanup !== 'delete';
}

function lookEveryMs({ settings }: TopicLog): number {
  const { retentionMs, tombstoneMs } = segmentSettingsOf(settings);
  return Math.min(LOOK_EVERY_MS, (retentionMs ?? Infinity) / 8, tombstoneMs / 8);
}
