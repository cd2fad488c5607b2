/**
 * Requests about the whole process. The web page asks for an overview, sessions and schedules; `threadkeeper status` and `debug` ask for the
 * state of the replicas, and inject faults into them.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { type Field, number } from '../../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered, streamed } from '../../../kit/admin/admin-requests.ts';
import { wallMs } from '../../../kit/clock.ts';
import { type RecentLine, recentLines } from '../../../kit/logger.ts';
import { cronSchedulesOf, timesAfter } from '../../../pipelines/base/config/cron-times.ts';
import type { PipelineConfig } from '../../../pipelines/base/config/pipeline-config.ts';
import type { Runtime, RuntimeStatus } from '../../assembly/runtime.ts';
import { outlineOf, type PipelineOutline } from '../../services/health/pipeline-cards.ts';
import { isPaused } from '../../services/health/pipeline-findings.ts';
import { plain } from './operation-requests.ts';

const FREEZE_MS_MAX = 3_600_000;
const EVERY_MS_MAX = 60_000;
const CONNECTIONS_MAX = 1000;
/** How many coming times of a schedule are listed. */
const DUE_MAX = 5;

export interface Overview extends RuntimeStatus {
  readonly timeMs: number;
  /** The lag of each pipeline, by name. null: unknown. */
  readonly lags: Readonly<Record<string, number | null>>;
  readonly outlines: readonly PipelineOutline[];
  /** The latest log lines, oldest first. */
  readonly log: readonly RecentLine[];
}

export interface Schedule {
  readonly pipeline: string;
  /** The key of its events or jobs, if they share one. */
  readonly key?: string;
  readonly schedule: string;
  readonly timezone: string;
  /** Milliseconds since 1970. Empty: it never fires again. */
  readonly due: readonly number[];
  /** Nothing runs at those times until you resume its pipeline. */
  readonly isPaused?: true;
}

const replicaNumber = number({ min: 0, max: 254, whole: true });

const replica: Field<number | 'leader'> = {
  expected: `leader, or ${replicaNumber.expected}`,
  schema: (annotate) => ({ anyOf: [{ const: 'leader' }, replicaNumber.schema?.(annotate) ?? {}] }),
  read: (value, path, issues) => (value === 'leader' ? value : replicaNumber.read(value, path, issues)),
};

export const REPLICA_REQUESTS = {
  status: plain('status', (status) => status),
  kill: answered('change', { replica }, (params, { host }) => host.killReplica(params.replica)),
  freeze: answered('change', { replica, ms: number({ min: 1, max: FREEZE_MS_MAX, whole: true }) }, (params, { host }) =>
    host.freezeReplica(params.replica, params.ms),
  ),
} satisfies AdminRequestGroup<Runtime>;

export const PROCESS_REQUESTS = {
  overview: answered('read', {}, (_, { host }) => overviewOf(host)),
  'overview.follow': streamed(
    'read',
    { everyMs: number({ min: 100, max: EVERY_MS_MAX, whole: true, otherwise: 1000 }) },
    async function* ({ everyMs }, { host, signal }): AsyncGenerator<Overview> {
      while (!signal.aborted) {
        yield await overviewOf(host);
        await pause(everyMs, undefined, { signal }).catch(() => undefined);
      }
    },
  ),
  'sessions.list': answered('read', {}, (_, { host }) => host.connections(CONNECTIONS_MAX)),
  schedules: answered('read', {}, (_, { host: { pipelines } }) => {
    const paused = new Set(
      pipelines
        .status()
        .pipelines.filter(isPaused)
        .map(({ name }) => name),
    );
    return pipelines.declared
      .flatMap(schedulesOf)
      .map((one): Schedule => (paused.has(one.pipeline) ? { ...one, isPaused: true } : one));
  }),
} satisfies AdminRequestGroup<Runtime>;

async function overviewOf(host: Runtime): Promise<Overview> {
  const status = await host.status();
  const names = status.pipelines.pipelines.map(({ name }) => name);
  const lags = await Promise.all(names.map(async (name) => [name, await host.pipelines.lag(name)]));
  const pipelines = names.length === 0 ? [] : host.pipelines.config.pipelines;
  return {
    ...status,
    timeMs: wallMs(),
    lags: Object.fromEntries(lags),
    outlines: pipelines.map(outlineOf),
    log: recentLines(),
  };
}

function schedulesOf(config: PipelineConfig): readonly Schedule[] {
  return cronSchedulesOf(config).map((one) => ({
    pipeline: config.name,
    ...(one.key !== null && { key: one.key }),
    schedule: one.schedule,
    timezone: one.timezone,
    due: timesAfter(one, wallMs(), DUE_MAX),
  }));
}
