/** What a reload does to the open state of a pipeline's operators, for `config plan` and the log. */

import { loggedNames, removalNotice } from '../../../../core/events/operators/state-log.ts';
import { isSame } from '../../../../core/events/plan/differences.ts';
import { type PlanStep, withoutCode } from '../../../../core/events/plan/plan.ts';
import { isStored, type StepChanges, stepChanges } from '../../../../core/events/plan/step-changes.ts';
import { describeChange } from '../../../../core/hooks/state-definition.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import { needsChangeLog } from '../../lifecycle/open-topics.ts';
import type { BaseServices } from '../../lifecycle/services.ts';

type Services = Pick<BaseServices, 'topics'>;

const REPROCESS = '"threadkeeper events reprocess"';

/** State without a change log passes only to the same operators. */
export function isSameChain(old: CheckedPipeline | null, wanted: CheckedPipeline): boolean {
  return isSame(withoutCode(old?.config.operators), withoutCode(wanted.config.operators));
}

/** Adds to a plan what it does to the steps of definitions, and a warning for each change that touches open state. */
export function withStateChanges(
  steps: readonly PlanStep[],
  running: readonly CheckedPipeline[],
  wanted: readonly CheckedPipeline[],
  services: Services,
): { readonly steps: readonly PlanStep[]; readonly warnings: readonly string[] } {
  const pairs = wanted.flatMap((next) => {
    const old = running.find(({ config }) => config.storedName === next.config.storedName);
    return old === undefined ? [] : { name: next.config.name, old, next, ofSteps: changesOfSteps(old, next) };
  });
  const described = (step: PlanStep): PlanStep => {
    if (step.type !== 'change-pipeline') return step;
    const ofSteps = pairs.find(({ name }) => name === step.pipeline)?.ofSteps;
    return ofSteps == null ? step : { ...step, definition: ofSteps.lines };
  };
  const warnings = pairs.flatMap(({ name, old, next, ofSteps }) =>
    stateWarnings(old, next, ofSteps, services).map((text) => `pipeline ${name}: ${text}`),
  );
  return { steps: steps.map(described), warnings };
}

function stateWarnings(old: CheckedPipeline, next: CheckedPipeline, ofSteps: StepChanges | null, services: Services) {
  if (!needsChangeLog(old, services)) return lostState(old, next, services);
  if (ofSteps !== null) return holdWarnings(old, next) ?? ofSteps.warnings;
  return isSameChain(old, next) ? [] : [...lostState(old, next, services), ...continuedState(old, next)];
}

/** Null unless both are definitions. */
function changesOfSteps(old: CheckedPipeline, next: CheckedPipeline): StepChanges | null {
  const [before, after] = [old, next].map(summariesOf);
  if (before === undefined || after === undefined) return null;
  // A rename alone changes no table.
  const rename = (table: string) => next.config.name + table.slice(old.config.name.length);
  return stepChanges(
    before.map((step) => ({ ...step, table: step.table && rename(step.table) })),
    after,
  );
}

/**
 * The running steps may be held themselves, or have had no event. So only the deploy can decide.
 * @returns null unless it may hold. Other advice, such as a backfill, would not work then
 */
function holdWarnings(old: CheckedPipeline, next: CheckedPipeline): readonly string[] | null {
  const listOf = ({ operators }: CheckedPipeline, stored: unknown) =>
    operators[0]?.recipe.backfill?.().listIn({ stored, hasHadEvents: false }, 0);
  const list = listOf(next, listOf(old, undefined));
  return typeof list === 'string'
    ? [`if the running steps have stored state, a deploy of this change holds it: ${list}`]
    : null;
}

function summariesOf({ operators }: CheckedPipeline) {
  return operators[0]?.recipe.stepSummaries;
}

/** The state that no operator continues. The others report a change themselves, when they meet their state. */
export function lostState(old: CheckedPipeline, wanted: CheckedPipeline, services: Services): readonly string[] {
  const [before, after] = [[...statefulIn(old).keys()], statefulIn(wanted)];
  if (before.length === 0 || isSameChain(old, wanted)) return [];
  const steps = summariesOf(old)?.filter(isStored);
  if (!needsChangeLog(old, services)) {
    const why = `topic ${old.config.topic} keeps that state only in memory`;
    const advice = `On "log" or "kafka", state lasts through a change, and ${REPROCESS} can compute it again`;
    const [parts, names] = steps === undefined ? ['operators', before] : ['steps', steps.map(({ name }) => name)];
    return [`a change of its ${parts} drops the state of ${names.join(', ')}, because ${why}. ${advice}`];
  }
  if (steps !== undefined && after.size === 0) return stepChanges(steps, []).warnings;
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
