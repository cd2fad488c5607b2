/** Gathers the facts for the rules in core/events/backfill, and finds out what a backfill will do. It changes nothing. */

import { type Branch, branchOf, inputsIn, isTotal, tablesIn } from '../../../../core/events/backfill/branch.ts';
import { firstInputsIn, firstInputsPath, isReplaced } from '../../../../core/events/backfill/first-inputs.ts';
import {
  type InputFacts,
  isAddedAfter,
  refusalOf,
  removalOf,
  warningsOfCompaction,
} from '../../../../core/events/backfill/refusals.ts';
import type { BackfillOptions, BackfillReport } from '../../../../core/events/backfill/report.ts';
import { addedInAll } from '../../../../core/events/backfill/step-notes.ts';
import type { InputPosition } from '../../../../core/events/groups/merge-position.ts';
import { cutCopyPath, cutMsIn } from '../../../../core/events/move/cut-copies.ts';
import { timeOfRound } from '../../../../core/events/reprocess/round.ts';
import type { Cutoff } from '../../../../core/hooks/backfill-access.ts';
import { firstStoredMs } from '../../../../core/hooks/topic-rewind.ts';
import { splitTableName, tableNameOf } from '../../../../core/kit/table-names.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { StoredRound } from '../../lifecycle/rounds.ts';
import { boundsOf } from '../../streams/feeders/merge-input.ts';
import { growthsAfter } from '../reprocess/growths.ts';
import type { LiveDefinition } from './live.ts';

export interface Plan {
  readonly branch: Branch;
  /** Where the stored events of each input begin. */
  readonly starts: readonly InputPosition[];
  readonly cutoff: Cutoff | null;
  readonly report: BackfillReport;
}

interface Input extends InputFacts {
  readonly start: InputPosition;
  readonly offsets: number;
  readonly warnings: readonly string[];
}

/** @throws Refusal */
export async function planBackfill(
  live: LiveDefinition,
  table: string,
  { from, signal }: BackfillOptions & { readonly signal: AbortSignal },
): Promise<Plan> {
  const { name: pipeline, recipe } = live;
  const branch = branchOf(recipe.graph, tablesNamed(live, splitTableName(table)[1]));
  await live.checkNothingIsAside(signal);
  const { watermarks, lists } = await live.whileStill((cut) => cut, signal);
  const inputs = await Promise.all(inputsIn(branch.running).map((topic) => inputOf(live, topic, signal)));
  const addedMs = addedInAll([...lists].flatMap(([partition, list]) => (watermarks.has(partition) ? list : [])));
  const [fromMs, watermarkMs] = [from?.timeMs ?? null, Math.min(...watermarks.values())];
  const refusal = refusalOf({ pipeline, branch, inputs, aheadMs: recipe.aheadMs, fromMs, watermarkMs, addedMs });
  if (refusal !== null) throw live.refusal(refusal);
  const added = [...addedMs].flatMap(([name, atMs]) => (isAddedAfter(atMs, fromMs ?? Infinity) ? name : []));
  const lacksEvents = inputs.some(({ removedBeforeMs }) => removedBeforeMs !== null);
  const cutoff = fromMs === null ? null : { fromMs, added, watermarkMs, lacksEvents };
  return {
    branch,
    starts: inputs.map(({ start }) => start),
    cutoff,
    report: reportOf(pipeline, branch, inputs, cutoff),
  };
}

/** @param name  '' for all */
function tablesNamed(live: LiveDefinition, name: string): Branch['stored'] {
  const all = live.recipe.graph.steps.filter(({ table }) => table !== null);
  if (all.length === 0)
    throw live.refusal(`it has no keep. To emit its results again, run: threadkeeper events reprocess ${live.name}`);
  const named = all.filter(({ table }) => name === '' || table === name);
  if (named.length > 0) return named;
  const names = tablesIn(all).map((table) => tableNameOf(live.name, table));
  throw live.refusal(`it has no keep with the name ${name}. Choose one of: ${names.join(', ')}`);
}

function reportOf(pipeline: string, branch: Branch, inputs: readonly Input[], cutoff: Cutoff | null): BackfillReport {
  const partial = branch.stored.filter((step) => cutoff?.lacksEvents && isTotal(step));
  return {
    pipeline,
    tables: tablesIn(branch.stored).map((table) => tableNameOf(pipeline, table)),
    steps: branch.stored.flatMap(({ name, table }) => (table === null ? name : [])),
    calls: branch.running.flatMap(({ name, kind }) => (kind === 'mapAsync' ? name : [])),
    reads: inputs.map(({ topic, offsets }) => ({ topic, offsets })),
    changed: 0,
    failed: 0,
    warnings: [
      ...inputs.flatMap(({ warnings }) => warnings),
      ...warningsOfCompaction(branch, inputs),
      ...partial.map(
        ({ name }) => `step ${name} lacks the events that retention has removed, so its results are partial`,
      ),
    ],
  };
}

async function inputOf(live: LiveDefinition, name: string, signal: AbortSignal): Promise<Input> {
  const { services, recipe, config } = live;
  const topic = services.topics.named(name);
  const bounds = boundsOf(topic);
  const { topicId, ends } = await bounds.extent(signal);
  const skipped = skippedIn(services.rounds.stored.get(config.storedName), name, topicId);
  const startOf = async (at: number) => Math.max(await bounds.startOf(at, signal), skipped.offsets[at] ?? 0);
  const start = { topic: name, topicId, offsets: await Promise.all(ends.map((_, at) => startOf(at))) };
  const cleanup = await topic.propagator.rewind?.cleanup?.();
  const removal = await removalIn(live, { start, skipped, cleanup }, signal);
  const { growths = [], warnings = [] } = recipe.isMerged ? {} : await growthsAfter(start, services);
  const erased = `topic ${name} is on Kafka, where an erase removes no events. Keys that you have erased come back: erase them again`;
  return {
    topic: name,
    isCompacted: cleanup === null ? null : cleanup !== undefined && cleanup.policy !== 'delete',
    ...removal,
    hasGrown: growths.length > 0,
    start,
    offsets: ends.reduce((sum, end, partition) => sum + Math.max(0, end - (start.offsets[partition] ?? 0)), 0),
    warnings: [...warnings, ...(topic.propagator.external === undefined ? [] : [erased])],
  };
}

interface StoredEvents {
  readonly start: InputPosition;
  readonly skipped: ReturnType<typeof skippedIn>;
  readonly cleanup: { readonly policy: string; readonly retentionMs?: number | null } | null | undefined;
}

/** Events may be gone through retention, through that of a move's source, or with a topic that this one has replaced. */
async function removalIn(
  { services, config: { storedName } }: LiveDefinition,
  { start: { topic, topicId, offsets }, skipped, cleanup }: StoredEvents,
  signal: AbortSignal,
) {
  const read = async (path: string) => jsonIn((await services.znodes.read(path))?.data ?? null);
  const noted = firstInputsIn(await read(firstInputsPath(storedName)));
  const isOther = isReplaced(noted, { round: services.rounds.of(storedName) ?? '', topic, id: topicId });
  const isCompact = cleanup?.policy === 'compact';
  const isCut = (offset: number, partition: number): boolean =>
    isOther || (!isCompact && offset !== (skipped.offsets[partition] ?? 0));
  const firstOf = async (offset: number, partition: number) => ({
    isCut: isCut(offset, partition),
    storedMs: await oldestMs(services.topics.named(topic), { partition, offset }, signal),
  });
  return removalOf(await Promise.all(offsets.some(isCut) ? offsets.map(firstOf) : []), {
    nowMs: services.seams.clock.now(),
    retentionMs: cleanup?.retentionMs ?? 0,
    cutMs: isCompact ? -Infinity : Math.max(cutMsIn(await read(cutCopyPath(topicId))), skipped.beforeMs),
  });
}

/**
 * The earlier results in a topic that a reprocess with `downstream` has written again. They would count twice.
 * After a move their offsets are unknown, so all that was stored before that reprocess counts as removed.
 */
function skippedIn(stored: StoredRound | undefined, topic: string, topicId: string) {
  const skipped = stored?.skipped?.find((one) => one.topic === topic);
  if (stored === undefined || skipped === undefined) return { offsets: [], beforeMs: -Infinity };
  if (skipped.topicId !== topicId) return { offsets: [], beforeMs: timeOfRound(stored.round) };
  return { offsets: skipped.offsets, beforeMs: -Infinity };
}

/** When the partition's first record was stored. Retention goes by its timestamp, if another program has set that. Null if it has none. */
async function oldestMs(
  { propagator }: Topic,
  { partition, offset }: Record<'partition' | 'offset', number>,
  signal: AbortSignal,
): Promise<number | null> {
  for await (const { events } of propagator.scanPartition(partition, offset, signal))
    if (events[0] !== undefined)
      return firstStoredMs({ ...events[0], partition }, propagator.rewind) ?? events[0].timeMs ?? null;
  return null;
}
