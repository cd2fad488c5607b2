/**
 * Reads arguments of `threadkeeper events`: positions in a topic (`start`, `15m`), and filters of dead letters
 * (`type=order`).
 */

import { InvalidArgumentError } from 'commander';
import { checkFilter, type RedriveFilter } from '../../../core/events/results/redrive.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { parseTime, timeAgo } from '../../../core/kit/written-time.ts';
import type { StartPosition } from '../../events/topics.ts';

const DAY_MS = 86_400_000;
const CENTURY_MS = Date.parse('2000-01-01');

export const PLACE_HELP =
  'start, end, an offset, a time (2024-05-01T10:00:00Z; UTC without an offset), or an age (90s, 15m, 2h, 1d)';

/**
 * A whole number is an offset, unless it is Unix time in milliseconds of this century: no partition has so many events, and a
 * restore makes offsets jump far beyond that. Other numbers can be either, and are checked against the end of the topic (requests/event-requests.ts).
 * @throws InvalidArgumentError
 */
export function parsePlace(text: string, nowMs: number): StartPosition {
  if (text === 'start' || text === 'end') return text;
  const agoMs = timeAgo(text, nowMs);
  if (agoMs !== null) return { timeMs: agoMs };
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text)) && !isUnixMs(Number(text), nowMs))
    return { offset: Number(text) };
  const timeMs = timeOf(text);
  if (timeMs >= 0) return { timeMs };
  throw new InvalidArgumentError(`expected ${PLACE_HELP}`);
}

/** @throws InvalidArgumentError */
export function parseEventTime(text: string, nowMs: number): number {
  try {
    return Math.floor(text === 'now' ? nowMs : parseTime(text));
  } catch (error) {
    throw new InvalidArgumentError(messageOf(error));
  }
}

/** @throws InvalidArgumentError */
export function parseTimeOrAge(text: string, nowMs: number): number {
  return Math.floor(timeAgo(text, nowMs) ?? parseEventTime(text, nowMs));
}

function isUnixMs(number: number, nowMs: number): boolean {
  return number >= CENTURY_MS && number <= nowMs + DAY_MS;
}

/** @throws InvalidArgumentError with the reason */
function timeOf(text: string): number {
  try {
    return parseTime(text);
  } catch (error) {
    throw new InvalidArgumentError(`expected ${PLACE_HELP}: ${messageOf(error)}`);
  }
}

const FILTER_FIELDS = ['type', 'key', 'id', 'plugin', 'cause', 'since', 'until'] as const;
export const FILTER_HELP = `FIELD=VALUE with one of ${FILTER_FIELDS.join(', ')}; \`key=\` matches events without a key`;

/** Adds a condition to a filter; a dead letter has to meet all of them. @throws InvalidArgumentError */
export function addFilter(text: string, before: RedriveFilter): RedriveFilter {
  const at = text.indexOf('=');
  const name = FILTER_FIELDS.find((field) => field === text.slice(0, at));
  const value = text.slice(at + 1);
  if (at < 0 || name === undefined || (value === '' && name !== 'key')) {
    throw new InvalidArgumentError(`expected ${FILTER_HELP}`);
  }
  if (Object.hasOwn(before, name)) throw new InvalidArgumentError(`${name} is given twice`);
  const filter = { ...before, [name]: value === '' ? null : value };
  try {
    checkFilter(filter);
  } catch (error) {
    throw new InvalidArgumentError(messageOf(error));
  }
  return filter;
}
