/**
 * What a task or a timer inherits from the event that has caused it, as attributes of events: the trace, `priority`, and `taskorder`, by
 * which waiting tasks start. Its own event has them again, so they pass down a whole chain of work.
 */

import { propertiesOf } from '../../kit/properties.ts';
import type { Delivery } from '../contracts.ts';
import { traceOf } from '../envelope/trace-context.ts';
import { DEFAULT_PRIORITY, priorityIn } from '../tenants/lane.ts';

export type Lineage = Readonly<Record<string, string>>;

/** Later versions of the standard may append anything. */
const TRACE_PARENT_MAX = 256;
export const ORDER_DIGITS = 11;
const LOW_DIGITS = 5;
const LOW_RANGE = 36 ** LOW_DIGITS;

/** Sorts like the number. */
export function orderText(number: number): string {
  if (number < LOW_RANGE || !Number.isSafeInteger(number)) return number.toString(36).padStart(ORDER_DIGITS, '0');
  // V8 converts a large number digit by digit with floating-point divisions, which takes several times as long as two small ones.
  const low = number % LOW_RANGE;
  const high = (number - low) / LOW_RANGE;
  return high.toString(36).padStart(ORDER_DIGITS - LOW_DIGITS, '0') + low.toString(36).padStart(LOW_DIGITS, '0');
}

/** @param order  of this call; undefined for a handler without tasks */
export function lineageOf({ offset, event }: Pick<Delivery, 'offset' | 'event'>, order?: string): Lineage | undefined {
  const found = traceOf(event);
  const trace = found !== null && found.traceparent.length <= TRACE_PARENT_MAX ? found : undefined;
  const priority = priorityIn(event.priority) ?? DEFAULT_PRIORITY;
  const common = priority === DEFAULT_PRIORITY ? trace : { ...trace, priority: String(priority) };
  if (order === undefined) return common;
  // A producer cannot move its work to the front.
  const inherited = offset < 0 && event.redriveof === undefined ? event.taskorder : undefined;
  return { taskorder: typeof inherited === 'string' ? inherited : order, ...common };
}

/** @param attributes  from an export. Invalid ones are ignored, as on an event */
export function importedLineage(attributes: Readonly<Record<string, unknown>>, taskorder: string | undefined): Lineage {
  const priority = priorityIn(attributes.priority) ?? DEFAULT_PRIORITY;
  return {
    ...(taskorder !== undefined && { taskorder }),
    ...withTrace({}, attributes),
    ...(priority !== DEFAULT_PRIORITY && { priority: String(priority) }),
  };
}

export function withoutPriority(lineage: Lineage): Lineage {
  if (lineage.priority === undefined) return lineage;
  const { priority: _, ...rest } = lineage;
  return rest;
}

/** @param given  the `priority` of a result. An invalid one is ignored, as on an event */
export function withPriority(lineage: Lineage | undefined, given: unknown): Lineage | undefined {
  const priority = given === undefined ? null : priorityIn(given);
  if (priority == null || lineage === undefined) return lineage;
  return priority === DEFAULT_PRIORITY ? withoutPriority(lineage) : { ...lineage, priority: String(priority) };
}

/** Never lowers the priority. */
export function raisedTo(lineage: Lineage, priority = Infinity): Lineage {
  if (priority >= Number(lineage.priority ?? DEFAULT_PRIORITY)) return lineage;
  return withPriority(lineage, priority) ?? lineage;
}

/** @param given  the `trace` of a result. An invalid one is ignored, as on an event */
export function withTrace(lineage: Lineage | undefined, given: unknown): Lineage | undefined {
  const trace = given === undefined ? null : traceOf(propertiesOf(given));
  if (trace === null || trace.traceparent.length > TRACE_PARENT_MAX) return lineage;
  const { tracestate: _, ...rest } = lineage ?? {};
  return { ...rest, ...trace };
}
