/** Puts the partitions of a topic in order for operators whose keys have to meet, as for a stream. */

import {
  type CloudEvent,
  eventTimeMs,
  type Generator,
  type Operator,
  type OperatorScope,
  type StepContext,
  type StepRecipe,
} from 'threadkeeper/plugin';
import { callsOf } from '../builder.ts';
import { graphOf } from '../graph.ts';
import { inputsRecipe } from '../inputs.ts';
import type { ValueContext } from '../types.ts';
import type { ListedOperator } from './translate.ts';

export function orderedPartitions(topic: string, operators: readonly ListedOperator[]): StepRecipe<Generator> {
  const idleTimes = operators.flatMap(({ isBuiltIn, options }) => (isBuiltIn && optionOf(options, 'idleMs')) || []);
  const options = { ...(idleTimes.length > 0 && { idleMs: Math.max(...idleTimes.map(Number)) }), ...timeBy(operators) };
  return inputsRecipe(graphOf(callsOf((from) => from(topic, options).keep())));
}

function optionOf(options: unknown, name: string): unknown {
  return (options as Readonly<Record<string, unknown>> | undefined)?.[name];
}

/** If `map` takes the time from the data before the first state, the order has to go by that. Those operators have no effects. */
function timeBy(operators: readonly ListedOperator[]) {
  const end = operators.findIndex(({ isBuiltIn, recipe }) => !isBuiltIn || recipe.stateless !== true);
  const leading = end < 0 ? operators : operators.slice(0, end);
  const last = leading.findLastIndex(({ name, options }) => name === 'map' && optionOf(options, 'time') != null);
  if (last < 0) return {};
  const steps = leading.slice(0, last + 1).map(({ recipe, options }) => recipe.create(options, {} as StepContext));
  const passed = (event: CloudEvent | undefined, step: Operator) =>
    event && ([...step.apply(event, {} as OperatorScope)].find(({ topic }) => topic === null)?.event as CloudEvent);
  return {
    time(_: unknown, { event }: ValueContext): Date {
      const retimed = (steps as readonly Operator[]).reduce(passed, event);
      // An event that reaches no state need not wait for any other.
      return new Date(retimed === undefined ? 0 : eventTimeMs(retimed, 0));
    },
  };
}
