/** What a reload does to the open state of a pipeline's operators, for `config plan` and the log. */

import { loggedNames, removalNotice } from '../../../../core/events/operators/state-log.ts';
import { isSame } from '../../../../core/events/plan/differences.ts';
import { withoutCode } from '../../../../core/events/plan/plan.ts';
import { describeChange } from '../../../../core/hooks/state-definition.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { PipelineServices } from '../../running/lifecycle/make-pipeline.ts';
import { needsChangeLog } from '../../running/lifecycle/open-topics.ts';

type Services = Pick<PipelineServices, 'topics'>;

const REPROCESS = '"threadkeeper events reprocess"';

/** State without a change log passes only to the same operators. */
export function isSameChain(old: CheckedPipeline | null, wanted: CheckedPipeline): boolean {
  return isSame(withoutCode(old?.config.operators), withoutCode(wanted.config.operators));
}

/** For a plan: a line for each change that touches open state. */
export function stateWarnings(
  running: readonly CheckedPipeline[],
  wanted: readonly CheckedPipeline[],
  services: Services,
): readonly string[] {
  return wanted.flatMap((next) => {
    const old = running.find(({ config }) => config.storedName === next.config.storedName);
    if (old === undefined || isSameChain(old, next)) return [];
    const continued = needsChangeLog(old, services) ? continuedState(old, next) : [];
    return [...lostState(old, next, services), ...continued].map((text) => `pipeline ${next.config.name}: ${text}`);
  });
}

/** The state that no operator continues. The others report a change themselves, when they meet their state. */
export function lostState(old: CheckedPipeline, wanted: CheckedPipeline, services: Services): readonly string[] {
  const [before, after] = [[...statefulIn(old).keys()], statefulIn(wanted)];
  if (before.length === 0 || isSameChain(old, wanted)) return [];
  if (!needsChangeLog(old, services)) {
    const why = `topic ${old.config.topic} keeps that state only in memory`;
    const advice = `On "log" or "kafka", state lasts through a change, and ${REPROCESS} can compute it again`;
    return [`a change of its operators drops the state of ${before.join(', ')}, because ${why}. ${advice}`];
  }
  return before.filter((name) => !after.has(name)).map(removalNotice);
}

function continuedState(old: CheckedPipeline, wanted: CheckedPipeline): readonly string[] {
  const before = statefulIn(old);
  return [...statefulIn(wanted)].flatMap(([name, { recipe, options, given }]) => {
    const former = before.get(name);
    if (former === undefined || isSame(former.given, given)) return [];
    if (recipe.changeEffects === undefined)
      return `operator ${name} has new options, and continues with its state. To compute that again, run ${REPROCESS}`;
    const change = describeChange(recipe.changeEffects, former.options, options);
    return change?.touchesState === true ? `operator ${name}: ${change.text}` : [];
  });
}

/** By their names in the change log. */
function statefulIn({ operators, config }: CheckedPipeline) {
  const names = loggedNames(operators);
  const named = operators.map(
    (step, at) => [names[at] ?? '', { ...step, given: config.operators[at]?.options }] as const,
  );
  return new Map(named.filter(([, { recipe }]) => recipe.stateless !== true));
}
