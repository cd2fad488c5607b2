/**
 * Whether the operators of an rc file need the events of all partitions in one table. It goes by their names and unchecked options,
 * because the configuration decides on the merge before it loads a plugin.
 */

import { propertiesOf } from '../../kit/properties.ts';
import { flowOf, type StepShape } from './config-shape.ts';

const STATELESS = ['filter', 'map', 'split', 'route', 'tee', 'sample', 'keyBy'];
const WITH_BY = ['window', 'join', 'lookup'];

/** The operator at which events of different keys meet. */
export interface Meeting {
  readonly at: number;
  /** The part in its option `by`. Null if it meets them after a new key, or in a table. */
  readonly by: string | null;
}

/** Whether it is `keep` or `groupBy`, which are steps of a stream under the same name. */
export function isTableOperator({ use, inline }: StepShape): boolean {
  return inline === undefined && (use === 'keep' || use === 'groupBy');
}

/** Null if each partition can run by itself. */
export function meetingIn(operators: readonly StepShape[]): Meeting | null {
  const lastTable = operators.findLastIndex(isTableOperator);
  const rekeyedAt = operators.findIndex((one, at) => one.use === 'keyBy' || (at < lastTable && flowOf(one).rekeys));
  const meets = (one: StepShape, at: number): boolean =>
    (isTableOperator(one) && one.use === 'groupBy') ||
    (rekeyedAt >= 0 && at > rekeyedAt && hasState(one)) ||
    (at < lastTable && otherKeyOf(one) !== null);
  const at = operators.findIndex(meets);
  if (at >= 0) return { at, by: null };
  const withBy = operators.map(otherKeyOf);
  const first = withBy.findIndex((by) => by !== null);
  return first < 0 ? null : { at: first, by: withBy[first] ?? null };
}

function hasState({ use, options }: StepShape): boolean {
  const { ttlMs, historyMs } = propertiesOf(options);
  return use === 'keep' ? (ttlMs ?? historyMs) != null : !STATELESS.includes(use);
}

function otherKeyOf({ use, inline, options }: StepShape): string | null {
  const { by } = propertiesOf(options);
  return inline === undefined && WITH_BY.includes(use) && typeof by === 'string' && by !== 'partitionkey' ? by : null;
}
