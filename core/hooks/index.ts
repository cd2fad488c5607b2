/**
 * The entry point `threadkeeper/plugin`: everything that a plugin may import.
 *
 *     import { defineHandler } from 'threadkeeper/plugin';
 *     export default defineHandler({
 *       name: 'shout',
 *       create: (_options, { log }) => ({ handle: (event) => log.info(event.type.toUpperCase()) }),
 *     });
 */

export type {
  Combination,
  CombineFields,
  DeadLetter,
  Delivery,
  EmittedEvent,
  FailureCause,
  HandlerResult,
  LaterReply,
  StatefulResult,
  TimerSetting,
  ZnodeEffect,
} from '../events/contracts.ts';
export type { EntriesOptions, Entry, EntrySettings } from '../events/entries/entries.ts';
export type { Reading, StateView } from '../events/entries/state-view.ts';
export type { CurrentKey, ViewedKey, ViewedTask } from '../events/entries/viewed-key.ts';
export type { RawRecord, RecordHeader, RecordLocation } from '../events/envelope/carried-record.ts';
export { emitIdOf } from '../events/envelope/emit-id.ts';
export {
  type CloudEvent,
  EventFormatError,
  type EventInit,
  keyOf,
  parseEvent,
  UndecodedEvent,
  withoutNulls,
} from '../events/envelope/envelope.ts';
export {
  HttpEventError,
  type HttpHeaders,
  type HttpMessage,
  type PlainEvents,
  readHttpEvents,
  writeBinary,
  writeStructured,
} from '../events/envelope/http-binding.ts';
export {
  type KafkaPlace,
  type KafkaRecord,
  readKafkaRecord,
  writeKafkaRecord,
} from '../events/envelope/kafka-binding.ts';
export { Partitioner, partitionOfKey } from '../events/envelope/partitioner.ts';
export { isMissing, keyAt, numberAt, partOf } from '../events/envelope/parts.ts';
export { eventOfRecord, type OutgoingRecord, recordToWrite } from '../events/envelope/passed-record.ts';
export { type DeliveredRecord, type PlainRecordInit, plainRecord, recordOf } from '../events/envelope/plain-record.ts';
export { traceOf, withTraceOf } from '../events/envelope/trace-context.ts';
export type { StreamChunk, StreamEnd, StreamHold } from '../events/key-streams/stream-reader.ts';
export type { LabelSettings, Labels } from '../events/labels/labels.ts';
export {
  EventClock,
  type EventClockRules,
  eventTimeMs,
  timeKey,
  timeOfKey,
} from '../events/operators/event-clock.ts';
export type { StateStore } from '../events/operators/state-table.ts';
export type { StepFlow } from '../events/plan/step-flow.ts';
export { FencedError, NonRetryableError, RetryLaterError, UnavailableError } from '../events/results/failure.ts';
export {
  faultInReply,
  type GeneratorRequestOptions,
  RequestError,
  type RequestOptions,
} from '../events/results/reply.ts';
export type { ZnodeOp } from '../events/results/znode-op.ts';
export { TOPIC_DEFAULTS, TOPIC_PARTITIONS_MAX, type TopicSettings } from '../events/topics/topic-settings.ts';
export { CompactedError, hasCode, isError, messageOf } from '../kit/errors.ts';
export { EvictingBudget } from '../kit/evicting-budget.ts';
export {
  checked,
  type Field,
  fields,
  flag,
  json,
  list,
  number,
  object,
  oneOf,
  optional,
  record,
  secret,
  text,
  textEncoding,
  textOrList,
  type ValuesOf,
  znodePath,
} from '../kit/fields.ts';
export { parseJson } from '../kit/json-text.ts';
export { largeBytesOf } from '../kit/large-bytes.ts';
export type { CacheAccount } from '../kit/memory-budget.ts';
export { checkOptionNames } from '../kit/option-names.ts';
export { pemText } from '../kit/pem-text.ts';
// Partitioning strategies for propagators.
export { assignBounded, LOAD_SLACK, type LoadQuestion, loadLimit } from '../kit/placement/bounded-load.ts';
export { HashRing, ringHash, VIRTUAL_NODES } from '../kit/placement/hash-ring.ts';
export { placeByModulo } from '../kit/placement/modulo.ts';
export { type OwnersQuestion, planOwners } from '../kit/placement/partition-owners.ts';
export { backoffMs } from '../kit/retry.ts';
export { decodeText, encodingFrom, encodingOf, openDecoder, type TextEncoding } from '../kit/saved-text.ts';
export { SerialQueue, SerialQueues } from '../kit/serial-queue.ts';
export type { ColumnType } from '../kit/sql/columns.ts';
export type { StandardIssue, StandardResult, StandardSchema } from '../kit/standard-schema.ts';
export { localTimeIn, timeZone } from '../kit/time-zone.ts';
export { type DateOrder, parseTime, UNIX_TIME_MIN, unixTimeMs } from '../kit/written-time.ts';
export type { AttemptContext, AttemptInfo, EndedAttempt } from './attempts.ts';
export { type Condition, condition } from './condition.ts';
export type { ContextLog } from './context-log.ts';
export {
  type ConfiguredPlugin,
  defineGenerator,
  defineHandler,
  defineOperator,
  definePlugin,
  definePropagator,
  type GeneratorDefinition,
  type HandlerDefinition,
  type OperatorDefinition,
  type Plugin,
  type PluginApp,
  type PluginDefinition,
  type PluginExport,
  type PluginHost,
  type PropagatorDefinition,
} from './define.ts';
export type { FollowedPiece, FollowPosition } from './followed-topic.ts';
export type { HandlerDefaults } from './handler-defaults.ts';
export type { Entries, KeyAccess, TaskAccess, TaskPause, TaskStage } from './key-access.ts';
export {
  DEFAULT_AHEAD_MS,
  discardLate,
  discardTooEarly,
  discardWithoutKey,
  partitionCheck,
  warnOnce,
} from './keyed-operators.ts';
export type { GroupListing, ListedMember, ListedOffset, ListedReader, TopicAddress } from './listed-group.ts';
export type { Discard, Operator, OperatorOutput, OperatorScope, TickScope } from './operator.ts';
export { markAsOwn } from './own-handles.ts';
export type {
  BatchInfo,
  CallContext,
  EnterContext,
  KeyProblem,
  LifecycleInfo,
  PluginHooks,
  StepTaps,
  Tap,
} from './plugin-hooks.ts';
export type {
  AnsweredEvents,
  BrokerGroups,
  BrokerMember,
  BrokerMembership,
  CheckpointedEvents,
  Clock,
  EventLogAccess,
  ExternalMember,
  ExternalTopic,
  FailedCall,
  Generator,
  GeneratorInstances,
  Handler,
  HandlerContext,
  Handling,
  HealthReport,
  Neighbours,
  PartitionOffsets,
  PluginLog,
  Propagator,
  ReadEvents,
  Restore,
  ScannedEvents,
  ScanStart,
  StepContext,
  StepRecipe,
  Subscription,
  TaskHandler,
  Timer,
  TopicCursor,
  TopicReading,
  TransactionPart,
  ZnodeAccess,
} from './steps.ts';
export { defineTable, type TableDefinition, type TableOptions } from './table-definition.ts';
export type { Task, TaskContext, TaskError, TaskOutcome, TaskRequest, TaskSetting, TaskSettings } from './tasks.ts';
export { asUtf8 } from './text-stream.ts';
export type { RecordedEvent, RecordedEvents, TopicPlace, TopicReader } from './topic-access.ts';
export {
  type DataOf,
  defineTopic,
  EventDataError,
  type EventInitOf,
  type EventOf,
  type ReplyInitOf,
  type ReplyOf,
  type TopicDefinition,
  type TopicRef,
} from './topic-definition.ts';
export type {
  FollowedPlace,
  ListedPlace,
  ListedZnode,
  TreeAccess,
  TreeChange,
  TreeCommit,
  TreePlace,
  WatchedZnode,
} from './tree-access.ts';
export type { HandlingOf, TypedHandler, TypedResult } from './typed-handler.ts';
export { defineZnode, type ZnodeDefinition, type ZnodeReader } from './znode-definition.ts';
