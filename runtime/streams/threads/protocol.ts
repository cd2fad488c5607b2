/** What the app's thread and a worker thread say to each other about one stream. All of it is plain data. */

import type { MessagePort } from 'node:worker_threads';
import type { SelectedKeys } from '../../../core/events/envelope/key-selection.ts';
import type { SeenOutput } from '../../../core/events/groups/merge-position.ts';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import type { EntryPage, EntryPlace } from '../../../core/events/operators/partition-state.ts';
import type { LoggedChange } from '../../../core/events/operators/state-log.ts';
import type { StateSize } from '../../../core/events/operators/stream-status.ts';
import type { NamePage, TableEdit, TableEntries } from '../../../core/events/operators/table-edit.ts';
import type { TimeLimits } from '../../../core/events/operators/time-limits.ts';
import type { Outlook } from '../../../core/events/operators/timed-operator.ts';
import type { Failure } from '../../../core/events/results/failure.ts';
import type { WrittenLine } from '../../../core/hooks/context-log.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import type { RemoteThrow } from '../../../core/hooks/step-calls.ts';
import type { OperatorsPlace } from '../../pipelines/base/config/compiled-operators.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { LargeState } from '../../pipelines/base/pipeline-status.ts';
import type { PluginSource } from '../../pipelines/base/plugins/plugin-code.ts';
import type { StoredCorrections } from '../inputs/corrections.ts';
import type { Applied } from '../operators/applier.ts';
import type { BatchResult, FailedEvent } from '../operators/batch-run.ts';
import type { ReplayFacts } from '../operators/replay-clock.ts';
import type { Tick } from '../operators/step-site.ts';
import type { LoadedCopy, LogPlace } from '../tables/partition-copy.ts';
import type { CopyPlan } from '../tables/table-host.ts';
import type { SentEvents, SentInput } from './sent-events.ts';
import type { SentChanges, SentOutput } from './sent-output.ts';

/** Asks a thread to serve a stream on this port, until that closes. */
export interface Opening {
  readonly session: number;
  readonly port: MessagePort;
}

export interface OperatorOrigin {
  readonly source: PluginSource;
  readonly plugin: string;
  /** Its name in the hooks. */
  readonly name: string;
  /** As they are written. */
  readonly options: unknown;
}

/** All that a thread needs to create a stream's steps. */
export interface StepsOrigin {
  /** See `RELEASE`. */
  readonly release: string;
  /** A stream is one. An rc file's are as it lists them. */
  readonly operators: readonly OperatorOrigin[];
  readonly place: OperatorsPlace;
  readonly countsLate: boolean;
  readonly stepLines: readonly string[];
  readonly stepOptions: Readonly<Record<string, string>>;
  readonly config: Pick<PipelineConfig, 'name' | 'storedName' | 'topic' | 'to' | 'handling'>;
  readonly round: string | undefined;
  readonly statelessRuns: number;
  /** Null unless it reads its events again. */
  readonly corrections: StoredCorrections | null;
  readonly directory: string;
  readonly storeDirectory: string | null;
  readonly changesMax: number;
  /** For the events that have no id. */
  readonly idPrefix: string;
  /** The modules of the hook `attemptContext`, if it has a `mapAsync`. */
  readonly contextModules: readonly string[];
}

export interface LoadFailure {
  readonly message: string;
  /** The module at which a new thread should enter an import cycle. */
  readonly importer: string | undefined;
  /** Whether the steps only have other options than on the app's thread. */
  readonly hasOtherOption: boolean;
}

/** What the steps may ask about the app. They cannot wait for a reply, so each batch and tick brings it along. */
export interface AppFacts {
  readonly mixedBy: string | null;
  readonly writtenInputs: readonly string[];
  readonly inputsKeepMs: number;
  /** Whether the store of keys is in memory, and may have no room. */
  readonly checksRoom: boolean;
  /** How many records of the change log fit into a transaction. */
  readonly recordsMax: number;
}

/** The circumstances of one batch, tick or erase. */
export interface Work {
  readonly facts: AppFacts;
  readonly table: number;
  /** For each of the partition's tables. */
  readonly limits: readonly TimeLimits[];
  readonly heldBecause: string | null;
  readonly hasTimeline: boolean;
  readonly isCareful: boolean;
  readonly seen: readonly SeenOutput[];
  readonly mayGiveWay: boolean;
  readonly replay: ReplayFacts | null;
  /** See `PartitionState.pageFrom`. */
  readonly pageFrom: EntryPlace | null;
  /** See `Suspects`. */
  readonly verdicts: ReadonlyMap<number, string>;
}

/** What the steps would have told the runner on its own thread. */
export type Report =
  | { readonly type: 'applied'; readonly by: 'event' | 'tick'; readonly hasMoreDue: boolean }
  | { readonly type: 'retry'; readonly afterMs: number }
  | { readonly type: 'gave way' }
  | { readonly type: 'held'; readonly problem: string }
  | { readonly type: 'bug'; readonly message: string; readonly stack: string | undefined };

/** What the app's thread knows of a partition's table. */
export interface TableSummary {
  readonly size: number;
  readonly bytes: number;
  readonly changedBytes: number;
  /** By the position of their step. */
  readonly parts: readonly (StateSize | null)[];
  readonly outlook: Outlook | null;
  /** Three of its entries. */
  readonly feeders: unknown;
  readonly stepList: unknown;
  readonly readRecord: unknown;
}

export interface CopyHealth extends Pick<LoadedCopy, 'problem' | 'hasUnsaved'> {
  readonly failure: { readonly kind: 'full' | 'read' | 'damage'; readonly message: string } | null;
}

export interface CopyNews extends CopyHealth {
  /** For each of the partition's tables. */
  readonly summaries: readonly TableSummary[] | null;
}

export interface WorkDone<Result> extends CopyNews {
  readonly result: Result;
  readonly output: SentOutput;
  readonly changes: readonly SentChanges[];
  readonly page: EntryPage | null;
  readonly reports: readonly Report[];
  readonly remarks: readonly Remark[];
  readonly largeState: LargeState | null;
  readonly outage: string | null;
  readonly tookMs: number;
}

export interface SentBatch {
  readonly inputs: readonly {
    readonly events: SentInput;
    readonly mayGiveUp: boolean;
    readonly prepared: readonly number[] | undefined;
  }[];
  readonly msMax: number;
}

export interface BatchDone extends Pick<BatchResult, 'done' | 'discarded'> {
  readonly failed: readonly Omit<FailedEvent, 'delivery'>[];
}

export interface TickDone {
  readonly outcome: Exclude<Applied, { readonly error: unknown }> | { readonly failure: Failure };
  readonly hasMoreDue: boolean;
}

/** They begin in their order, and never during a batch. Each table has a number, because a partition may be loaded again. */
export interface TableCalls {
  open(
    table: number,
    plan: CopyPlan,
    place: LogPlace,
  ): Promise<CopyHealth & Pick<LoadedCopy, 'reached' | 'hasStore'> & { readonly plan: CopyPlan }>;
  openEmpty(table: number, partition: number): void;
  restore(table: number, changes: readonly LoggedChange[]): void;
  catchUp(table: number): Promise<CopyHealth>;
  /** Only at the end of a restore. Before that, its entries need not fit together, also in a copy that was saved halfway. */
  summarize(table: number): CopyNews;
  /** `undo` takes back only the batch that is not sealed. */
  settle(table: number, how: 'seal' | 'commit' | 'rollback' | 'undo'): void;
  onCommitted(table: number, id: string): void;
  moveTo(table: number, position: LoadedCopy['reached']): void;
  forgetFull(table: number): void;
  write(table: number, how: 'save' | 'purge'): Promise<CopyHealth>;
  close(table: number): Promise<void>;
}

/** They run one at a time. */
export interface WorkCalls {
  batch(work: Work, batch: SentBatch): Promise<WorkDone<BatchDone>>;
  tick(work: Work, tick: Tick): Promise<WorkDone<TickDone>>;
  /** @param keys  null: those of the last call */
  erase(work: Work, keys: SelectedKeys | null): Promise<WorkDone<boolean>>;
  correct(corrections: StoredCorrections): void;
  edit(work: Work, edit: TableEdit): Promise<WorkDone<{ readonly next: string | null }>>;
  entries(table: number, page: NamePage): Promise<TableEntries>;
  inspect(table: number, at: number, key: string, max: number): Promise<readonly InspectedItem[]>;
  countDue(table: number, at: number, toMs: number, max: number): Promise<number>;
  /** Frees what `prepare` has made, after the batches that use it. */
  release(event: number): void;
}

/** For `mapAsync`. They run beside the batches. */
export interface AheadCalls {
  prepare(
    event: number,
    input: SentInput,
    options: { readonly nowMs: number; readonly isSuspect: boolean },
  ): Promise<{ readonly bytes: number; readonly hasFailed: boolean }>;
  /** @returns null if the attempt has succeeded. Its result stays on the thread */
  invoke(call: number, attempt: number, contexts?: readonly unknown[]): Promise<RemoteThrow | null>;
  abort(call: number, attempt: number, reason: { readonly name: string; readonly message: string }): void;
}

export interface ThreadCalls extends TableCalls, WorkCalls, AheadCalls {
  /** The first call. @returns null, or why it has failed. See `importerIn` */
  load(origin: StepsOrigin, mayFallBack: boolean): Promise<LoadFailure | null>;
}

export interface SentCall {
  readonly event: number;
  readonly call: number;
  /** Its position among the steps `mapAsync`. */
  readonly step: number;
  readonly key: string;
  /** As JSON, for a look inside. */
  readonly value: string;
}

export interface AppCalls {
  /** @param operator  null for the pipeline itself */
  log(operator: string | null, line: WrittenLine): void;
  /** See `NotedResults`. */
  faultOf(outputs: SentEvents): Promise<string | null>;
  /** For each record: why the store of keys has no room for it, or null. */
  checkRoom(records: readonly (readonly [key: string, text: string | null])[]): readonly (string | null)[];
  /** @returns the attempt that has succeeded */
  call(call: SentCall): Promise<number>;
}
