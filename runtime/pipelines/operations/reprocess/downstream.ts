/** Finds the later pipelines of a reprocess with `downstream` in the running configuration. later-pipelines.ts has the rule. */

import { type SeenOutput, seenTopicsOf } from '../../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { type LaterPipelines, laterPipelines, type Stage } from '../../../../core/events/reprocess/later-pipelines.ts';
import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { keepsState } from './consequences.ts';

/** @param starts  the topics that the pipeline reads again @throws RangeError with the reason for a refusal */
export function laterPipelinesOf(
  running: RunningPipelines,
  pipeline: string,
  { starts, seen }: { readonly starts: readonly string[]; readonly seen: readonly SeenOutput[] },
): LaterPipelines {
  const later = laterPipelines(stagesOf(running, seen), pipeline, starts);
  const absent = later.names.find((name) => !running.byName.has(name));
  if (absent !== undefined)
    throw new RangeError(`pipeline ${absent} cannot be computed again with ${pipeline}: it runs in another pool`);
  return later;
}

function stagesOf({ checked, services }: RunningPipelines, seen: readonly SeenOutput[]): readonly Stage[] {
  const stateTopics = checked.pipelines.map(({ config }) => stateTopicOf(config.storedName));
  // The feeders lack the generators that only tick.
  const sources = checked.pipelines
    .filter(({ config }) => config.generator !== null && inputsOf(config).length === 0)
    .map(({ config }) => ({ pipeline: config, kind: 'source' as const, reads: [], writes: [config.topic] }));
  return [...sources, ...services.feeders().all()].map(({ pipeline: { name, storedName }, kind, reads, writes }) => {
    const own = checked.pipelines.find(({ config }) => config.storedName === storedName);
    const traced = kind === 'reader' ? seenTopicsOf(storedName, seen).filter((topic) => !writes.includes(topic)) : [];
    return {
      pipeline: own?.config.splitFrom ?? name,
      kind,
      reads,
      writes: [...writes, ...traced].filter((topic) => !stateTopics.includes(topic)),
      traced,
      hasState: kind === 'reader' && own !== undefined && keepsState(own),
    };
  });
}
