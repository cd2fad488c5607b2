/** What a sink reports of itself: its counts, its stall, and the signs for the findings. */

import { ERASED_MESSAGE, type FailureStreaks } from '../../../../core/events/scheduling/failure-streaks.ts';
import { withGap } from '../../../../core/events/scheduling/fair/gap.ts';
import { describeTenant, type TenantStatus } from '../../../../core/events/scheduling/fair/waiting-tenants.ts';
import type { ParkedKey } from '../../../../core/events/scheduling/scheduler.ts';
import { type LateTimers, lateTimersOf, type Stall, stallOf } from '../../../../core/events/scheduling/stall.ts';
import type { UnfinishedEvent, UnfinishedSelection } from '../../../../core/events/scheduling/unfinished.ts';
import { tenantOf } from '../../../../core/events/tenants/lane.ts';
import type { TimelineEntry } from '../../../../core/events/timeline/entry.ts';
import { presentEntries } from '../../../../core/events/timeline/present.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { instantOf } from '../../../events/shared/seams.ts';
import type { HandlingConfig } from '../../base/config/pipeline-config.ts';
import type { HandlerRunner } from '../../base/handler/handler-runner.ts';
import type { StartGate } from '../../base/memory/start-gate.ts';
import type { HealthSigns, SinkStatus } from '../../base/pipeline-status.ts';
import type { Committer } from '../../event-path/commit/committer.ts';
import type { WaitingLetters } from '../../event-path/dead-letters/waiting-letters.ts';
import type { Executor } from '../../event-path/executor.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { Limiters } from '../../event-path/limiters.ts';
import type { RunEngine } from '../../key-features/run-engine.ts';
import type { TaskRequests } from '../../key-features/task-requests/task-requests.ts';
import { taskCountsOf, taskStatusOf } from '../../key-features/tasks/task-status.ts';
import type { Tasks } from '../../key-features/tasks/tasks.ts';
import { waitingTenants } from '../../key-features/tenants/tenant-status.ts';
import type { BlockWatch } from './block-watch.ts';
import type { DiskHold } from './disk-hold.ts';
import type { LingeringEvents } from './lingering-events.ts';
import type { WorkMeter } from './work-meter.ts';

/** How many of a key's unfinished events its timeline shows. */
const PRESENT_MAX = 20;

interface ReportedSink {
  readonly intake: Intake;
  readonly tasks: Tasks | null;
  readonly requests: TaskRequests | null;
  readonly runs: RunEngine | null;
  readonly work: WorkMeter;
  readonly lingering: LingeringEvents;
  readonly waitingLetters: WaitingLetters | null;
  readonly limits: HandlingConfig['limits'];
  readonly inFlight: number;
  readonly isAttached: boolean;
  readonly isPaused: boolean;
}

/** The options of a sink that its report needs too. */
export interface ReportOptions {
  readonly pipeline: string;
  /** Whether the handler has state and timers. */
  readonly hasState: boolean;
  readonly runner: HandlerRunner;
  readonly limiters: Limiters;
  readonly blocks: BlockWatch | null;
  readonly seams: Seams;
}

interface Parts extends ReportOptions {
  readonly executor: Executor;
  readonly committer: Committer;
  readonly gate: StartGate;
  readonly disk: DiskHold;
}

export class SinkReport {
  readonly #sink: ReportedSink;
  readonly #parts: Parts;

  constructor(sink: ReportedSink, parts: Parts) {
    this.#sink = sink;
    this.#parts = parts;
  }

  get parkedKeys(): readonly ParkedKey[] {
    this.#sink.intake.dropReassigned();
    return this.#sink.intake.scheduler.parkedKeys;
  }

  list(selection: UnfinishedSelection): readonly UnfinishedEvent[] {
    const { intake } = this.#sink;
    intake.dropReassigned();
    const held = intake.scheduler.unfinished(selection, instantOf(this.#parts.seams.clock));
    if (selection.kind !== 'delayed') return held;
    const { store, feed } = intake;
    return [...held, ...(store.mirror.attempt(() => feed.delayed(selection.limit)) ?? [])]
      .sort((a, b) => a.atMs - b.atMs)
      .slice(0, selection.limit);
  }

  /** The first unfinished events of a key, as timeline entries. */
  presentOf(key: string): readonly TimelineEntry[] {
    const { intake } = this.#sink;
    const { pipeline, seams } = this.#parts;
    const { parkedKeys: parked } = this;
    const held = withGap(intake.scheduler.pendingOf(key, PRESENT_MAX), intake.feed.queuedOf(key, PRESENT_MAX));
    const events = [...held, ...intake.feed.delayedOf(key)].slice(0, PRESENT_MAX);
    if (events.length === 0) return [];
    const [ofTenant] = this.#tenants(tenantOf(key))?.map(describeTenant) ?? [];
    const holdUp = this.#sink.isPaused ? 'the pipeline is paused' : (this.stall()?.detail ?? ofTenant ?? null);
    return presentEntries({ pipeline, key, nowMs: Math.floor(seams.clock.now()), events, parked, holdUp });
  }

  /** Null unless tenants take turns. */
  #tenants(only?: string): readonly TenantStatus[] | null {
    const { runner, seams } = this.#parts;
    const { intake, tasks, limits, isPaused } = this.#sink;
    if (limits.perTenant === undefined || runner.order !== 'key') return null;
    return (
      intake.store.mirror.attempt(() =>
        waitingTenants({ intake, tasks, runner, isPaused }, instantOf(seams.clock), only),
      ) ?? []
    );
  }

  status(): SinkStatus {
    const { intake } = this.#sink;
    intake.dropReassigned();
    const { runner, seams } = this.#parts;
    const { counts, stoppedPartitions, stored, fair, index } = intake.scheduler;
    const { slots, running, meanMs, inner } = runner.load;
    const { feed, storeBytes } = intake;
    const partitionProblem = intake.partitionProblem ?? this.#sink.lingering.problem;
    const { keys, timers, delayed, problems, failed } = feed.counts;
    const [tenants, oldestMs] = [this.#tenants(), intake.scheduler.oldestMs(seams.clock.elapsedMs())];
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
      stoppedPartitions,
      stored: stored + delayed + feed.backlog.size,
      keys,
      timers,
      ...(feed.splitKeys > 0 ? { splitKeys: feed.splitKeys } : {}),
      ...(problems > 0 ? { problemKeys: problems } : {}),
      ...(failed > 0 ? { failedKeys: failed } : {}),
      ...feed.held,
      ...taskStatusOf(taskCountsOf(intake), this.#sink.tasks, {
        isPaused: this.#sink.isPaused,
        requestProblem: this.#sink.requests?.problem ?? null,
        decisionHoldUp: this.#sink.runs?.decisions.holdUp ?? null,
      }),
      ...(tenants && { tenants }),
      ...(readAheadProblem && { readAheadProblem }),
      ...(memoryProblem && { memoryProblem }),
      ...(partitionProblem && { partitionProblem }),
      ...this.#parts.limiters.statusOf(this.#parts.pipeline),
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
    this.#parts.executor.outage &&= ERASED_MESSAGE;
    for (const streaks of this.#allStreaks()) streaks.eraseMessages();
  }

  #allStreaks(): readonly FailureStreaks[] {
    const { executor, runner } = this.#parts;
    return [this.#sink.tasks?.attempts, runner.load.inner, executor].flatMap((caller) => caller?.streaks ?? []);
  }

  #signs(): HealthSigns {
    const { runs } = this.#sink;
    const streaks = this.#allStreaks().flatMap((one) => one.list(this.#parts.seams.clock.elapsedMs()));
    const failedRuns = runs?.failed.recent;
    const waitingLetters = this.#sink.waitingLetters?.sign;
    return {
      streaks,
      ...(waitingLetters && { waitingLetters }),
      ...(runs && { runNoun: runs.noun }),
      ...(failedRuns && { failedRuns }),
    };
  }

  /** Null unless timers are due and have not fired. */
  lateTimers(): LateTimers | null {
    const { seams, hasState } = this.#parts;
    if (this.#sink.intake.scheduler.counts.overdue === 0) return null;
    return lateTimersOf(this.#sink.intake.scheduler.timers.overdue, {
      wallMs: seams.clock.now(),
      hasState,
      isPaused: this.#sink.isPaused,
    });
  }

  /** Why it is stalled. Null if it is making progress, paused or idle. */
  stall(): Stall | null {
    const { intake } = this.#sink;
    if (intake.halted !== null) return { cause: 'internal-error', detail: intake.halted.message };
    if (this.#sink.isPaused || !this.#sink.isAttached) return null;
    const { runner, seams } = this.#parts;
    const { mirror, topic } = intake.store;
    const { slots, running, inner, threadProblem } = runner.load;
    const { counts, ready } = intake.scheduler;
    const { waitingSinceMs, problem: commitProblem, index } = this.#parts.committer;
    const nowMs = seams.clock.elapsedMs();
    const { problem: diskProblem } = this.#parts.disk;
    if (diskProblem !== null) return { cause: 'commit-waits', detail: diskProblem };
    return stallOf({
      readProblem: intake.problem,
      loadingMs: nowMs - (intake.loadingSinceMs ?? nowMs),
      loadProblem: topic.problem ?? (mirror.isReady ? null : mirror.problem),
      threadProblem,
      rebuild: mirror.loading,
      blockProblem: this.#parts.blocks?.look(),
      loadCause: intake.homesHoldUp,
      committingMs: nowMs - (waitingSinceMs ?? nowMs),
      commitProblem: commitProblem ?? (mirror.problem && `its store of keys cannot be saved: ${mirror.problem}`),
      outage: inner?.outage ?? (counts.retrying + counts.running + ready > 0 ? this.#parts.executor.outage : null),
      crashHoldUp: intake.guard?.holdUp ?? this.#sink.tasks?.attempts.suspects.holdUp ?? null,
      quietMs: nowMs - this.#parts.executor.activeMs,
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
