/**
 * Runs a built-in operator as a step. The user's functions fill the parts that its options name.
 *
 * A definition has one clock. So the operator's own is pinned, and moves only where the runner advances it.
 */

import type { Operator, Plugin, PluginHost, StepContext, StepRecipe } from 'threadkeeper/plugin';
import { resetClock } from '../../../core/events/operators/event-clock.ts';
import { type Step, type StepScope, validated } from '../step.ts';

export class BuiltIn {
  readonly #plugin: Plugin;
  readonly #sample: object;
  #eraser: Operator | null = null;

  /** @param sample  any valid options */
  constructor(plugin: Plugin, sample: object) {
    this.#plugin = plugin;
    this.#sample = sample;
  }

  /** @returns them with their defaults @throws TypeError */
  check(options: object): Record<string, unknown> {
    const { options: schema } = this.#recipe();
    return { ...(schema && (validated(schema, options) as object)) };
  }

  /** The built-in operators are created synchronously. */
  create(checked: object, context: StepContext): Operator {
    return this.#recipe().create(checked, context) as Operator;
  }

  /** One that only serves an erase. It needs no step, because an erase also covers those that a deploy has removed. */
  eraser(context: StepContext): Operator {
    this.#eraser ??= this.create(this.check(this.#sample), context);
    return this.#eraser;
  }

  #recipe(): StepRecipe<Operator> {
    const recipes: StepRecipe<Operator>[] = [];
    const tap = (make: () => StepRecipe<Operator>): number => recipes.push(make());
    this.#plugin.apply({ hooks: { operator: { for: () => ({ tap }) } } } as unknown as PluginHost);
    return recipes[0] as StepRecipe<Operator>;
  }
}

/** The options with which the operator leaves all judgement of time to the definition's clock. */
export const WITHOUT_OWN_TIME = { outOfOrderMs: 0, aheadMs: 1e15, hold: true };

const NOTHING = (): void => {};

/** Gives the operator the step's time. */
export function advanced(scope: StepScope): StepScope & { readonly runningMs: number } {
  const { state, partition, nowMs, watermarkMs, tickAgain = NOTHING, checkResult } = scope;
  state.limits.advancedMs = watermarkMs;
  return { state, partition, nowMs, watermarkMs, tickAgain, checkResult, runningMs: 0 };
}

/** What the step takes over as it is. */
export function readersOf(operator: Operator): Required<Pick<Step, 'outlook' | 'countDue' | 'inspect' | 'onRestart'>> {
  return {
    onRestart: resetClock,
    outlook: (state) => operator.timed?.outlook(state) ?? null,
    countDue: (state, watermarkMs, max) => operator.countDue?.(state, watermarkMs, max) ?? 0,
    inspect: (key, state, max) => operator.inspect?.(key, state, max) ?? [],
  };
}
