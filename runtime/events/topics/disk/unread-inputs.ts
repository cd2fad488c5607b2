/**
 * Keeps retention away from the events that a definition with a merge has not settled (E613). It has no copy of them, and may be paused,
 * held or stopped for days. It goes by the checkpoints' znodes, which may lag but never lead.
 */

import { unsettledIn } from '../../../../core/events/groups/merge-position.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { Seams } from '../../shared/seams.ts';
import { jsonIn } from '../../shared/znodes.ts';
import type { TopicLog } from '../topic-log.ts';

const PIPELINES_PATH = '/threadkeeper/pipelines';
const LOOK_EVERY_MS = 10_000;

/** The stored names of the definitions that merge a topic. Null if this process does not run the pipelines, or is starting them. */
export type DefinitionsOf = (topic: string) => readonly string[] | null;

interface Look {
  atMs: number;
  isRunning: boolean;
  /** For each definition, its offsets by partition. Null until the first look has ended. */
  positions: readonly (readonly number[])[] | null;
}

interface UnreadInputsOptions {
  readonly definitionsOf: DefinitionsOf;
  readonly onChange: (topic: TopicLog) => void;
  readonly znodes: EventZnodes;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class UnreadInputs {
  readonly #options: UnreadInputsOptions;
  readonly #looks = new WeakMap<TopicLog, Look>();

  constructor(options: UnreadInputsOptions) {
    this.#options = options;
  }

  /** The first offset that retention must leave. Null if it may remove all. */
  keptFrom(topic: TopicLog, partition: number): number | null {
    if (!hasRetention(topic) || this.#options.definitionsOf(topic.name)?.length === 0) return null;
    const positions = this.#looks.get(topic)?.positions ?? [[]];
    return positions.length === 0 ? null : Math.min(...positions.map((offsets) => offsets[partition] ?? 0));
  }

  /** Never rejects. */
  async lookIfDue(topic: TopicLog): Promise<void> {
    const { definitionsOf, onChange, seams, signal } = this.#options;
    if (!hasRetention(topic)) return;
    const look = this.#looks.get(topic) ?? { atMs: -Infinity, isRunning: false, positions: null };
    this.#looks.set(topic, look);
    const everyMs = Math.min(LOOK_EVERY_MS, (topic.settings.retentionMs ?? Infinity) / 8);
    if (!look.isRunning && seams.clock.elapsedMs() - look.atMs >= everyMs) {
      [look.atMs, look.isRunning] = [seams.clock.elapsedMs(), true];
      try {
        look.positions = await this.#positionsIn(topic, definitionsOf(topic.name));
      } catch (error) {
        if (!signal.aborted) seams.log.warn(`topic ${topic.name} keeps its old events for now: ${messageOf(error)}`);
      }
      look.isRunning = false;
    }
    onChange(topic);
  }

  async #positionsIn({ name, id }: TopicLog, known: readonly string[] | null): Promise<Look['positions']> {
    const { znodes } = this.#options;
    // A reload may add a definition, whose position is then unknown.
    if (known?.length === 0) return null;
    const names = known ?? (await znodes.children(PIPELINES_PATH));
    const found = await znodes.readMany(names.map((pipeline) => `${PIPELINES_PATH}/${pipeline}/checkpoint`));
    const checkpoints = found.map((znode) => jsonIn(znode?.data ?? null));
    return unsettledIn(name, checkpoints, known === null ? 'all' : 'readers', id);
  }
}

function hasRetention({ settings: { retentionMs, retentionBytes, cleanup } }: TopicLog): boolean {
  return (retentionMs ?? retentionBytes) !== null && cleanup !== 'compact';
}
