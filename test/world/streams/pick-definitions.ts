/** Picks the graphs of definitions. Each reads only sources, whose events stay in the order of time, so it is exact through any outage. */

import type { Prng } from '../../simulation/prng.ts';
import type { DefinedStage, Definition, Graph, MergeInput, Source, WindowKind } from '../auditor/graph.ts';
import { Draft, pickAnyWindow, pickDedupe, pickFilter, pickJoin } from './pick-graph.ts';

const TWO_SIDED = ['join', 'lookup', 'combineLatest'];

export function pickDefinedGraph(chance: Prng): Graph {
  const draft = new Draft(chance);
  for (let count = chance.pick([1, 2]); count > 0; count -= 1) addDefinition(draft);
  return draft.graph;
}

function addDefinition(draft: Draft): void {
  const { chance } = draft;
  // With `new-key` and `two-inputs`, values have to meet. The others run by partition.
  const shape = chance.pick(['one-input', 'one-input', 'new-key-at-end', 'new-key', 'two-inputs', 'two-inputs']);
  const stages = withThrow(chance, shape === 'new-key-at-end' ? pickStagesBeforeKey(draft) : pickStages(draft));
  const hasTopicForEachSide = TWO_SIDED.includes(stages[0]?.type ?? '') && chance.chance(0.7);
  const types: Source['type'][] = hasTopicForEachSide ? ['order', 'payment'] : [undefined, undefined];
  const isKeyed = shape === 'new-key' || (shape === 'two-inputs' && chance.chance(0.4));
  const merges = (shape === 'two-inputs' ? types : [undefined]).map((type) => ({
    ...addInput(draft, type),
    ...(isKeyed && { key: 'data.user' as const }),
  }));
  const keeps: Definition['keep'][] = ['results', 'results', 'results-and-deletions'];
  const keep = chance.pick(shape === 'new-key-at-end' ? keeps : [...keeps, 'nothing' as const]);
  draft.pipelines.push({
    name: `defined${draft.pipelines.length + 1}`,
    merges,
    stages,
    keep,
    to: draft.topic('results'),
  });
}

function addInput(draft: Draft, type: Source['type']): MergeInput {
  const [topic, hasTime] = [draft.topic('source', draft.chance.pick([1, 2, 4])), draft.chance.chance(0.7)];
  draft.sources.push({ topic, hasTime, hasOrderedUsers: true, ...(type && { type }) });
  draft.growable.push(topic);
  return { topic, ...(!hasTime && { time: 'data.at' }) };
}

/** What comes before `keyBy().keep()`. Its results have a user, and the times of their publish. */
function pickStagesBeforeKey(draft: Draft): DefinedStage[] {
  const before = draft.chance.pick<DefinedStage[]>([[], [pickFilter(draft.chance)], [{ type: 'scan' }]]);
  return [...before, { type: 'key', part: 'data.user' }];
}

/** No stage hides the fields that an earlier one adds, except a window, which counts that one's values by their times. */
function pickStages(draft: Draft): DefinedStage[] {
  const { chance } = draft;
  const main = chance.pick<DefinedStage>([
    { type: 'scan' },
    { type: 'combineLatest' },
    { type: 'lookup', idleMs: null },
    { type: 'process', gapMs: chance.pick([2000, 4000]), idleMs: null },
    pickJoin(chance, null),
    pickAnyWindow(chance),
  ]);
  const hasWindow = ['process', 'join', 'window'].includes(main.type) && chance.chance(0.3);
  const first = chance.chance(0.25) ? [pickDedupe(draft)] : [];
  const last = hasWindow ? [pickAnyWindow(chance)] : [];
  return [...first, main, ...last.filter(({ kind }) => main.type !== 'window' || !splits(kind, main.kind))];
}

/** A stream refuses that. */
function splits(outer: WindowKind, inner: WindowKind): boolean {
  if ('session' in outer) return false;
  if ('days' in inner) return !('days' in outer);
  const spansMs = 'days' in outer ? [3_600_000] : Object.values('hopping' in outer ? outer.hopping : outer.tumbling);
  return 'tumbling' in inner && spansMs.some((spanMs) => spanMs % inner.tumbling.sizeMs !== 0);
}

/**
 * A failure has to have one meaning. After a join, it would undo a whole event for a pair, and nothing for a value without a partner.
 * After a dedupe and a step in which values wait, it would undo only the second.
 */
function withThrow(chance: Prng, stages: readonly DefinedStage[]): readonly DefinedStage[] {
  const isClear = (before: readonly DefinedStage[]): boolean => {
    const has = (type: string): boolean => before.some((stage) => stage.type === type);
    return has('window') || !(has('join') || (has('dedupe') && (has('lookup') || has('process'))));
  };
  const places = [...stages.keys(), stages.length].filter((at) => isClear(stages.slice(0, at)));
  // Later places have more to undo.
  const at = Math.max(chance.pick(places), chance.pick(places));
  return chance.chance(0.6) ? stages.toSpliced(at, 0, { type: 'throw' }) : stages;
}
