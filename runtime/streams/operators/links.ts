/** Creates a pipeline's operators and their host, in the same way on the app's thread and on a worker thread. */

import { type FollowNotices, ofStep } from '../../../core/events/notices/remarks.ts';
import { loggedNames } from '../../../core/events/operators/state-log.ts';
import type { Operator } from '../../../core/hooks/operator.ts';
import {
  type HostOptions,
  OperatorHost,
  type OperatorLink,
  type OperatorSteps,
  orderOf,
} from '../../../core/hooks/operator-host.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { LinkedOperators } from '../../../plugins/streams/rc/linked-operators.ts';
import type { CheckedStep } from '../../pipelines/base/config/check-pipelines.ts';
import { isBuiltInOperator } from '../../pipelines/base/config/compiled-operators.ts';
import { watchParts } from './watch-parts.ts';

type Steps = readonly CheckedStep<Operator>[];

export async function makeLinks(
  steps: Steps,
  context: StepContext & { readonly followNotices: FollowNotices },
  create: (step: CheckedStep<Operator>, context: StepContext) => Promise<Operator>,
): Promise<readonly OperatorLink[]> {
  const links: OperatorLink[] = [];
  const names = loggedNames(steps);
  const firstState = Math.min(
    ...steps.map(({ recipe, position }, at) => (recipe.stateless ? Infinity : (position ?? at))),
  );
  for (const [at, step] of steps.entries()) {
    const { name, plugin, recipe, position = at } = step;
    // A stream names its steps itself.
    const isStream = recipe.stepSummaries !== undefined;
    const followNotices = isStream ? context.followNotices : ofStep(context.followNotices, `operator ${names[at]}`);
    const operator = await create(step, { ...context, followNotices });
    // One without state may get a stored value from an earlier one, such as the row of a `lookup`.
    const changesValues = position >= firstState && !keepsValues(step);
    const parts = isBuiltInOperator(step) ? watchParts(name, step.givenOptions, followNotices) : undefined;
    const [isStateless, { erasedKeys }] = [recipe.stateless === true, context];
    links.push({ name, plugin, position, operator, isStateless, changesValues, parts, erasedKeys });
  }
  return links;
}

/** These never change a value in place. */
function keepsValues(step: CheckedStep<Operator>): boolean {
  return step.recipe.keepsValues === true || isBuiltInOperator(step);
}

interface Options extends Omit<HostOptions, 'link'>, Pick<StepContext, 'aroundResult'> {
  /** A worker thread watches each event and tick. */
  readonly watch?: (steps: OperatorSteps, host: OperatorHost) => OperatorSteps;
}

export function hostOf(
  links: readonly OperatorLink[],
  { aroundResult, watch = (steps) => steps, ...options }: Options,
) {
  return new OperatorHost(links, { ...options, link: (host) => watch(new LinkedOperators(host, aroundResult), host) });
}

/** The tables that each partition has. */
export function tablesOf(steps: Steps, links: readonly OperatorLink[]) {
  const operators = loggedNames(links);
  return {
    operators,
    stateful: operators.filter((_, at) => links[at]?.isStateless !== true),
    // A later operator may change what an earlier one has stored and emitted, such as the row of a `lookup`.
    guardsValues: !steps.every(keepsValues),
    hasParts: links[0]?.operator.steps !== undefined,
  };
}

/** Those with a clock, in the order in which an event passes them. */
export function timedLinksOf(links: readonly OperatorLink[]) {
  return orderOf(links).flatMap((at) => {
    const { operator, position = at } = links[at] as OperatorLink;
    return operator.timed === undefined ? [] : { at, position, timed: operator.timed };
  });
}
