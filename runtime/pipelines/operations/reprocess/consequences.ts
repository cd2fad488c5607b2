/** What follows if a pipeline handles its events again: who gets its results, and the warnings of a reprocess and of a seek. */

import type { SeenOutput } from '../../../../core/events/groups/merge-position.ts';
import { flowOf, inputsOf, isReader, outputsOf } from '../../../../core/events/plan/config-shape.ts';
import { definedSteps } from '../../../../core/events/plan/outline.ts';
import type { PoolFeeder } from '../../../../core/events/plan/upstream.ts';
import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

type Parts = readonly CheckedPipeline[];
/** It may belong to another pool. */
type Reader = PoolFeeder['pipeline'];
/** The topics that the results reach, each with the other pipelines that read or merge it. */
export type Downstream = ReadonlyMap<string, readonly Reader[]>;

/** With `order: 'key'`, the operators and the handler of one entry in the configuration run as two pipelines. */
export function partsOf(running: RunningPipelines, name: string): Parts {
  const whole = running.configOf(name).splitFrom ?? name;
  return running.checked.pipelines.filter(({ config }) => (config.splitFrom ?? config.name) === whole);
}

export function statefulOperatorsOf({ operators }: CheckedPipeline): readonly string[] {
  return operators.filter(({ recipe }) => recipe.stateless !== true).map(({ name }) => name);
}

/** Jobs and workflows don't count: their state is what keeps a start from running twice. */
export function keepsState(pipeline: CheckedPipeline): boolean {
  if (pipeline.handler?.view?.runs !== undefined) return false;
  return pipeline.handler?.hasState === true || statefulOperatorsOf(pipeline).length > 0;
}

export function downstreamOf(running: RunningPipelines, parts: Parts, seen: readonly SeenOutput[] = []): Downstream {
  const feeders = running.services.feeders().all(seen);
  const own = feeders.filter(
    ({ kind, pipeline }) => kind !== 'source' && parts.some(({ config }) => config.storedName === pipeline.storedName),
  );
  const reached = new Set(own.flatMap(({ writes }) => writes));
  const readers = new Map<string, readonly Reader[]>();
  for (const topic of reached) {
    const next = feeders.filter((one) => one.reads.includes(topic) && !own.includes(one));
    for (const output of next.flatMap(({ writes }) => writes)) reached.add(output);
    readers.set(
      topic,
      next.map(({ pipeline }) => pipeline),
    );
  }
  for (const { storedName } of running.config.pipelines) readers.delete(stateTopicOf(storedName));
  return readers;
}

/** @param later  the pipelines that it takes along */
export function* reprocessWarnings(
  running: RunningPipelines,
  { first, later }: { readonly first: Parts; readonly later: Parts },
  downstream: Downstream,
): Generator<string> {
  const parts = [...first, ...later];
  const readers = readersIn(running, downstream).filter((one) => !later.includes(one));
  for (const part of first) yield* ownWarnings(running, part, 'its handler');
  for (const part of later) yield* ownWarnings(running, part, `the handler of ${part.config.name}`);
  if (parts.some(({ config }) => isReader(config)))
    yield 'it forgets every cancel, so cancelled events are handled too if it reads them again';
  // A handler need not declare its topics, so it may emit to any of them.
  const hasHandledTable = running.checked.pipelines.some(skipsHandled);
  for (const reader of readers) {
    const { name } = reader.config;
    if (reader.handler?.view?.runs !== undefined) yield `the results may start runs of ${name} again`;
    else if (keepsState(reader))
      yield `pipeline ${name} keeps its state, so it may count the results twice, or discard them as late. To compute it again too, add --downstream. To only empty it: threadkeeper events reprocess ${name} --from end`;
    else if (hasHandledTable && reader.handler !== null && !writesRows(reader))
      yield `if pipeline ${name} emits with idFrom, its ids repeat, and sql with handled skips the corrections. To give it new ids first, let it catch up and run: threadkeeper events reprocess ${name} --from end`;
  }
  for (const part of [...parts, ...readers].filter(writesRows))
    yield `${handlerIn(part)} runs its statement again for each new result, so that has to be an upsert. Other rows stay`;
  if (parts.some(({ config }) => running.named(config.name).topic.broker !== undefined))
    yield 'on Kafka, the groups of other programs get the results too, and are not listed';
}

function* ownWarnings(running: RunningPipelines, part: CheckedPipeline, handler: string): Generator<string> {
  const { name, topic } = part.config;
  const { state, letters } = running.named(name);
  if (part.handler !== null && !writesRows(part)) {
    yield `${handler} repeats its external calls, and may emit to topics that are not listed`;
    yield `an id that ${handler} sets stays the same, so dedupeMs or a reader may drop that event as a duplicate`;
  }
  if (inputsOf(part.config).length > 0 && !definedSteps(part.config))
    yield `it skips what topic ${topic} holds, including events that its merge has not put there`;
  const inputs = definedSteps(part.config) === null ? [] : [topic, ...inputsOf(part.config)];
  for (const own of inputs.filter((input) => outputsOf(part.config).some((output) => output.topic === input)))
    yield `it reads topic ${own}, and also writes those events again, so they count twice: read that topic in a second stream, and add --downstream`;
  if (letters.open > 0)
    yield `${name} closes the dead letters of the events that it reads again. Check any that are left before you redrive them`;
  if (state === 'paused') yield `${name} is paused, and computes nothing until you resume it`;
}

/** For a reprocess with `downstream`. @param skips  the topics between its pipelines */
export function* laterWarnings(
  running: RunningPipelines,
  skips: readonly string[],
  downstream: Downstream,
): Generator<string> {
  const filling = running.config.pipelines.filter(({ name, splitFrom }) => splitFrom ?? running.mergeOf(name));
  for (const topic of skips.filter((one) => !filling.some((pipeline) => pipeline.topic === one)))
    yield `it skips what topic ${topic} holds, including any events that your program or a Kafka client has published there`;
  for (const name of new Set([...downstream.values()].flat().map((one) => one.name)))
    if (!running.byName.has(name))
      yield `pipeline ${name} runs in another pool, so it is not computed again. If it has state, it may count the results twice`;
}

export function emptiedTableWarning(topic: string): string {
  return `it empties the table of topic ${topic}, so a lookup finds only the rows that arrive from now on. To keep the rows, give --from a time`;
}

export function countLateWarning(running: RunningPipelines, parts: Parts): string {
  const names = parts.flatMap(({ config: { name } }) => (actsOnTime(running, name) ? name : []));
  return names.length === 0
    ? 'it has no window or join, so counting late events changes nothing. For those of a later pipeline, add --downstream'
    : `the windows of ${names.join(', ')} stay open until all stored events are read, including those of live traffic`;
}

function actsOnTime({ byName }: RunningPipelines, name: string): boolean {
  return byName.get(name)?.stages.sink?.orders != null;
}

function mayRefuseLate(running: RunningPipelines, name: string): boolean {
  const runner = running.byName.get(name)?.stages.sink?.loop?.runner;
  return actsOnTime(running, name) && runner?.takesLateValues !== true;
}

/** For a redrive: the windows and joins that its events reach may have closed by now. */
export function redriveWarnings(running: RunningPipelines, name: string): readonly string[] {
  const own = running.checked.pipelines.filter(({ config }) => config.name === name);
  return [...new Set([...own, ...readersIn(running, downstreamOf(running, own))])]
    .filter(({ config }) => mayRefuseLate(running, config.name))
    .map(
      ({ config }) =>
        `pipeline ${config.name} sets a redriven event aside as late if its window has closed. To count it: threadkeeper events reprocess ${config.name} --count-late`,
    );
}

/** For a reprocess that does not say what to do with them. @throws RangeError if later pipelines would count its results twice */
export function checkNoLaterState(running: RunningPipelines, name: string, downstream: Downstream): void {
  const own = partsOf(running, name);
  const later = readersIn(running, downstream).filter((one) => keepsState(one) && !own.includes(one));
  const names = [...new Set(later.map(({ config }) => config.splitFrom ?? config.name))].join(' and ');
  if (later.length > 0)
    throw new RangeError(
      `pipeline ${name} was not reprocessed, because the state of ${names} would count its results twice. To compute that again too, set downstream: true (--downstream). If you have emptied it, or repeats do it no harm, set downstream: false (--no-downstream)`,
    );
}

/** For a seek that goes back. @throws RangeError if the pipeline's state would count the events twice */
export function checkNoOwnState(running: RunningPipelines, name: string): void {
  if (partsOf(running, name).some(keepsState))
    throw new RangeError(
      `pipeline ${name} was not moved, because its state would count the repeated events twice. To compute it again, run "threadkeeper events reprocess ${name}". To go back and keep the state, add --keep-state`,
    );
}

/** For a seek that has gone back. */
export function seekWarnings(running: RunningPipelines, name: string): readonly string[] {
  const parts = partsOf(running, name);
  // They cannot be reprocessed, and their state is what keeps a start from running twice.
  if (parts.some(({ handler }) => handler?.view?.runs !== undefined)) return [];
  const warnings = [...whatStays(running, parts)];
  if (warnings.length === 0) return [];
  return [...warnings, `to compute its results again: threadkeeper events reprocess ${name}`];
}

function* whatStays(running: RunningPipelines, parts: Parts): Generator<string> {
  for (const part of parts) {
    const { name } = part.config;
    const operators = statefulOperatorsOf(part).join(', ');
    if (part.handler?.hasState) yield `pipeline ${name} keeps its state and timers, so the repeated events count twice`;
    if (operators !== '')
      yield `pipeline ${name} keeps the state and any watermark of ${operators}, so the repeated events count twice, or are discarded as late`;
    if (skipsHandled(part)) yield `${handlerIn(part)} skips the events that its handled table lists`;
  }
  const known = readersIn(running, downstreamOf(running, parts));
  // A handler need not declare its topics, and this process may not have seen it emit yet.
  const mayEmitAnywhere = parts.some((part) => part.handler !== null && !writesRows(part));
  const others = mayEmitAnywhere ? running.checked.pipelines.filter((one) => !parts.includes(one)) : known;
  for (const other of others.filter(skipsHandled))
    yield `${handlerIn(other)} skips any event that a handler emits to it again, because its handled table lists that`;
}

function readersIn({ checked }: RunningPipelines, downstream: Downstream): Parts {
  const names = [...downstream.values()].flat().map(({ storedName }) => storedName);
  return checked.pipelines.filter(({ config }) => names.includes(config.storedName));
}

/** Such a handler declares whether it skips repeated events, and emits nothing. */
function writesRows({ config }: CheckedPipeline): boolean {
  return flowOf(config.handler).skipsRepeats !== undefined;
}

function skipsHandled({ config }: CheckedPipeline): boolean {
  return flowOf(config.handler).skipsRepeats === true;
}

function handlerIn({ handler, config }: CheckedPipeline): string {
  return `${handler?.name} in ${config.name}`;
}
