/** A pipeline's cron schedules, as its generator declares them, and their times. */

import { Cron } from 'croner';
import { flowOf } from '../../../../core/events/plan/config-shape.ts';
import type { PipelineConfig } from './pipeline-config.ts';

export interface CronSchedule {
  readonly schedule: string;
  readonly timezone: string;
  /** The key that all its events share, or null. */
  readonly key: string | null;
}

/** A job's definition gives its generator a list of options, one for each schedule. */
export function cronSchedulesOf({ generator }: PipelineConfig): readonly CronSchedule[] {
  const steps = generator?.isOfHandler
    ? [generator.options].flat().map((options) => ({ ...generator, options }))
    : [generator];
  return steps.flatMap((step) => {
    const { cron, ticks } = flowOf(step);
    return cron === undefined ? [] : { ...cron, key: ticks === undefined || ticks.keyPerTick ? null : ticks.key };
  });
}

/** Empty for a pattern that only a plugin's own generator understands. */
export function timesAfter({ schedule, timezone }: CronSchedule, afterMs: number, count: number): readonly number[] {
  try {
    const cron = new Cron(schedule, { timezone, paused: true, fixedTimeRule: 'no-wildcard' });
    return cron.nextRuns(count, new Date(afterMs)).map((time) => time.getTime());
  } catch {
    return [];
  }
}
