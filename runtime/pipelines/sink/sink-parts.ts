/** Creates the parts of a sink, and connects them. */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { BatchWait } from '../../../core/events/scheduling/batch-wait.ts';
import type { LimiterMember } from '../../../core/events/scheduling/shared-limiter.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { HandlingConfig } from '../base/config/pipeline-config.ts';
import type { TransactionWriter } from '../base/effects/transaction-writer.ts';
import type { Runner } from '../base/handler/handler-runner.ts';
import type { StepName } from '../base/handler/outcome.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import { StartGate, type StartGateOptions } from '../base/memory/start-gate.ts';
import type { Topics } from '../base/topics/topics.ts';
import { Committer, type Replies } from '../event-path/commit/committer.ts';
import { Emissions } from '../event-path/commit/emissions.ts';
import { keyRecords } from '../event-path/commit/key-records.ts';
import type { DeadLetters } from '../event-path/dead-letters/dead-letters.ts';
import { WaitingLetters } from '../event-path/dead-letters/waiting-letters.ts';
import type { Driver } from '../event-path/driver.ts';
import { Duplicates } from '../event-path/duplicates.ts';
import { Fates } from '../event-path/fates.ts';
import type { GateOptions } from '../event-path/gates.ts';
import type { Intake } from '../event-path/intake/intake.ts';
import type { Limiters } from '../event-path/limiters.ts';
import type { TimelineWriter } from '../event-path/timeline-writer.ts';
import { Cancels } from '../keys/cancels.ts';
import { ErasedUnread } from '../keys/erased-unread.ts';
import { KeptRecords } from '../keys/kept-records.ts';
import { KeyEntries } from '../keys/key-entries.ts';
import { problemLabels } from '../keys/problem-labels.ts';
import { TaskBars } from '../keys/unhandled/task-bars.ts';
import { RunEngine } from '../runs/run-engine.ts';
import { lookUpTopics } from '../tasks/requests/look-up-topics.ts';
import type { RequestPeers } from '../tasks/requests/request-peers.ts';
import { StoredReplies } from '../tasks/requests/stored-replies.ts';
import { TaskRequests } from '../tasks/requests/task-requests.ts';
import { WITHDRAWALS, withdrawalCheck } from '../tasks/requests/withdrawals.ts';
import { Tasks } from '../tasks/tasks.ts';
import { batchWaitOf } from './batch-settings.ts';
import type { BlockWatch } from './block-watch.ts';
import { DiskHold } from './disk-hold.ts';
import { LingeringEvents } from './lingering-events.ts';

export interface SinkOptions extends StartGateOptions {
  readonly pipeline: string;
  /** Whether the handler has state and timers. */
  readonly hasState: boolean;
  /** Whether its operators keep values in the store of keys. */
  readonly keeps?: boolean;
  readonly runner: Runner;
  readonly limiters: Limiters;
  readonly blocks: BlockWatch | null;
  /** The step to blame for failures that name no plugin. */
  readonly step: StepName;
  readonly handler: HandlingConfig;
  readonly timeoutMs: number;
  readonly inFlightMax: number;
  readonly intake: Intake;
  readonly writer: TransactionWriter;
  readonly topics: Topics;
  readonly letters: DeadLetters;
  readonly replies: Replies;
  readonly peers: RequestPeers;
  readonly hasChunkReader: (key: string) => boolean;
  readonly areTasksPaused: () => boolean;
  readonly timeline: TimelineWriter;
  readonly hooks: HookTable;
  /** Absent without a handler. */
  readonly codeDigest?: (() => Promise<string>) | undefined;
}

/** What most parts of a sink need. */
interface PartOptions extends SinkOptions, SinkContext {
  readonly bars: TaskBars;
  readonly gate: StartGate;
  readonly commits: Pick<Committer, 'add' | 'release'>;
  readonly isPaused: () => boolean;
  readonly isRunning: () => boolean;
}

/** What the parts see of their sink. */
export interface SinkState {
  readonly isAttached: boolean;
  readonly isPaused: boolean;
  readonly isRunning: boolean;
  readonly closing: AbortSignal;
  readonly driver: Driver;
  onChange(): void;
}

export class SinkParts {
  readonly options: PartOptions;
  readonly intake: Intake;
  /** `tasks` and `requests` are null unless the handler declares tasks. */
  readonly tasks: Tasks | null;
  readonly requests: TaskRequests | null;
  readonly replies: StoredReplies;
  /** It is null unless the handler is a job or a workflow. */
  readonly runs: RunEngine | null;
  readonly erasedUnread: ErasedUnread;
  readonly lingering: LingeringEvents;
  readonly batchWait: BatchWait | null;
  readonly bars: TaskBars;
  /** What the driver needs to start events. */
  readonly path: GateOptions;
  readonly fates: Fates;
  readonly committer: Committer;
  readonly duplicates: Duplicates;
  readonly emissions: Emissions;
  readonly cancels: Cancels;
  readonly entries: KeyEntries;
  /** It is null without `keep`. */
  readonly kept: KeptRecords | null;
  readonly gate: StartGate;
  readonly disk: DiskHold;
  /** Returns this sink's share of a named limiter. The default is the handler's limiter, if it has one. */
  readonly limiterOf: (name?: string) => LimiterMember | null;
  /** It is null until a dead letter finds no topic. */
  waitingLetters: WaitingLetters | null = null;

  constructor(sink: SinkState, options: SinkOptions, nextChange: () => Promise<void>) {
    const { pipeline, intake, handler, view, runner, seams } = options;
    const { tasks: sent, main } = runner;
    const signal = sink.closing;
    const onChange = (): void => sink.onChange();
    const user = { pipeline, start: onChange, signal };
    const limiterOf = (name = handler.limiter) => (name === undefined ? null : options.limiters.memberOf(name, user));
    this.intake = intake;
    this.limiterOf = limiterOf;
    this.duplicates = new Duplicates((name) => intake.store.noteOf(name), options.replies.dedupeMs);
    this.emissions = new Emissions(seams.clock, options.topics.currentName);
    this.gate = new StartGate({ ...options, signal });
    this.entries = new KeyEntries(intake.store, signal);
    this.bars = new TaskBars({ intake, stopsTasks: sent && view?.stopsTasks?.bind(view), seams, signal, onChange });

    const common: PartOptions = {
      ...options,
      bars: this.bars,
      gate: this.gate,
      // The committer is created after the parts that it asks for records.
      commits: { add: (commit) => this.committer.add(commit), release: (commit) => this.committer.release(commit) },
      signal,
      isPaused: () => sink.isPaused,
      isRunning: () => sink.isRunning,
      onChange,
    };
    const tasks = sent && main ? new Tasks({ ...common, retry: handler.retry, sent, main, limiterOf }) : null;
    const ends = () => this.cancels.ends();
    this.options = common;
    this.tasks = tasks;
    this.replies = new StoredReplies(common);
    this.requests = tasks && new TaskRequests({ ...common, tasks, replies: this.replies });
    this.runs = tasks && view?.runs ? new RunEngine({ ...common, kind: view.runs, tasks, ends, nextChange }) : null;
    this.disk = new DiskHold({ ...common, tasks });
    this.kept = options.keeps ? new KeptRecords(common) : null;
    this.committer = this.#newCommitter(sink);
    this.cancels = new Cancels({ ...common, commits: this.committer });
    this.erasedUnread = new ErasedUnread({ ...common, commits: this.committer });
    this.lingering = new LingeringEvents(common);
    this.batchWait = batchWaitOf(options);
    this.path = this.#newPath();
    this.fates = new Fates(this.path);
  }

  #newCommitter(sink: SinkState): Committer {
    const { pipeline, intake, hasState, limiters, hooks, timeline } = this.options;
    const parts = [
      ...(this.tasks === null ? [] : [limiters.taskCheck, WITHDRAWALS]),
      ...(hasState ? [problemLabels(pipeline, intake.store, hooks.problem, this.options.view)] : []),
      ...(this.runs === null ? [] : [this.runs.failed]),
      keyRecords(intake.store, this.gate),
      ...(this.tasks?.parts ?? []),
      ...(hasState ? [this.entries] : []),
      ...(this.runs?.parts ?? []),
      this.duplicates,
      this.replies,
      timeline,
      ...(this.kept === null ? [] : [this.kept]),
      this.emissions,
    ];
    const { otherPools } = this.options.peers;
    return new Committer({
      ...this.options,
      retry: this.options.handler.retry,
      room: this.disk.room,
      parts,
      lookUpTopics: otherPools && ((group) => lookUpTopics(group, otherPools, this.options.view?.runs)),
      address: (commit) => this.requests?.address(commit),
      holds: (commit) => this.tasks?.eager.holds(commit) === true,
      listener: () => sink.driver.listener,
    });
  }

  #newPath(): GateOptions {
    const { pipeline, intake, handler, hasState, hooks, peers, view, onChange } = this.options;
    const { scheduler, store, guard } = intake;
    const startOn = view?.runs?.startRules.startOn;
    const info = { pipeline, topic: intake.topic.name, ...(startOn !== undefined && { startOn }) };
    const observer = (hook: HookTable['handling' | 'handled']) => {
      const call = (events: readonly CloudEvent[]): void => hook.call(events, info);
      return () => (hook.isUsed() ? call : null);
    };
    const onError = (error: unknown) => void intake.haltIfBug(error); // otherwise it has closed
    return {
      ...this.options,
      policy: handler,
      partitions: () => intake.topic.propagator.partitionCount() ?? undefined,
      scheduler,
      commits: this.committer,
      keys: hasState ? store.keys : null,
      store: store.mirror,
      guard,
      duplicates: this.duplicates,
      tasks: this.tasks ?? undefined,
      lingering: this.lingering,
      waitingLetters: () => (this.waitingLetters ??= new WaitingLetters({ ...this.options, scheduler, onError })),
      isWithdrawn: withdrawalCheck(peers, this.tasks === null ? 'all' : 'redriven', onChange),
      observers: {
        areUsed: () => hooks.handling.isUsed() || hooks.handled.isUsed(),
        starting: observer(hooks.handling),
        handled: observer(hooks.handled),
      },
    };
  }
}
