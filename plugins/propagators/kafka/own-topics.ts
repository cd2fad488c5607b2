/**
 * What the propagator needs of the topics that it keeps for itself. An administrator may have created them, and a topic with Kafka's
 * default configs deletes its records after seven days. A start and `events move` both ask these rules.
 */

export type Configs = Readonly<Record<string, string>>;

const HOUR_MS = 3_600_000;
/** A store of keys that has read its topic within this time trusts that it has missed no tombstone. */
const TOMBSTONES_MS_MIN = 12 * HOUR_MS;

/** Has the copies of commits that write to your topics: see commit-copies.ts. */
export const COMMITS_TOPIC = 'threadkeeper.commits';

/** How we create them. State is read as a whole. Dead letters have the keys of their events, and wait for a person. */
export const OWN_TOPICS = {
  state: { partitions: 1, settings: { 'cleanup.policy': 'compact' } },
  commits: { partitions: 1, settings: { 'cleanup.policy': 'compact' } },
  letters: { settings: { 'cleanup.policy': 'delete', 'retention.ms': '-1', 'retention.bytes': '-1' } },
  replies: { partitions: 1, settings: { 'cleanup.policy': 'delete', 'retention.ms': '3600000' } },
} as const;

export type OwnPurpose = keyof typeof OWN_TOPICS;

/**
 * Kafka compacts and deletes only closed segments, and by default closes one after a week. A new process would have to read that week's
 * history of the state. A cluster may refuse these configs: see create-topic.ts.
 */
export const TIMINGS: Readonly<Record<OwnPurpose, Configs>> = {
  state: { 'segment.ms': String(HOUR_MS), 'max.compaction.lag.ms': String(6 * HOUR_MS) },
  commits: { 'segment.ms': '600000' },
  letters: {},
  replies: { 'segment.ms': '600000' },
};

/** Kafka's default `max.message.bytes` is 1 MiB, plus the header of a batch. */
const USUAL_BYTES_MAX = 1 << 20;
const BATCH_HEADER_BYTES = 1024;

/** Dead letters and waiting events are as large as events. A cluster may refuse this config too. */
export function sizeLimitFor(eventBytesMax: number): Configs {
  const bytes = Math.min(2 ** 31 - 1, eventBytesMax + BATCH_HEADER_BYTES);
  return bytes <= USUAL_BYTES_MAX ? {} : { 'max.message.bytes': String(bytes) };
}

const CONTENTS: Readonly<Record<OwnPurpose, string>> = {
  state: 'state, timers, jobs, runs and waiting events',
  commits: 'the events of unfinished commits',
  letters: 'dead letters',
  replies: 'replies',
};

export interface TopicFacts {
  readonly purpose: OwnPurpose;
  /** Its name in Kafka, and a broker's address, for the command that repairs it. */
  readonly topic: string;
  readonly broker: string;
  /** A split state topic counts as one. */
  readonly partitions: number;
  /** Empty if the ACLs hide them. */
  readonly configs: Configs;
  /** The time of its first record, if that is known. */
  readonly oldestMs?: number | undefined;
}

export interface TopicFault {
  /** What will happen, and how to prevent it. */
  readonly text: string;
  /** Whether it is a reason to refuse a topic that is still empty. */
  readonly isSevere: boolean;
}

const RULES: Readonly<Record<OwnPurpose, readonly ((facts: TopicFacts) => TopicFault | null)[]>> = {
  state: [(facts) => expires(facts) ?? isNeverCompacted(facts), dropsTombstonesEarly, hasSeveralPartitions],
  commits: [(facts) => expires(facts) ?? isNeverCompacted(facts)],
  letters: [expires, isCompacted],
  replies: [isCompacted],
};

export function faultsOf(facts: TopicFacts): readonly TopicFault[] {
  return RULES[facts.purpose].flatMap((rule) => rule(facts) ?? []);
}

export function createCommand(facts: Pick<TopicFacts, 'topic' | 'broker'>, configs: Configs): string {
  const flags = pairsOf(configs).map((pair) => `--config ${pair}`);
  return `${topicsCommand(facts)} --create --partitions 1 ${flags.join(' ')}`;
}

export function growCommand(facts: Pick<TopicFacts, 'topic' | 'broker'>, partitions: number): string {
  return `${topicsCommand(facts)} --alter --partitions ${partitions}`;
}

/** What such a topic is for, and how an administrator has to create it. */
export function needsOf(purpose: OwnPurpose): string {
  const needs = OWN_TOPICS[purpose];
  const partitions = 'partitions' in needs ? ['one partition'] : [];
  return `${CONTENTS[purpose]} (${[...partitions, ...pairsOf(needs.settings)].join(', ')})`;
}

export function pairsOf(configs: Configs): readonly string[] {
  return Object.entries(configs).map(([name, value]) => `${name}=${value}`);
}

function expires(facts: TopicFacts): TopicFault | null {
  const { configs, purpose, oldestMs } = facts;
  if (!configs['cleanup.policy']?.includes('delete')) return null;
  const ms = Number(configs['retention.ms']);
  const bytes = Number(configs['retention.bytes']);
  const limits: string[] = [];
  // Some administrators write the largest number for "never".
  if (isLimit(ms)) limits.push(`${duration(ms)} after they were last written${firstLoss(oldestMs, ms)}`);
  if (isLimit(bytes)) limits.push(`once a partition has over ${bytes} bytes, the oldest first`);
  if (limits.length === 0) return null;
  return { isSevere: true, text: `Kafka will delete ${CONTENTS[purpose]} ${limits.join(', or ')}. ${repair(facts)}` };
}

function isNeverCompacted(facts: TopicFacts): TopicFault | null {
  if (facts.configs['cleanup.policy']?.includes('compact') !== false) return null;
  return { isSevere: false, text: `it is not compacted, so it grows forever and keeps erased data. ${repair(facts)}` };
}

function isCompacted(facts: TopicFacts): TopicFault | null {
  if (!facts.configs['cleanup.policy']?.includes('compact')) return null;
  const loss = `Kafka rejects ${CONTENTS[facts.purpose]} without a key, and each compaction keeps only the last one of a key`;
  return { isSevere: true, text: `${loss}. ${repair(facts)}` };
}

function dropsTombstonesEarly(facts: TopicFacts): TopicFault | null {
  const ms = Number(facts.configs['delete.retention.ms'] ?? TOMBSTONES_MS_MIN);
  if (ms >= TOMBSTONES_MS_MIN) return null;
  const loss = `a process that was down for over ${duration(ms)} can miss deletions, and bring back deleted keys and timers`;
  return { isSevere: false, text: `${loss}. ${repair(facts, { 'delete.retention.ms': String(24 * HOUR_MS) })}` };
}

function hasSeveralPartitions(facts: TopicFacts): TopicFault | null {
  if (facts.partitions <= 1) return null;
  const loss = `it has ${facts.partitions} partitions instead of one, so processes keep reading all of it again, and neither a restore nor a move can take its state back`;
  const commands = `${topicsCommand(facts)} --delete && ${createCommand(facts, OWN_TOPICS.state.settings)}`;
  return { isSevere: true, text: `${loss}. Once it has no state that you need, stop the app and run: ${commands}` };
}

function repair({ topic, broker, purpose }: TopicFacts, configs: Configs = OWN_TOPICS[purpose].settings): string {
  const change = `--entity-type topics --entity-name ${topic} --alter --add-config ${pairsOf(configs).join(',')}`;
  return `To repair it, run: kafka-configs.sh --bootstrap-server ${broker} ${change}`;
}

function topicsCommand({ topic, broker }: Pick<TopicFacts, 'topic' | 'broker'>): string {
  return `kafka-topics.sh --bootstrap-server ${broker} --topic ${topic}`;
}

function isLimit(value: number): boolean {
  return value >= 0 && value < Number.MAX_SAFE_INTEGER;
}

function firstLoss(oldestMs: number | undefined, retentionMs: number): string {
  const date = new Date((oldestMs ?? Number.NaN) + retentionMs);
  return Number.isNaN(date.getTime()) ? '' : `, from ${date.toISOString()} on`;
}

function duration(ms: number): string {
  if (ms >= 48 * HOUR_MS) return `${Math.floor(ms / (24 * HOUR_MS))} days`;
  return ms >= 2 * HOUR_MS ? `${Math.floor(ms / HOUR_MS)} hours` : `${ms / 1000} s`;
}
