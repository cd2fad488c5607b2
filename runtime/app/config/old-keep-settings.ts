/** Up to release 0.1.2, `keep` was a handler. A stored configuration may still have it. */

import { isRecord } from '../../../core/events/envelope/envelope.ts';

type Entry = Readonly<Record<string, unknown>>;

/** The handler's other settings have never applied to the steps. */
const OF_STEPS = ['retry', 'onPoison', 'onExpired', 'deadLetter', 'stateMiB', 'stopTimeoutMs'];

function isOfSteps([name, value]: readonly [string, unknown]): boolean {
  return OF_STEPS.includes(name) && !(name === 'onPoison' && (value === 'park' || value === 'stop'));
}

/** For a definition's entry in a stored configuration. */
export function withoutKeepHandler({ handler, ...entry }: Entry): Entry {
  if (!isRecord(handler)) return entry;
  const handling = Object.fromEntries(Object.entries(handler).filter(isOfSteps));
  return Object.keys(handling).length === 0 ? entry : { handling, ...entry };
}
