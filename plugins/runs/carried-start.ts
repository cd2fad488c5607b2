/**
 * `send` with `start` stores one event, which carries its start in two attributes (E343):
 *
 *     workflowstart   the type of the start. A workflow of the same topic with another `startOn` sees a plain event
 *     workflowinput   its data and its delay, as JSON
 */

import type { CloudEvent } from '../../core/hooks/index.ts';
import { propertiesOf } from './errors.ts';

const CARRYING = ['workflowstart', 'workflowinput'];
/** A redriven event begins a new run, and is no repeat of the start that it carried before. */
const ONLY_OF_EVENT = [...CARRYING, 'data', 'data_base64', 'redriveof', 'redrives'];

export function carryingAttributes(startOn: string, input: { data?: unknown; delayMs?: number | undefined }) {
  return { workflowstart: startOn, workflowinput: JSON.stringify(input) };
}

export function carriesStart({ type, workflowstart }: CloudEvent, { startOn }: { readonly startOn: string }): boolean {
  return workflowstart === startOn && type !== startOn;
}

/** Events of two types may have the same id. Their runs must still get different step ids. */
export function carriedIdOf({ type, id }: CloudEvent): string {
  return `${type}/${id}`;
}

/** The event that `start` would have stored. Undefined if another program has damaged the attribute. */
export function carriedStartOf(event: CloudEvent): CloudEvent | undefined {
  try {
    const { data, delayMs } = propertiesOf(JSON.parse(String(event.workflowinput)));
    return {
      ...without(event, ONLY_OF_EVENT),
      type: String(event.workflowstart),
      id: carriedIdOf(event),
      ...(data !== undefined && { data }),
      ...(delayMs !== undefined && { workflowdelayms: String(delayMs) }),
    };
  } catch {
    return undefined;
  }
}

/** The event as `waitFor` returns it. If the run emits a copy, that must not start anything. */
export function withoutCarriedStart(event: CloudEvent): CloudEvent {
  return event.workflowstart === undefined ? event : without(event, CARRYING);
}

function without(event: CloudEvent, optional: readonly string[]): CloudEvent {
  return Object.fromEntries(Object.entries(event).filter(([name]) => !optional.includes(name))) as CloudEvent;
}
