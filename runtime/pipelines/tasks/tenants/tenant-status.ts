/** Gathers what `status` and a key's timeline say about tenants, from the events and the tasks of one sink. It reads the store. */

import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import { REASONS, type TenantStatus } from '../../../../core/events/scheduling/fair/waiting-tenants.ts';
import type { Runner } from '../../base/handler/handler-runner.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { Tasks } from '../tasks.ts';

const LISTED_MAX = 10;

interface SinkView {
  readonly intake: Pick<Intake, 'scheduler' | 'store' | 'feed' | 'partitionOf'>;
  readonly tasks: Tasks | null;
  readonly runner: Pick<Runner, 'load'>;
  readonly isPaused: boolean;
}

/** The tenants with the most waiting work. @param only  lists just this one, if it has any */
export function waitingTenants(sink: SinkView, now: Instant, only?: string): TenantStatus[] {
  const { scheduler, feed } = sink.intake;
  const [events, tasks] = [scheduler.fair, sink.tasks?.queue.fair];
  if (events === null) return [];
  const { waiting, sinceMs } = events.survey();
  for (const [tenant, count] of tasks?.byTenant ?? []) waiting.add(tenant, count - (tasks?.running.of(tenant) ?? 0));
  const listed = [...waiting].filter(([tenant, count]) => count > 0 && (only ?? tenant) === tenant);
  return listed
    .sort(([, a], [, b]) => b - a)
    .slice(0, LISTED_MAX)
    .map(([tenant, count]) => {
      const taskMs = oldestTaskMs(sink, tenant);
      const firstMs = Math.min(now.wallMs, sinceMs.get(tenant) ?? Infinity, feed.backlog.sinceMsOf(tenant), taskMs);
      const heldBy = sink.isPaused ? 'paused' : (taskMs < Infinity ? limitOfTasks : limitOfEvents)(sink, tenant, now);
      const [running, oldestMs] = [(tasks ?? events).running.of(tenant), Math.round(now.wallMs - firstMs)];
      return { tenant, waiting: count, running, oldestMs, heldBy, reason: REASONS[heldBy] };
    });
}

function limitOfEvents({ intake, runner }: SinkView, tenant: string, now: Instant): TenantStatus['heldBy'] {
  const { fair, shared } = intake.scheduler;
  const { running, slots } = runner.load;
  if (!fair?.hasReady(tenant)) return 'keys';
  const limit = shared?.isWaiting() ? 'limiter' : 'limits';
  return fair.limitOf(tenant, now.elapsedMs) ?? (running >= slots ? 'concurrency' : limit);
}

function limitOfTasks({ tasks }: SinkView, tenant: string, now: Instant): TenantStatus['heldBy'] {
  if (tasks?.isPaused) return 'paused';
  const { fair, heldBy } = tasks?.queue ?? {};
  if (heldBy === 'key' || heldBy === 'tenant') return fair?.limitOf(tenant, now.elapsedMs) ?? 'keys';
  return fair?.limitOf(tenant, now.elapsedMs) ?? (heldBy === 'slots' ? 'concurrency' : (heldBy ?? 'limits'));
}

/** Infinity if none of its tasks waits. */
function oldestTaskMs({ intake, tasks }: SinkView, tenant: string): number {
  if (tasks === null) return Infinity;
  const isWaiting = ({ ref, home }: { readonly ref: string; readonly home: number }): boolean =>
    intake.partitionOf(home) !== null && !tasks.attempts.isBusy(ref);
  return intake.store.mirror.read(({ tasks: index }) =>
    Math.min(...(tasks.queue.fair?.lanesOf(tenant) ?? []).map((lane) => index.sinceMsIn(lane, isWaiting))),
  );
}
