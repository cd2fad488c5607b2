/**
 * Checks what a tap returns, before the next tap or the runtime reads it. A wrong result would otherwise fail later, in the name of
 * another plugin. Each function returns the result, or throws a TypeError that says what is wrong.
 */

import { type CloudEvent, parseEvent } from '../events/envelope/envelope.ts';
import { propertiesOf } from '../kit/properties.ts';
import type { HealthReport } from './steps.ts';

const HEALTH_STATES: readonly unknown[] = ['ok', 'degraded', 'failing'] satisfies HealthReport['state'][];

/** As in tapable, a tap that returns nothing passes on what it was given. Events that it has left in their place are not checked again. */
export function checkedBatch(result: unknown, given: readonly CloudEvent[]): readonly CloudEvent[] {
  if (result === undefined || result === given) return given;
  if (!Array.isArray(result)) throw wrong('a list of events', result);
  return Array.from(result, (event, at) => (at < given.length && event === given[at] ? event : parseEvent(event)));
}

export function checkedHealth(report: HealthReport): HealthReport {
  const { state, detail } = propertiesOf(report);
  if (HEALTH_STATES.includes(state) && (detail === undefined || typeof detail === 'string')) return report;
  throw wrong('{ state, detail }, with the state ok, degraded or failing, and a string or nothing as detail', report);
}

/** For `callContext` and `attemptContext`. A tap that returns nothing adds no context. */
export function checkedContext<Context>(context: Context): Context {
  const { module, valueFor } = propertiesOf(context);
  if (context === undefined || (typeof module === 'string' && typeof valueFor === 'function')) return context;
  throw wrong('{ module, valueFor }, with a URL as a string and a function', context);
}

export function checkedRecipe<Recipe>(recipe: Recipe): Recipe {
  if (typeof propertiesOf(recipe).create === 'function') return recipe;
  throw wrong('an object with the function create', recipe);
}

/** It shows no values, because a result may hold a user's data. */
function wrong(expected: string, result: unknown): TypeError {
  return new TypeError(`its tap must return ${expected}, found ${describe(result)}`);
}

function describe(result: unknown): string {
  if (result === undefined || result === null) return String(result);
  if (Array.isArray(result)) return 'a list';
  return typeof result === 'object' ? `{ ${Object.keys(result).slice(0, 5).join(', ')} }` : `a ${typeof result}`;
}
