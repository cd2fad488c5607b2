/** Finds the schedules that a pause or their own last job holds up. No count shows that, because a schedule's starts never pile up. */

import { keyNoteRange } from '../../../core/events/state/record-format.ts';
import { STAMPS_PER_MS } from '../../../core/events/tenants/lane.ts';
import { type CronSchedule, cronSchedulesOf, timesAfter } from '../base/config/cron-times.ts';
import type { PipelineConfig } from '../base/config/pipeline-config.ts';
import type { HealthSigns, HeldSchedule } from '../base/pipeline-status.ts';
import type { Sink } from '../sink/sink.ts';
import type { Pipeline } from './pipeline.ts';

/** A shorter delay does not matter, and a schedule's times are costly to compute. */
const HELD_MIN_MS = 10_000;
/** A job has one open task, and may have some that have just ended. */
const TASKS_MAX = 4;

export function scheduleSigns({ stages, pausedAtMs }: Pipeline, config: PipelineConfig, wallMs: number): HealthSigns {
  const sink = stages.sink?.sink;
  if (pausedAtMs === null)
    return sink?.tasks
      ? { heldSchedules: cronSchedulesOf(config).flatMap((one) => heldUp(one, sink, wallMs) ?? []) }
      : {};
  if (wallMs - pausedAtMs < HELD_MIN_MS) return {};
  const missedMs = Math.min(...cronSchedulesOf(config).flatMap((one) => timesAfter(one, pausedAtMs, 1)));
  return missedMs < wallMs ? { missedTimeAgoMs: wallMs - missedMs } : {};
}

function heldUp(schedule: CronSchedule, { intake, tasks }: Sink, wallMs: number): HeldSchedule | null {
  const { key } = schedule;
  if (key === null) return null;
  const { mirror } = intake.store;
  const range = { ...keyNoteRange('j', key), limit: TASKS_MAX };
  const stored = mirror.attempt(() =>
    mirror.read((records) => records.noteNames(range).map((ref) => records.task(ref))),
  );
  const task = stored?.find((one) => one?.status === 'ready');
  if (!task || intake.partitionOf(task.home) === null) return null;
  const { failure: error, order, ref } = task;
  // A task that only waits for a slot is part of a backlog.
  const sinceMs = error === undefined ? tasks?.attempts.startOf(ref) : Number.parseInt(order, 36) / STAMPS_PER_MS;
  if (sinceMs === undefined || wallMs - sinceMs < HELD_MIN_MS) return null;
  const [, secondMs = Infinity] = timesAfter(schedule, sinceMs, 2);
  return secondMs > wallMs
    ? null
    : { key, cron: schedule.schedule, forMs: Math.round(wallMs - sinceMs), ...(error && { error }) };
}
