/** The steps `join` and `dedupe`, on the operators of those names. */

import { type CloudEvent, fields, number, type OperatorOutput, oneOf } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import dedupeOperator from '../../operators/dedupe.ts';
import joinOperator from '../../operators/join.ts';
import {
  contextOf,
  keyIn,
  NAME_OPTION,
  type Output,
  ownEvent,
  passed,
  SPAN,
  type StepPlan,
  storable,
  userFunction,
  validated,
} from '../step.ts';
import { advanced, BuiltIn, readersOf, WITHOUT_OWN_TIME } from './built-in.ts';
import { withBacklog } from './waiting.ts';

const SIDES = { left: { part: 'type', is: 'left' }, right: { part: 'type', is: 'right' } };
export const JOIN = new BuiltIn(joinOperator, { ...SIDES, withinMs: 0 });

const JOIN_OPTIONS = fields({
  ...NAME_OPTION,
  withinMs: number({ ...SPAN, min: 0 }),
  unmatched: oneOf(['none', 'left', 'right', 'both'], 'none'),
});

export function join(options: unknown): StepPlan {
  const { name, ...rules } = validated(JOIN_OPTIONS, options);
  const checked = JOIN.check({ ...SIDES, ...rules, ...WITHOUT_OWN_TIME, perKeyMax: 100_000 });
  return {
    name,
    hasState: true,
    create({ context, discarded }) {
      const operator = JOIN.create({ ...checked, discarded }, context);
      const pairOf = (output: OperatorOutput): Output => {
        const pair = { ...output.event, data: copyOf(output.event.data) } as CloudEvent;
        return { ...output, event: ownEvent(context, keyIn(pair), pair), canWait: output.isResult === true };
      };
      return withBacklog({
        ...readersOf(operator),
        apply(event, scope, side) {
          const sided = { ...event, type: side === 0 ? 'left' : 'right', data: storable(event.data, 'the value') };
          return Array.from(operator.apply(sided, advanced(scope)), (output) =>
            output.discard === undefined ? pairOf(output) : { ...output, event },
          );
        },
        takeDue: (scope) => Array.from(operator.tick?.(advanced(scope)) ?? [], pairOf),
      });
    },
  };
}

const IDENTITY = { by: ['partitionkey', 'data.by'], keysMax: Number.MAX_SAFE_INTEGER };
export const DEDUPE = new BuiltIn(dedupeOperator, IDENTITY);
/** It goes before each key, because the operator would skip values without one. */
export const KEY_LEAD = '/';

const DEDUPE_OPTIONS = fields({ ...NAME_OPTION, withinMs: number({ ...SPAN, otherwise: 3_600_000 }) });

/** It keeps its own clock, which only says what to forget. */
export function dedupe({ by, ...options }: { readonly by?: unknown } = {}): StepPlan {
  const { name, withinMs } = validated(DEDUPE_OPTIONS, options);
  const identityOf = by === undefined ? null : userFunction(by, 'by');
  const checked = DEDUPE.check({ ...IDENTITY, withinMs });
  return {
    name,
    hasState: true,
    create({ context }) {
      const operator = DEDUPE.create(checked, context);
      return {
        apply(event, scope) {
          const identity = identityOf === null ? [event.source, event.id] : identityOf(event.data, contextOf(event));
          const data = { by: storable(identity ?? null, 'by') };
          const [kept] = operator.apply({ ...event, partitionkey: KEY_LEAD + keyIn(event), data }, scope);
          return kept === undefined ? [] : passed(event);
        },
      };
    },
  };
}
