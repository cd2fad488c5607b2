/** Reads the timelines of keys across pipelines: the committed entries from their stores, then what is unfinished now. */

import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import {
  ABOVE_ENTRIES,
  keyInName,
  lastEntries,
  nameAbove,
  parseEntry,
  searchPrefix,
  type TimelineEntry,
  timelinePrefix,
} from '../../../../core/events/timeline/entry.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';
import type { TimelineClock } from '../../event-path/timeline-writer.ts';
import type { Pipeline } from '../../lifecycle/pipeline.ts';

export const TIMELINE_LIMIT_MAX = 1000;

/** Selects entries of a key's timeline. */
export interface TimelineOptions {
  /** How many committed entries to return, counted from the newest. At most 1000. Default 100. */
  readonly limit?: number | undefined;
  /** The `cursor` of an entry. Returns the entries before it, and no unfinished events. */
  readonly before?: string | undefined;
  /** Only this pipeline. Default: all. */
  readonly pipeline?: string | undefined;
}

interface TimelineParts {
  /** All pipelines. */
  readonly pipelines: readonly Pipeline[];
  readonly timeline: TimelineClock;
  readonly clock: Clock;
}

/** @throws RangeError for an invalid option; TypeError for a key that is not a string */
export async function timelineOf(
  key: string,
  { limit = 100, before, pipeline }: TimelineOptions,
  { pipelines, timeline, clock }: TimelineParts,
): Promise<readonly TimelineEntry[]> {
  if (typeof key !== 'string') throw new TypeError(`expected a string as the key, found ${typeof key}`);
  if (!Number.isInteger(limit) || limit < 1 || limit > TIMELINE_LIMIT_MAX)
    throw new RangeError(`limit: expected a whole number from 1 to ${TIMELINE_LIMIT_MAX}, found ${limit}`);
  // One more, because the range includes the cursor's own entry.
  const range = { from: timelinePrefix(key), before: nameAbove(key, before), limit: limit + 1, reverse: true };
  const sinks = await sinksOf(
    pipelines.filter(({ name }) => pipeline === undefined || name === pipeline || name === handlerPipelineOf(pipeline)),
  );
  const wallMs = clock.now();
  const stored = await Promise.all(
    sinks.map(async ({ name, sink }) =>
      (await sink.intake.store.query(() => sink.intake.store.notes(range))).flatMap((note) =>
        note.expiresMs > wallMs ? parseEntry(name, note) : [],
      ),
    ),
  );
  // A shorter `keepMs` applies at once. Without one, what was recorded stays until it expires.
  const oldestMs = wallMs - (timeline.keepMs() || Infinity);
  const kept = stored.flat().filter(({ atMs }) => atMs > oldestMs);
  const presentIn = sinks.map(({ sink }) =>
    before === undefined ? sink.intake.store.mirror.whenReady(() => sink.report.presentOf(key)) : [],
  );
  const present = (await Promise.all(presentIn)).flat();
  // An event is in the store a moment before the scheduler hears of its commit.
  const isCommitted = ({ pipeline: name, event, outcome }: TimelineEntry): boolean =>
    outcome === 'running' &&
    kept.some((one) => one.pipeline === name && one.event.id === event.id && one.event.offset === event.offset);
  return [...lastEntries(kept, { before, limit }), ...present.filter((entry) => !isCommitted(entry))];
}

/** Keys with entries that begin with `start`: up to `limit` of each pipeline. */
export async function keysWithTimeline(
  start: string,
  limit: number,
  pipelines: readonly Pipeline[],
): Promise<readonly string[]> {
  const stores = (await sinksOf(pipelines)).map(({ sink }) => sink.intake.store);
  return (await Promise.all(stores.map((store) => store.query(() => keysIn(store, start, limit))))).flat();
}

/** Skips from key to key. */
function keysIn(store: PipelineStore, start: string, limit: number): readonly string[] {
  const keys: string[] = [];
  const prefix = searchPrefix(start);
  for (let from = prefix; keys.length < limit;) {
    const [note] = store.notes({ from, before: ABOVE_ENTRIES, limit: 1 });
    if (note === undefined || !note.name.startsWith(prefix)) break;
    const key = keyInName(note.name);
    keys.push(key);
    from = nameAbove(key, undefined);
  }
  return keys;
}

async function sinksOf(pipelines: readonly Pipeline[]) {
  const sinks = pipelines.flatMap(({ name, stages }) => (stages.sink === null ? [] : { name, sink: stages.sink.sink }));
  await Promise.all(sinks.map(({ sink }) => (sink.isRunning ? sink.intake.loaded() : null)));
  return sinks;
}
