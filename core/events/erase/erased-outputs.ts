/**
 * Which outputs an erase covers if you name no topics.
 *
 * An output that has the key of its input belongs to the same customer, so it goes too. Under another key, 42 may be an order, and to
 * erase that would destroy data. To leave the topic out would keep the customer's data in silence. So the erase is refused, until you decide.
 */

import { BUILT_IN_FLOWS } from '../plan/built-in-flows.ts';
import { flowOf, inputsOf, type PipelineShape, type StepShape } from '../plan/config-shape.ts';
import { definedSteps } from '../plan/outline.ts';

interface Write {
  readonly pipeline: PipelineShape;
  readonly topic: string;
  readonly keepsKey: boolean;
}

interface Erase {
  readonly all: readonly PipelineShape[];
  /** Those of them that it covers. */
  readonly chosen: readonly PipelineShape[];
  /** Where a topic is, if that makes a difference. `compacted` is external, and would get tombstones. Null if it is covered anyway. */
  readonly placeOf: (topic: string) => 'local' | 'compacted' | null;
  /** The topics that SQL tables read. It covers those too, unless they are outputs that need a decision. */
  readonly ofTables?: readonly string[];
}

/** @throws RangeError if one of them needs a decision */
export function outputsToErase({ all, chosen, placeOf, ofTables = [] }: Erase): readonly string[] {
  const writes = all.flatMap(writesOf);
  const mixed = topicsWithOtherKeys(writes, chosen);
  const outputs = [...new Set(writes.filter((one) => chosen.includes(one.pipeline)).map(({ topic }) => topic))].sort();
  const isSafe = (topic: string): boolean =>
    (placeOf(topic) === 'local' || ofTables.includes(topic)) && !mixed.has(topic);
  const open = outputs.filter((topic) => placeOf(topic) !== null && !isSafe(topic));
  const same = [...new Set([...outputs.filter(isSafe), ...ofTables])].filter((topic) => !open.includes(topic));
  if (open.length === 0) return same;
  const reasons = open.map((topic) => `topic ${topic} ${mixed.get(topic) ?? 'is external, and would get tombstones'}`);
  const everywhere = `To erase everywhere, if the keys mean the same there, ${passTopics([...same, ...open])}`;
  throw new RangeError(
    `nothing was erased, because you have to name the topics: ${reasons.join(', and ')}. To leave ${open.join(' and ')} out, ${passTopics(same)}. ${everywhere}`,
  );
}

/** How to name these topics, in a program and on the command line. */
export function passTopics(topics: readonly string[]): string {
  const flags = topics.map((topic) => `--topic ${topic}`).join(' ') || '--no-topic';
  return `pass { topics: ${JSON.stringify(topics)} } (${flags})`;
}

/** Each with the reason. The results of their readers have such keys too. */
function topicsWithOtherKeys(writes: readonly Write[], chosen: readonly PipelineShape[]): ReadonlyMap<string, string> {
  const mixed = new Map<string, string>();
  const isOwn = ({ pipeline }: Write): boolean => chosen.includes(pipeline);
  for (const write of writes) {
    const { name } = write.pipeline;
    if (isOwn(write) && !write.keepsKey) mixed.set(write.topic, `may get other keys from pipeline ${name}`);
    else if (!isOwn(write) && !chosen.some((one) => reads(one, write.topic)))
      mixed.set(write.topic, `is also written by pipeline ${name}, which this erase leaves out`);
  }
  for (const input of mixed.keys())
    for (const { pipeline, topic } of writes.filter((one) => reads(one.pipeline, input) && !mixed.has(one.topic)))
      mixed.set(topic, `may get other keys from pipeline ${pipeline.name}`);
  return mixed;
}

function reads(pipeline: PipelineShape, topic: string): boolean {
  return pipeline.topic === topic || inputsOf(pipeline).includes(topic);
}

/** Only the topics that its steps declare. */
function writesOf(pipeline: PipelineShape): readonly Write[] {
  const { operators, handler, to } = pipeline;
  const writes: Write[] = [];
  let keepsKey = true;
  for (const step of handler === null ? operators : [...operators, handler]) {
    const isKnown = BUILT_IN_FLOWS.has(step.use) || (step === operators[0] && definedSteps(pipeline) !== null);
    for (const { topic, rekeys } of flowOf(step).outputs ?? [])
      if (topic !== null) writes.push({ pipeline, topic, keepsKey: keepsKey && isKnown && rekeys !== true });
    keepsKey &&= isKnown && passesKey(step);
  }
  return to === null ? writes : [...writes, { pipeline, topic: to, keepsKey }];
}

/** For a built-in operator. The results of `window` and `join` have the key of their option `by`. */
function passesKey(step: StepShape): boolean {
  const { rekeys, isHeld, stateBy = [] } = flowOf(step);
  return rekeys !== true && (isHeld === undefined || stateBy.every((part) => part === 'partitionkey'));
}
