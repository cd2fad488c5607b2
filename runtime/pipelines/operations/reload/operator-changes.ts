/** What a reload does to the open state of a pipeline's operators, for `config plan` and the log. */

import { addedParts } from '../../../../core/events/backfill/added-tables.ts';
import { loggedNames, removalNotice, STEP_LIST_ENTRY } from '../../../../core/events/operators/state-log.ts';
import { isSame } from '../../../../core/events/plan/differences.ts';
import { definedSteps, isMergedStream } from '../../../../core/events/plan/outline.ts';
import { type Plan, type PlanStep, withoutCode } from '../../../../core/events/plan/plan.ts';
import { isStored, type StepChanges, stepChanges } from '../../../../core/events/plan/step-changes.ts';
import { describeChange } from '../../../../core/hooks/state-definition.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import { needsChangeLog } from '../../lifecycle/open-topics.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { BaseServices } from '../../lifecycle/services.ts';

type Services = Pick<BaseServices, 'topics'>;

const REPROCESS = '"threadkeeper events reprocess"';

/** State without a change log passes only to the same operators. */
export function isSameChain(old: CheckedPipeline | null, wanted: CheckedPipeline): boolean {
  return isSame(withoutCode(old?.config.operators), withoutCode(wanted.config.operators));
}

/** Adds to a plan what it does to the steps of streams, a warning for each change that touches open state, and a refusal for each hold. */
export function withStateChanges(
  steps: readonly PlanStep[],
  running: Pick<RunningPipelines, 'checked' | 'byName' | 'services'>,
  wanted: { readonly pipelines: readonly CheckedPipeline[]; readonly strict: boolean },
): Required<Pick<Plan, 'steps' | 'warnings' | 'refusals'>> {
  const pairs = wanted.pipelines.flatMap((next, index) => {
    const old = running.checked.pipelines.find(({ config }) => config.storedName === next.config.storedName);
    if (old === undefined) return [];
    const isChanged = steps.some((step) => step.type === 'change-pipeline' && step.pipeline === next.config.name);
    const hold = wanted.strict && isChanged ? holdOf(running.byName.get(old.config.name), next) : null;
    return { name: next.config.name, key: `pipelines[${index}]`, old, next, ofSteps: changesOfSteps(old, next), hold };
  });
  const described = (step: PlanStep): PlanStep => {
    if (step.type !== 'change-pipeline') return step;
    const ofSteps = pairs.find(({ name }) => name === step.pipeline)?.ofSteps;
    return ofSteps == null ? step : { ...step, definition: ofSteps.lines };
  };
  const warnings = pairs.flatMap(({ name, old, next, ofSteps, hold }) =>
    hold === null ? stateWarnings(old, next, ofSteps, running.services).map((text) => `pipeline ${name}: ${text}`) : [],
  );
  const refusals = pairs.flatMap(({ name, key, hold }) => {
    const found = `that it would stop pipeline ${name}: ${hold}, after you have deployed this by a restart or with "strict": false`;
    return hold === null ? [] : { key, expected: 'a change that keeps the pipeline running (strict)', found };
  });
  return { steps: steps.map(described), warnings, refusals };
}

/** Why the new steps cannot continue with the state that is loaded here. Null if they can, or if the pipeline is held already. */
function holdOf(pipeline: ReturnType<RunningPipelines['byName']['get']>, next: CheckedPipeline): string | null {
  const stage = pipeline?.stages.sink;
  if (stage == null || stage.sink.heldBecause !== null || summariesOf(next) === undefined) return null;
  const stored = Array.from(stage.states?.ready().values() ?? [], ({ tables }) => tables[0]?.peek(STEP_LIST_ENTRY));
  return stored.map((list) => listOf(next, list)).find((list) => typeof list === 'string') ?? null;
}

/** The list of steps that a partition would have after this one. A string says why they cannot continue. */
function listOf({ operators, config }: CheckedPipeline, list: unknown, hasHadEvents = false) {
  const isMerged = isMergedStream(config);
  // The catalog says whether separate tables can become one.
  const stored = isMerged && list !== undefined ? { ...propertiesOf(list), isMerged } : list;
  return operators[0]?.recipe.backfill?.(isMerged).listIn({ stored, hasHadEvents }, 0);
}

function stateWarnings(old: CheckedPipeline, next: CheckedPipeline, ofSteps: StepChanges | null, services: Services) {
  if (!needsChangeLog(old, services)) return lostState(old, next, services);
  const ofOperators = isSameChain(old, next) ? [] : [...lostState(old, next, services), ...continuedState(old, next)];
  if (ofSteps === null) return ofOperators;
  return holdWarnings(old, next) ?? [...ofSteps.warnings, ...(definedSteps(next.config) === null ? ofOperators : [])];
}

/** Null unless both are streams. */
function changesOfSteps(old: CheckedPipeline, next: CheckedPipeline): StepChanges | null {
  const [before, after] = [old, next].map(summariesOf);
  if (before === undefined || after === undefined) return null;
  // A rename alone changes no table.
  const rename = (table: string) => next.config.name + table.slice(old.config.name.length);
  return stepChanges(
    before.map((step) => ({ ...step, table: step.table && rename(step.table) })),
    after,
    { due: dueAfter(old, next), isEdited: digestOf(old) !== digestOf(next) },
  );
}

/** The steps and tables whose backfill the deploy makes due. */
function dueAfter(old: CheckedPipeline, next: CheckedPipeline): readonly string[] {
  const [list, recipe] = [listOf(next, listOf(old, undefined), true), next.operators[0]?.recipe.backfill?.(true)];
  if (recipe === undefined || typeof list !== 'object') return [];
  return addedParts(recipe.graph, [list]).flatMap(({ branch }) => branch.stored.map(({ name }) => name));
}

function digestOf({ operators }: CheckedPipeline): string | undefined {
  return operators[0]?.source?.code?.digest;
}

/**
 * For a hold that is not refused. The running steps may be held themselves, or have their state in another process.
 * @returns null unless it may hold. Other advice, such as a backfill, would not work then
 */
function holdWarnings(old: CheckedPipeline, next: CheckedPipeline): readonly string[] | null {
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
    if (former === undefined || recipe.stepSummaries !== undefined || isSame(former.given, given)) return [];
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
    (step, at) => [names[at] ?? '', { ...step, given: config.operators[step.position ?? at]?.options }] as const,
  );
  return new Map(named.filter(([, { recipe }]) => recipe.stateless !== true));
}
