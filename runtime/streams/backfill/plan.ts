/** Gathers the facts for the rules in core/events/backfill, and finds out what a backfill will do. It changes nothing. */

import { type Branch, branchOf, inputsIn, tablesIn } from '../../../core/events/backfill/branch.ts';
import {
  type FirstInputs,
  firstInputsIn,
  firstInputsPath,
  idsOf,
  NOTHING_NOTED,
} from '../../../core/events/backfill/first-inputs.ts';
import type { InputFacts } from '../../../core/events/backfill/losses.ts';
import { type BackfillFacts, type Cutoff, cutoffOf } from '../../../core/events/backfill/proof.ts';
import { refusalOf, refusalWithoutFrom, warningsOf } from '../../../core/events/backfill/refusals.ts';
import type { BackfillOptions, BackfillReport } from '../../../core/events/backfill/report.ts';
import { addedInAll } from '../../../core/events/backfill/step-notes.ts';
import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { cutCopyPath, cutMsIn } from '../../../core/events/move/cut-copies.ts';
import { timeOfRound } from '../../../core/events/reprocess/round.ts';
import { splitTableName, tableNameOf } from '../../../core/kit/table-names.ts';
import { jsonIn } from '../../events/shared/znodes.ts';
import { oldestMs } from '../../pipelines/base/topics/oldest-event.ts';
import type { StoredRound } from '../../pipelines/lifecycle/rounds.ts';
import { growthsAfter } from '../../pipelines/operations/reprocess/growths.ts';
import { unnotedEraseWarnings } from '../../pipelines/operations/reprocess/unnoted-erases.ts';
import { boundsOf, eventsBetween } from '../feeders/merge-input.ts';
import { Corrections, type StoredCorrections } from '../inputs/corrections.ts';
import type { LiveStream } from './live.ts';

export interface Plan {
  readonly branch: Branch;
  /** Where the stored events of each input begin. */
  readonly starts: readonly InputPosition[];
  readonly cutoff: Cutoff | null;
  /** The inputs that may have lost events to compaction. */
  readonly compacted: readonly string[];
  /** From `editHashOf`: the events that an edited dead letter has replaced, without leaving its edit. */
  readonly edits: ReadonlySet<string>;
  readonly corrections: StoredCorrections;
  readonly report: BackfillReport;
}

interface Input extends InputFacts {
  readonly start: InputPosition;
  readonly offsets: number;
  readonly warnings: readonly string[];
}

export interface PlanOptions extends BackfillOptions {
  readonly signal: AbortSignal;
  /** It takes the place of the named tables. Its caller sees to it that no event counts twice, and needs no `from`. */
  readonly branch?: Branch | undefined;
}

/** @throws Refusal */
export async function planBackfill(live: LiveStream, table: string, options: PlanOptions): Promise<Plan> {
  const wanted = options.branch ?? branchOf(live.recipe.graph, tablesNamed(live, splitTableName(table)[1]));
  if (options.branch === undefined) await live.checkNothingIsAside(options.signal);
  const { inputs, ...known } = await gather(live, wanted, options);
  const factsOf = (branch: Branch) => {
    return { ...known, branch, inputs: inputs.filter(({ topic }) => inputsIn(branch.running).includes(topic)) };
  };
  const refusal = options.branch === undefined ? refusalWithoutFrom(factsOf(wanted)) : null;
  if (refusal !== null) throw live.refusal(refusal);
  const { branch, skipped } = provenPartOf(options.branch ? [wanted] : partsOf(wanted), factsOf, live);
  const facts = factsOf(branch);
  const cutoff = cutoffOf(facts);
  return {
    branch,
    starts: facts.inputs.map(({ start }) => start),
    cutoff,
    compacted: facts.inputs.flatMap(({ topic, isCompacted }) => (isCompacted === false ? [] : topic)),
    edits: new Set(known.records.flatMap(({ edits }) => edits)),
    corrections: await new Corrections(live.config, live.services).read(),
    report: reportOf(facts, [...skipped, ...warningsOf(facts, cutoff)]),
  };
}

async function gather(live: LiveStream, { graph, running }: Branch, { from, signal }: PlanOptions) {
  const { services, config } = live;
  const { watermarks, lists, records } = await live.whileStill((cut) => cut, signal);
  const stored = firstInputsIn(await readJson(live, firstInputsPath(config.storedName)));
  const noted = stored.round === (services.rounds.of(config.storedName) ?? '') ? stored : NOTHING_NOTED;
  return {
    pipeline: live.name,
    inputs: await Promise.all(inputsIn(running).map((topic) => inputOf(live, topic, noted, signal))),
    records: [...records.values()],
    formerInputs: noted.ids.flatMap(([topic]) => (inputsIn(graph.steps).includes(topic) ? [] : topic)),
    missed: [...lists.values()].flatMap(({ missed = [] }) => missed),
    fromMs: from?.timeMs ?? null,
    watermarkMs: Math.min(...watermarks.values()),
    addedMs: addedInAll([...lists].flatMap(([partition, list]) => (watermarks.has(partition) ? list : []))),
  };
}

/** The smallest branches that make it up. */
function partsOf({ graph, stored }: Branch): readonly Branch[] {
  const parts: Branch[] = [];
  for (const step of stored)
    if (step.table !== null && !parts.some((part) => part.stored.includes(step))) parts.push(branchOf(graph, [step]));
  return parts;
}

/** One table that cannot be computed again does not hold up the others. @throws Refusal if none is left */
function provenPartOf(parts: readonly Branch[], factsOf: (branch: Branch) => BackfillFacts, live: LiveStream) {
  const judged = parts.map((part) => {
    const [known] = part.running.flatMap(({ name }) => live.refusedSteps.get(name) ?? []);
    return { ...part, refusal: known ?? refusalOf(factsOf(part), cutoffOf(factsOf(part))) };
  });
  const proven = judged.filter(({ refusal }) => refusal === null);
  if (proven.length === 0) throw live.refusal(judged[0]?.refusal ?? '');
  const { graph } = live.recipe;
  const stepsIn = (list: 'stored' | 'running') =>
    graph.steps.filter((step) => proven.some((one) => one[list].includes(step)));
  const skipped = judged.flatMap(({ stored, refusal }) =>
    refusal === null ? [] : `it leaves out ${namesOf(live.name, stored).join(', ')}: ${refusal}`,
  );
  const skipsTaps = proven.some((one) => one.skipsTaps);
  return { branch: { graph, stored: stepsIn('stored'), running: stepsIn('running'), skipsTaps }, skipped };
}

function namesOf(pipeline: string, steps: Branch['stored']): readonly string[] {
  return tablesIn(steps).map((table) => tableNameOf(pipeline, table));
}

/** @param name  '' for all */
function tablesNamed(live: LiveStream, name: string): Branch['stored'] {
  const all = live.recipe.graph.steps.filter(({ table }) => table !== null);
  if (all.length === 0)
    throw live.refusal(`it has no keep. To emit its results again, run: threadkeeper events reprocess ${live.name}`);
  const named = all.filter(({ table }) => name === '' || table === name);
  if (named.length > 0) return named;
  throw live.refusal(`it has no keep with the name ${name}. Choose one of: ${namesOf(live.name, all).join(', ')}`);
}

function reportOf(
  { pipeline, branch, inputs }: Pick<BackfillFacts, 'pipeline' | 'branch'> & { readonly inputs: readonly Input[] },
  warnings: readonly string[],
): BackfillReport {
  return {
    pipeline,
    tables: namesOf(pipeline, branch.stored),
    steps: branch.stored.flatMap(({ name, table }) => (table === null ? name : [])),
    calls: branch.running.flatMap(({ name, kind }) => (kind === 'mapAsync' ? name : [])),
    reads: inputs.map(({ topic, offsets }) => ({ topic, offsets })),
    changed: 0,
    failed: 0,
    warnings: [...inputs.flatMap((input) => input.warnings), ...warnings],
  };
}

async function readJson({ services }: LiveStream, path: string): Promise<unknown> {
  return jsonIn((await services.znodes.read(path))?.data ?? null);
}

async function inputOf(live: LiveStream, name: string, noted: FirstInputs, signal: AbortSignal): Promise<Input> {
  const { services, recipe, config } = live;
  const topic = services.topics.named(name);
  const bounds = boundsOf(topic);
  const { topicId, ends } = await bounds.extent(signal);
  const skipped = skippedIn(services.rounds.stored.get(config.storedName), name, topicId);
  const startOf = async (at: number) => Math.max(await bounds.startOf(at, signal), skipped.offsets[at] ?? 0);
  const start = { topic: name, topicId, offsets: await Promise.all(ends.map((_, at) => startOf(at))) };
  const cleanup = await topic.propagator.rewind?.cleanup?.();
  const isCompact = cleanup === null ? null : cleanup !== undefined && cleanup.policy !== 'delete';
  const ids = idsOf(noted, name);
  const isReplaced = ids.length > 0 && !ids.includes(topicId);
  const { growths = [], warnings = [] } = recipe.isMerged ? {} : await growthsAfter(start, services);
  return {
    topic: name,
    topicId,
    starts: start.offsets,
    copiedFrom: isReplaced ? [] : ids,
    ...(await cutOf(live, { start, skipped, isReplaced }, signal)),
    isCompacted: noted.compacted.includes(name) || isCompact,
    hasGrown: growths.length > 0,
    start,
    offsets: await eventsBetween(bounds, start.offsets, ends, signal),
    warnings: [...warnings, ...(await unnotedEraseWarnings(services, config.storedName, start, signal))],
  };
}

interface StoredEvents {
  readonly start: InputPosition;
  readonly skipped: ReturnType<typeof skippedIn>;
  readonly isReplaced: boolean;
}

/** Events may be gone through retention, through that of a move's source, or with a topic that this one has replaced. */
async function cutOf(
  live: LiveStream,
  { start: { topic, topicId, offsets }, skipped, isReplaced }: StoredEvents,
  signal: AbortSignal,
): Promise<Pick<InputFacts, 'isCut' | 'guessedWholeMs'>> {
  const { topics, seams } = live.services;
  const cutMsOf = async (offset: number, partition: number): Promise<number> => {
    if (!isReplaced && offset === (skipped.offsets[partition] ?? 0)) return -Infinity;
    return (await oldestMs(topics.named(topic), { partition, offset }, signal)) ?? seams.clock.now();
  };
  const movedMs = cutMsIn(await readJson(live, cutCopyPath(topicId)));
  const cutMs = Math.max(movedMs, skipped.beforeMs, ...(await Promise.all(offsets.map(cutMsOf))));
  return { isCut: cutMs > -Infinity, guessedWholeMs: cutMs + live.recipe.aheadMs };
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
