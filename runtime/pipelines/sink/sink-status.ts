/** What a sink reports of itself: its counts, its stall, and the signs for the findings. */

import type { CallProgress, RunningCall } from '../../../core/events/progress/call-ends.ts';
import { ERASED_MESSAGE, type FailureStreaks } from '../../../core/events/scheduling/failure-streaks.ts';
import { withGap } from '../../../core/events/scheduling/fair/gap.ts';
import { describeTenant, type TenantStatus } from '../../../core/events/scheduling/fair/waiting-tenants.ts';
import type { ParkedKey } from '../../../core/events/scheduling/parked-events.ts';
import {
  type LateTimers,
  lateTimersOf,
  restoreNotice,
  type Stall,
  stallOf,
} from '../../../core/events/scheduling/stall.ts';
import type { UnfinishedEvent, UnfinishedSelection } from '../../../core/events/scheduling/unfinished.ts';
import { tenantOf } from '../../../core/events/tenants/lane.ts';
import type { TimelineEntry } from '../../../core/events/timeline/entry.ts';
import { presentEntries } from '../../../core/events/timeline/present.ts';
import { instantOf } from '../../events/shared/seams.ts';
import type { HandlingConfig } from '../base/config/pipeline-config.ts';
import type { HealthSigns, LargeState, SinkStatus } from '../base/pipeline-status.ts';
import { taskCountsOf, taskStatusOf } from '../tasks/task-status.ts';
import { waitingTenants } from '../tasks/tenants/tenant-status.ts';
import type { SinkParts, SinkState } from './sink-parts.ts';
import type { WorkMeter } from './work-meter.ts';

/** How many of a key's unfinished events its timeline shows. */
const PRESENT_MAX = 20;
/** Keys in memory are near their limit with this share of it. */
const NEAR_SHARE = 0.8;

interface ReportedSink extends SinkState {
  readonly work: WorkMeter;
  readonly limits: HandlingConfig['limits'];
  readonly inFlight: number;
  readonly heldBecause: string | null;
}

export class SinkReport {
  readonly #sink: ReportedSink;
  readonly #parts: SinkParts;

  constructor(sink: ReportedSink, parts: SinkParts) {
    this.#sink = sink;
    this.#parts = parts;
  }

  get parkedKeys(): readonly ParkedKey[] {
    this.#parts.intake.dropReassigned();
    return this.#parts.intake.scheduler.parked.keys(this.#parts.intake.feed.backlog);
  }

  list(selection: UnfinishedSelection): readonly UnfinishedEvent[] {
    const { intake } = this.#parts;
    intake.dropReassigned();
    const held = intake.scheduler.unfinished.list(selection, instantOf(this.#parts.options.seams.clock));
    if (selection.kind !== 'delayed') return held;
    const { store, feed } = intake;
    return [...held, ...(store.mirror.attempt(() => feed.delayed(selection.limit)) ?? [])]
      .sort((a, b) => a.atMs - b.atMs)
      .slice(0, selection.limit);
  }

  /** The first unfinished events of a key, as timeline entries. */
  presentOf(key: string): readonly TimelineEntry[] {
    const { intake } = this.#parts;
    const { pipeline, seams } = this.#parts.options;
    const { parkedKeys: parked } = this;
    const held = withGap(
      intake.scheduler.unfinished.pendingOf(key, PRESENT_MAX),
      intake.feed.queuedOf(key, PRESENT_MAX),
    );
    const events = [...held, ...intake.feed.delayedOf(key)].slice(0, PRESENT_MAX);
    if (events.length === 0) return [];
    const [ofTenant] = this.#tenants(tenantOf(key))?.map(describeTenant) ?? [];
    const holdUp = this.#sink.isPaused ? 'the pipeline is paused' : (this.stall()?.detail ?? ofTenant ?? null);
    return presentEntries({ pipeline, key, nowMs: Math.floor(seams.clock.now()), events, parked, holdUp });
  }

  /** Lists the tenants that have waiting work. Returns null unless tenants take turns. */
  #tenants(only?: string): readonly TenantStatus[] | null {
    const { runner, seams } = this.#parts.options;
    const { intake, tasks } = this.#parts;
    const { limits, isPaused } = this.#sink;
    if (limits.perTenant === undefined || runner.order !== 'key') return null;
    return (
      intake.store.mirror.attempt(() =>
        waitingTenants({ intake, tasks, runner, isPaused }, instantOf(seams.clock), only),
      ) ?? []
    );
  }

  status(): SinkStatus {
    const { intake } = this.#parts;
    intake.dropReassigned();
    const { runner, seams } = this.#parts.options;
    const { counts, parked, totals, fair, index } = intake.scheduler;
    const { slots, running, meanMs, inner } = runner.load;
    const { feed, storeBytes } = intake;
    const own = this.#sink.driver.holdUps?.();
    const partitionProblem =
      intake.partitionProblem ?? own?.stopCause ?? this.#parts.lingering.problem ?? restoreNotice(own?.restore);
    const { keys, timers, delayed, ...labelled } = feed.counts;
    const { cancelled } = this.#sink.work;
    const problems = labelled.problems - cancelled.held - cancelled.failed;
    const failed = labelled.failed - cancelled.failed;
    const [tenants, oldestMs] = [this.#tenants(), intake.scheduler.unfinished.oldestMs(seams.clock.elapsedMs())];
    const memoryProblem = this.#parts.gate.problem;
    const readAheadProblem = fair !== null && index.wanted > 0 ? this.#parts.committer.index.problem : null;
    return {
      work: this.#sink.work.read(),
      inFlight: this.#sink.inFlight,
      slots,
      running,
      retrying: counts.retrying + (inner?.retrying ?? 0),
      delayed: counts.delayed + delayed,
      parked: counts.parked + counts.blocked,
      parkedKeys: counts.parked,
      stoppedPartitions: parked.stoppedPartitions,
      stored: totals.stored + delayed + feed.backlog.size,
      keys,
      timers,
      ...(feed.splitKeys > 0 ? { splitKeys: feed.splitKeys } : {}),
      ...(problems > 0 ? { problemKeys: problems } : {}),
      ...(failed > 0 ? { failedKeys: failed } : {}),
      ...feed.held,
      ...taskStatusOf(taskCountsOf(intake), this.#parts.tasks, {
        isPaused: this.#sink.isPaused,
        requestProblem: this.#parts.requests?.problem ?? null,
        decisionHoldUp: this.#parts.runs?.decisions.holdUp ?? null,
      }),
      ...(tenants && { tenants }),
      ...(readAheadProblem && { readAheadProblem }),
      ...(memoryProblem && { memoryProblem }),
      ...(partitionProblem && { partitionProblem }),
      ...this.#parts.options.limiters.statusOf(this.#parts.options.pipeline),
      lateTimers: this.lateTimers(),
      storeBytes,
      oldestMs: tenants?.length ? Math.max(oldestMs ?? 0, ...tenants.map((one) => one.oldestMs)) : oldestMs,
      handlerMs: meanMs,
      stall: this.stall(),
      signs: this.#signs(),
    };
  }

  /** Forgets the last errors of all keys, because that of a batch or of an operator's output may quote any key's data. */
  eraseMessages(): void {
    this.#parts.fates.outage &&= ERASED_MESSAGE;
    this.#eventProgress.forgetKeys();
    for (const streaks of this.#allStreaks()) streaks.eraseMessages();
  }

  /** Its last dead letter was redriven or discarded. */
  onRepaired(): void {
    for (const streaks of this.#allStreaks()) streaks.onRepaired();
  }

  #allStreaks(): readonly FailureStreaks[] {
    const { fates, options } = this.#parts;
    return [this.#parts.tasks?.attempts, options.runner.load.inner, fates].flatMap((caller) => caller?.streaks ?? []);
  }

  #signs(): HealthSigns {
    const { runs } = this.#parts;
    const streaks = this.#allStreaks().flatMap((one) => one.list(this.#parts.options.seams.clock.elapsedMs()));
    const failedRuns = runs?.failed.recent;
    const waitingLetters = this.#parts.waitingLetters?.sign;
    const own = this.#sink.driver.holdUps?.();
    const largeState = own?.largeState ?? this.#largeKeys();
    const splitState = own?.splitState;
    const { heldBecause } = this.#sink;
    return {
      streaks,
      ...(heldBecause && { heldBecause }),
      ...(largeState && { largeState }),
      ...(splitState && { splitState }),
      ...(waitingLetters && { waitingLetters }),
      ...(runs && { runNoun: runs.noun }),
      ...(failedRuns && { failedRuns }),
    };
  }

  #largeKeys(): LargeState | null {
    const { intake } = this.#parts;
    // The limit comes with the start.
    if (!intake.isStarted || intake.store.mirror.isOnDisk) return null;
    const { bytes } = intake.feed.counts;
    return bytes > NEAR_SHARE * (intake.storeBytes + intake.storeRoom)
      ? { of: 'keys', bytes, limit: intake.storeLimit }
      : null;
  }

  /** Describes its events and its tasks, if calls of them run and none has ended lately. @param timeout  that of the handler */
  progress(timeout: RunningCall['timeout']): readonly CallProgress[] {
    const { tasks, options } = this.#parts;
    const ofEvents = this.#eventProgress.read(options.seams.clock.elapsedMs(), timeout, () => this.#oldestRunning());
    return [ofEvents ?? [], tasks?.attempts.progress(timeout) ?? []].flat();
  }

  /** After operators, the handler has its own. */
  get #eventProgress() {
    const { fates, options } = this.#parts;
    return (options.runner.load.inner ?? fates).progress;
  }

  #oldestRunning() {
    const { runner, seams } = this.#parts.options;
    const { scheduler } = this.#parts.intake;
    // A batch of operators is no call. It stays open while the handler after them retries.
    if (scheduler.counts.running === 0 || runner.order === 'partition') return undefined;
    const nowMs = seams.clock.elapsedMs();
    // With this instant, the list has elapsed times.
    const [oldest] = scheduler.unfinished.list({ kind: 'running', limit: 1 }, { wallMs: nowMs, elapsedMs: nowMs });
    return oldest && { ...oldest, forMs: nowMs - oldest.atMs };
  }

  /** Describes the timers that are due and have not fired. Returns null if there are none. */
  lateTimers(): LateTimers | null {
    const { seams, hasState } = this.#parts.options;
    if (this.#parts.intake.scheduler.counts.overdue === 0) return null;
    return lateTimersOf(this.#parts.intake.scheduler.timers.overdue, {
      wallMs: seams.clock.now(),
      hasState,
      isPaused: this.#sink.isPaused,
    });
  }

  /** Says why the sink is stalled. Returns null if it is making progress, paused or idle. */
  stall(): Stall | null {
    const { intake } = this.#parts;
    if (intake.halted !== null) return { cause: 'internal-error', detail: intake.halted.message };
    if (this.#sink.isPaused || !this.#sink.isAttached) return null;
    const { runner, seams } = this.#parts.options;
    const { mirror } = intake.store;
    const own = this.#sink.driver.holdUps?.();
    const restore = own?.restore;
    const { slots, running, inner, threadProblem } = runner.load;
    const { counts, ready } = intake.scheduler;
    const { waitingSinceMs, problem: commitProblem, index } = this.#parts.committer;
    const nowMs = seams.clock.elapsedMs();
    const { problem: diskProblem } = this.#parts.disk;
    if (diskProblem !== null) return { cause: 'commit-waits', detail: diskProblem };
    return stallOf({
      readProblem: intake.problem,
      loadingMs: nowMs - (intake.loadingSinceMs ?? own?.stoppedSinceMs ?? nowMs),
      restore,
      loadProblem: restore?.problem ?? (mirror.isReady ? null : mirror.problem),
      threadProblem,
      rebuild: mirror.loading,
      blockProblem: this.#parts.options.blocks?.look(),
      loadCause: own?.stopCause ?? intake.homesHoldUp,
      committingMs: nowMs - (waitingSinceMs ?? nowMs),
      commitProblem: commitProblem ?? (mirror.problem && `its store of keys cannot be saved: ${mirror.problem}`),
      outage:
        inner?.outage ??
        own?.outage ??
        (counts.retrying + counts.running + ready > 0 ? this.#parts.fates.outage : null),
      awaitedStep: own?.awaitedStep,
      crashHoldUp: intake.guard?.holdUp ?? this.#parts.tasks?.attempts.suspects.holdUp ?? null,
      quietMs: nowMs - this.#parts.fates.activeMs,
      unmovedMs: nowMs - index.movedMs,
      slots,
      running,
      ready,
      hasRoom: intake.hasRoom,
      counts: { retrying: counts.retrying, delayed: counts.delayed, parked: counts.parked + counts.blocked },
      indexProblem: index.problem,
    });
  }
}
