/** The entry to the running event log: its topics, consumers and groups. */

export { membersOfGroup } from './topics/admin/group-members.ts';
export { acceptLosses, type FoundLoss, findLosses, type LossReport } from './topics/admin/losses.ts';
export type { GroupSummary, TopicSummary } from './topics/admin/summaries.ts';
export { encodeEvents, eventBytes, eventFault, readEvents } from './topics/batches.ts';
export { type ConsumeHost, consume } from './topics/consume/consume.ts';
export { type DeliveryOf, EventConsumer } from './topics/consume/consumer.ts';
export {
  type ConsumeBatch,
  type ConsumeOptions,
  type ConsumeResult,
  type ConsumerOptions,
  type ConsumeWork,
  checkConsume,
  checkConsumerOptions,
  ERROR_CHARS_MAX,
  PULL_MAX,
  STOP_TIMEOUT_MS,
  TIMER_MAX_MS,
  UNACKED_MAX,
} from './topics/consume/consumer-options.ts';
export type { DeliverySource, HoldUp } from './topics/consume/delivery-source.ts';
export { type Decode, joinAsSource, MemberSource } from './topics/consume/member-source.ts';
export { type OpenConsumer, OpenConsumers } from './topics/consume/open-consumers.ts';
export {
  describeStuck,
  type GroupSigns,
  longestOfEachGroup,
  type StuckGroup,
  StuckGroups,
} from './topics/consume/stuck-groups.ts';
export { followTopic } from './topics/consume/topic-follow.ts';
export { readPiece, topicBounds } from './topics/consume/topic-reader.ts';
export { scanPartition, scanTopic } from './topics/consume/topic-scan.ts';
export { type SearchOptions, searchTopic } from './topics/consume/topic-search.ts';
export {
  TAIL_LAST_MAX,
  type TailedEvent,
  type TailOptions,
  type TailProblem,
  tailTopic,
} from './topics/consume/topic-tail.ts';
export { type Directories, Disks } from './topics/disk/disks.ts';
export type { DefinitionsOf } from './topics/disk/unread-inputs.ts';
export type { ReadersOf } from './topics/disk/upkeep.ts';
export { countTopic, type EventCount, type ReadBudget } from './topics/event-count.ts';
export { EventLog } from './topics/event-log.ts';
export { BrokerLags } from './topics/groups/broker-lags.ts';
export { BROKERS_PATH, brokerGroupsPath, openBrokerGroups } from './topics/groups/broker-member.ts';
export { laggingGroups, sumsOfGroup } from './topics/groups/broker-places.ts';
export { offsetAtPlace, type StartPosition } from './topics/groups/place.ts';
export { type GroupProcesses, RELEASED } from './topics/groups/previous-owners.ts';
export { openEventLog } from './topics/open-event-log.ts';
export type { Partition } from './topics/partition.ts';
export { fullWindowError, windowBoundsOf } from './topics/produce/window-bounds.ts';
export { PUBLISH_EVENTS_MAX, TopicLog } from './topics/topic-log.ts';
