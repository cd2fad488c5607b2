/**
 * A job's `schedule` is shorthand for the generator `cron`. That generator publishes ordinary starts, so the rest of the job's code
 * knows nothing of schedules.
 */

import { faultInOptions } from '../runs/options.ts';

const DEFAULT_KEY = 'schedule';
/** Their last times share one checkpoint. */
const SCHEDULES_MAX = 100;
const KEY_CHARS_MAX = 200;

/** One entry of a job's `schedule`. */
export interface JobSchedule<Data = unknown> {
  /** The key of its jobs. Each entry needs its own. Default `schedule`. */
  readonly key?: string | undefined;
  /** Five fields, six with seconds first, or a nickname such as `@hourly`. */
  readonly cron: string;
  /** The IANA name of a time zone. Default: UTC. */
  readonly timezone?: string | undefined;
  /** The data of each start. */
  readonly data?: Data;
}

type Given = string | readonly JobSchedule[] | undefined;

function listOf(given: Given = []): readonly JobSchedule[] {
  return typeof given === 'string' ? [{ cron: given }] : given;
}

/** The runtime checks the patterns and time zones, with the rest of its configuration. */
export function faultInSchedule(given: Given): string | null {
  const list = listOf(given);
  if (!Array.isArray(list) || list.length > SCHEDULES_MAX)
    return `needs a cron pattern as its schedule, or a list of up to ${SCHEDULES_MAX} entries such as { key, cron }`;
  const keys = new Set<unknown>();
  for (const one of list) {
    const fault = faultInOptions(one, ['key', 'cron', 'timezone', 'data']);
    if (fault !== null) return `has a schedule that ${fault}`;
    const { key = DEFAULT_KEY } = one;
    if (typeof key !== 'string' || key === '' || key.length > KEY_CHARS_MAX)
      return `needs 1 to ${KEY_CHARS_MAX} characters as the key of a schedule, found ${JSON.stringify(key)}`;
    if (keys.has(key)) return `has two schedules with the key ${JSON.stringify(key)}: give each its own key`;
    keys.add(key);
  }
  return null;
}

export function cronOptionsOf(given: Given, type: string): readonly object[] {
  return listOf(given).map(({ key = DEFAULT_KEY, cron: schedule, timezone, data }) => ({
    schedule,
    type,
    key,
    catchUp: 1,
    ...(timezone !== undefined && { timezone }),
    ...(data !== undefined && { data }),
  }));
}
