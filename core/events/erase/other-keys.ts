/** An erase goes by key. These rules find the pipelines that keep data of an event under another one, and say how to remove that. */

import { flowOf, outputsOf, type PipelineShape } from '../plan/config-shape.ts';
import type { NotErased } from './erase-plan.ts';

export function usesOtherKeys({ operators }: PipelineShape): boolean {
  return operators
    .map(flowOf)
    .some(({ rekeys, stateBy = [] }) => rekeys === true || (stateBy.length > 0 && !stateBy.includes('partitionkey')));
}

/** For such a pipeline. Null if it has neither state nor outputs. */
export function leftUnderOtherKeys(
  pipeline: PipelineShape,
  { hasState, hasTables }: { readonly hasState: boolean; readonly hasTables: boolean },
): NotErased | null {
  const { name } = pipeline;
  const topics = [...new Set(outputsOf(pipeline).map(({ topic }) => topic))].map((topic) => `topic ${topic}`);
  const places = [...(hasState ? ['its state'] : []), ...topics];
  if (places.length === 0) return null;
  const problem = `pipeline ${name} may keep data of the erased events under other keys, in ${places.join(' and ')}`;
  const first = topics.length === 0 ? '' : `erase those keys from ${topics.join(' and ')}, `;
  const advice = `${first}run "threadkeeper events reprocess ${name} --from start", and then erase again`;
  // A backfill replaces the values, but the state topic keeps the earlier ones until it is compacted.
  const backfill = `To correct its tables while they stay readable, run "threadkeeper events backfill ${name}". `;
  const detail = `${problem}. ${hasState && hasTables ? backfill : ''}To remove that data from all files, ${advice}`;
  return { kind: 'pipeline', detail };
}
