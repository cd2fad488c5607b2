/** Checks the `request` of a task's setting. Its event joins those that the result emits. */

import { clone } from '../../kit/clone.ts';
import { messageOf } from '../../kit/errors.ts';
import { unknownKey } from '../../kit/fields.ts';
import type { EmittedEvent } from '../contracts.ts';
import { isRecord } from '../envelope/envelope.ts';
import { withTraceOf } from '../envelope/trace-context.ts';
import { RefusedError } from '../results/failure.ts';
import { parseEmitted } from '../results/handler-result.ts';
import type { Lineage } from '../tasks/lineage.ts';

/** The task's first note has the key, and must not be split. */
const KEY_MAX = 4096;
const NAMES = ['topic', 'event', 'pipeline', 'idFrom', 'staysOpen', 'repeat'];

/** @throws RefusedError that begins with `at` */
export function parseRequest(
  at: string,
  request: unknown,
  lineage: Lineage,
): {
  readonly emitted: EmittedEvent;
  readonly pipeline: string | undefined;
  readonly staysOpen: boolean;
  readonly repeat: number;
} {
  if (!isRecord(request)) throw new RefusedError(`${at}: expected { topic, event }`);
  const unknown = Object.keys(request).find((name) => !NAMES.includes(name) && request[name] !== undefined);
  if (unknown === 'timeoutMs') throw new RefusedError(`${at}.timeoutMs: put it beside request`);
  if (unknown !== undefined) throw new RefusedError(`${at}.${unknown}: ${unknownKey(unknown, NAMES)}`);
  const { pipeline, staysOpen = false, repeat = 0 } = request;
  if (typeof staysOpen !== 'boolean') throw new RefusedError(`${at}.staysOpen: expected true or false`);
  if (typeof repeat !== 'number' || !Number.isSafeInteger(repeat) || repeat < 0)
    throw new RefusedError(`${at}.repeat: expected a count`);
  if (pipeline !== undefined && typeof pipeline !== 'string')
    throw new RefusedError(`${at}.pipeline: expected the name of a pipeline`);
  try {
    const emitted = clone(parseEmitted(request, at));
    const { length } = String(emitted.event.partitionkey);
    if (length > KEY_MAX) throw new RangeError(`${at}.event: its key has ${length} characters, more than ${KEY_MAX}`);
    Object.assign(emitted.event, withTraceOf(lineage, emitted.event));
    const { priority } = lineage;
    if (priority !== undefined && emitted.event.priority === undefined)
      Object.assign(emitted.event, { priority: Number(priority) });
    return { emitted, pipeline, staysOpen, repeat };
  } catch (error) {
    throw new RefusedError(messageOf(error));
  }
}
