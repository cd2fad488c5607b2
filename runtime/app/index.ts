/**
 * Entry point `threadkeeper`: runs an ensemble and its pipelines inside your program.
 *
 *     import { start } from 'threadkeeper';
 *     const runtime = await start({ config: { ensemble: { inMemory: true, clientPort: 0 } } });
 *     await runtime.client().create('/hello', 'world');
 *     await runtime.close();
 */

export type { DeadLetter } from '../../core/events/contracts.ts';
export type { EntriesOptions, Entry } from '../../core/events/entries/entries.ts';
export type {
  CallCounts,
  PartitionTime,
  StateSize,
  StepStatus,
  ThreadStatus,
} from '../../core/events/operators/stream-status.ts';

// These capture the async context and `Math.random`. Later, they could get those of a request or a test.
import '../kit/empty-context.ts';
import '../events/shared/seams.ts';

export type { BackfillOptions, BackfillReport } from '../../core/events/backfill/report.ts';
export { type CloudEvent, EventFormatError, type EventInit } from '../../core/events/envelope/envelope.ts';
export type { EraseOptions, EraseResult, KeysToErase, NotErased } from '../../core/events/erase/erase-plan.ts';
export type {
  StreamChunk,
  StreamEnd,
  StreamOptions,
  WholeStreamOptions,
} from '../../core/events/key-streams/stream-reader.ts';
export type { LabelFilter, Labels } from '../../core/events/labels/labels.ts';
export type { ReprocessOptions, ReprocessReport } from '../../core/events/reprocess/report.ts';
export { NonRetryableError, RetryLaterError, UnavailableError } from '../../core/events/results/failure.ts';
export type { KeyTask } from '../../core/events/results/key-tasks.ts';
export type { RedriveFilter } from '../../core/events/results/redrive.ts';
export { RequestError, type RequestOptions } from '../../core/events/results/reply.ts';
export type { CancelSelection } from '../../core/events/scheduling/cancel-marks.ts';
export type { TenantStatus } from '../../core/events/scheduling/fair/waiting-tenants.ts';
export type { WorkStatus } from '../../core/events/scheduling/work.ts';
export type { KeyChange } from '../../core/events/state/key-record.ts';
export type { SetStateOptions } from '../../core/events/state/set-state.ts';
export type { CountOptions, KeyEntry, StatesOptions } from '../../core/events/state/state-pages.ts';
export type { StateUpdate, StateUpdatesOptions } from '../../core/events/state/state-updates.ts';
export type { TableColumn } from '../../core/events/tables/spec.ts';
export type { StatementStatus, TableStatus } from '../../core/events/tables/status.ts';
export type { TimelineEntry } from '../../core/events/timeline/entry.ts';
export {
  type DataOf,
  defineTopic,
  EventDataError,
  type EventInitOf,
  type EventOf,
  type ReplyOf,
  type TopicDefinition,
  type TopicRef,
} from '../../core/hooks/topic-definition.ts';
export { defineZnode, type InvalidZnode, type ZnodeDefinition } from '../../core/hooks/znode-definition.ts';
export { ConfigError, EnsembleError, PluginError } from '../../core/kit/errors.ts';
export type { Finding } from '../../core/kit/findings/finding.ts';
export type { Notice } from '../../core/kit/findings/notice.ts';
export type { LocalClient } from '../client/local/local-client.ts';
export type { SupervisedReplica } from '../ensemble/replicas.ts';
export { PublishRefusedError } from '../events/shared/publish-refused-error.ts';
export type {
  ConsumeBatch,
  ConsumeOptions,
  ConsumeResult,
  ConsumerOptions,
  ConsumeWork,
  DeliveryOf,
  EventConsumer,
} from '../events/topics.ts';
export { DirectoryInUseError } from '../kit/files/storage-errors.ts';
export type { SqlParameters } from '../kit/sql/requests.ts';
export type {
  HeldTime,
  LimiterStatus,
  MemoryStatus,
  ParkedEvent,
  PipelineStatus,
  PipelinesStatus,
  TasksStatus,
} from '../pipelines/base/pipeline-status.ts';
export type { RedriveOptions, RedriveReport } from '../pipelines/event-path/dead-letters/redrive.ts';
export type { PauseOptions } from '../pipelines/lifecycle/pauses.ts';
export type { TimelineOptions } from '../pipelines/operations/keys/timelines.ts';
export type { Pipelines, ReleaseOptions } from '../pipelines/pipelines.ts';
export type { QueryOptions } from '../tables/calls.ts';
export { Runtime, type RuntimeClientOptions, type RuntimeStatus } from './assembly/runtime.ts';
export type { LockWaitOptions } from './calls/coordination/coordinated-operations.ts';
export type { Member } from './calls/coordination/coordinator.ts';
export type { HeldLock } from './calls/coordination/locks.ts';
export { RuntimeConnectionError } from './calls/link/http-link.ts';
export type { HistoryOptions } from './calls/operations/history-options.ts';
export type { AppPageOptions } from './calls/operations/page-options.ts';
export type { ReadOptions } from './calls/operations/read-topic.ts';
export type { RuntimeOperations } from './calls/operations/runtime-operations.ts';
export {
  type AppConfiguration,
  type Configuration,
  defineConfig,
  type EnsembleSettings,
  type HandlerSettings,
  type PipelineSettings,
  type StepSettings,
  type TopicEntry,
} from './config/configuration.ts';
export type { EntryHead } from './config/live/config-entry.ts';
export type { AppliedConfig, Applying, ConfigPlan, ConfigSource, LiveConfig } from './config/live/live-config.ts';
export type { EnsembleState } from './services/ensemble/ensemble.ts';
export type { EventsOptions, Gap } from './services/observers/typed-events.ts';
export { type App, defineApp } from './start/define-app/define-app.ts';
export type { AppOptions, AppStartOptions } from './start/define-app/definition.ts';
export { type ReadyReport, type StartOptions, start } from './start/start-runtime.ts';
