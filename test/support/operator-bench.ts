/** One operator on a table of its own, to be fed event by event on a clock that stands where the test puts it. */

import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import { StateTable } from '../../core/events/operators/state-table.ts';
import type { Plugin } from '../../core/hooks/define.ts';
import type { Operator, OperatorOutput } from '../../core/hooks/operator.ts';
import { HookTable } from '../../core/hooks/plugin-hooks.ts';
import type { StepContext } from '../../core/hooks/steps.ts';
import { checkOptions } from '../../runtime/pipelines/base/plugins/check-options.ts';
import { makeBench } from './plugin-bench.ts';
import { hostOn } from './plugin-host.ts';

export interface OperatorBench {
  readonly state: StateTable;
  readonly operator: Operator;
  /** All its options, with their defaults. */
  readonly options: unknown;
  /** What the operator has logged. */
  readonly lines: readonly string[];
  partition: number;
  /** Time of handling; tests move it. At first, a day after `second(0)`. */
  nowMs: number;
  /** How long the pipeline has run without a pause; at first, for ever. */
  runningMs: number;
  /** What comes of the events, in their order; attributes that are missing are filled in. */
  feed(...events: readonly Partial<EventInit>[]): OperatorOutput[];
  tick(): OperatorOutput[];
}

/** @param state  that of an earlier bench, for a deploy @throws ConfigError for options that the operator refuses */
export async function operatorBench(
  plugin: Plugin,
  options: unknown,
  state = new StateTable(),
  context: Partial<StepContext> = {},
): Promise<OperatorBench> {
  const bench = makeBench();
  const table = new HookTable((error) => bench.lines.push(error.message));
  plugin.apply(hostOn(table, plugin.name, bench.context.log));
  table.seal();
  const recipe = table.operator.recipeOf(plugin.name);
  if (recipe === null) throw new Error(`${plugin.name} makes no operator`);
  const checked = await checkOptions(recipe, options, { origin: 'test', key: 'options' });
  const operator: Operator = await recipe.create(checked, { ...bench.context, ...context });
  let ids = 0;
  const made: OperatorBench = {
    state,
    operator,
    options: checked,
    lines: bench.lines,
    partition: 0,
    nowMs: Date.UTC(2024, 0, 2),
    runningMs: Number.POSITIVE_INFINITY,
    feed: (...events) =>
      events.flatMap((event) => {
        ids += 1;
        const whole: CloudEvent = { specversion: '1.0', id: `${ids}`, source: '/s', type: 't', ...event };
        return [...operator.apply(whole, { state, partition: made.partition, nowMs: made.nowMs })];
      }),
    tick: () => [...(operator.tick?.({ state, partition: 0, nowMs: made.nowMs, runningMs: made.runningMs }) ?? [])],
  };
  return made;
}

/** An event's time at so many seconds of a certain day. */
export function second(seconds: number): string {
  return new Date(Date.UTC(2024, 0, 1) + seconds * 1000).toISOString();
}
