/** Checks an event's `data`, which durable topics store as JSON. kit/plain-data.ts has the rule. */

import {
  type Change,
  describeChange,
  type FoundChange,
  findChange,
  isPlainData,
  TOO_DEEP,
} from '../../kit/plain-data.ts';
import { RECORD } from './carried-record.ts';
import { EventFormatError } from './envelope.ts';
import { dataTextOf } from './text-data.ts';

export interface JsonChange {
  /** Names the location and the value. */
  readonly text: string;
  /** False: the value has a JSON form, as a Date has. */
  readonly isLoss: boolean;
}

const DEPTH_MAX = 200;
const SHOWN_NAMES_MAX = 9;

const isLoss = (change: Change): boolean => change.isLoss;
const isOpaque = (change: Change): boolean => change.isOpaque === true;
const isChange = (): boolean => true;

/**
 * Returns the first loss, or else the first change, or null if readers get an equal value.
 * @param root  the value's name in the message
 */
export function jsonChangeIn(value: unknown, root: string): JsonChange | null {
  if (value === undefined || isPlainData(value)) return null;
  const found = findChange(value, isLoss, DEPTH_MAX) ?? findChange(value, isChange, DEPTH_MAX);
  return found && { text: textOf(found, root), isLoss: found.change.isLoss };
}

/** Names the first value that JSON would lose, or returns null. JSON keeps deep data: a topic that does not take it refuses the event. */
export function jsonLossIn(value: unknown, root: string): string | null {
  const found = isPlainData(value) ? null : findChange(value, isLoss, DEPTH_MAX);
  return found === null || found.change === TOO_DEEP ? null : textOf(found, root);
}

/** Like `jsonLossIn`, but only for a value that structured clone would lose too. */
export function cloneLossIn(value: unknown, root: string): string | null {
  const found = findChange(value, isOpaque, DEPTH_MAX);
  return found && textOf(found, root);
}

function textOf({ change, path }: FoundChange, root: string): string {
  const place = [root, ...path.slice(0, SHOWN_NAMES_MAX)].join('.');
  if (change === TOO_DEEP) return `${place}: it is nested too deeply, with more than ${DEPTH_MAX} levels`;
  if (change.isLoss) return `${place}: JSON cannot hold ${describeChange(change)}`;
  return `${place}: ${change.what} is stored in its JSON form, and the schema gets that`;
}

/** Like `jsonLossIn`, for an event's data. It takes an invalid event too. */
export function lossInEvent(event: { readonly data?: unknown } | null | undefined): string | null {
  // Data becomes text only if it loses nothing.
  if (event == null || dataTextOf(event) !== undefined) return null;
  const loss = jsonLossIn(event.data, 'data');
  // Another program's record may have a number such as 1e999. It is passed on with its own bytes.
  return loss?.endsWith('Infinity') && RECORD in event ? null : loss;
}

/** @throws EventFormatError that names the first value which JSON would lose */
export function refuseLosses(events: readonly { readonly data?: unknown }[]): void {
  for (const event of events) {
    const loss = lossInEvent(event);
    if (loss !== null) throw new EventFormatError([loss]);
  }
}
