/** The event log's care for its disk: keeps the watch going, gives the owners their rules, and applies `keepHandledMs`. */

import { isAtLeast, NO_SPACE_RULES, type SpaceRules } from '../../../../core/events/disk/disk-level.ts';
import { FIXES, fixOfTopic } from '../../../../core/events/disk/disk-text.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { isRunCancel } from '../../../../core/events/envelope/run-cancel.ts';
import type { StepContext, TopicReading } from '../../../../core/hooks/steps.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { NoticeBoard } from '../../shared/notice-board.ts';
import type { Seams } from '../../shared/seams.ts';
import type { TopicLog } from '../topic-log.ts';
import { type Directories, Disks } from './disks.ts';
import { keepHandledMsOf, type MergeReader, removeHandled } from './handled-retention.ts';

import { type DefinitionsOf, UnreadInputs } from './unread-inputs.ts';

const TICK_MS = 1000;
/** Each removal costs a partition a sync. */
const REMOVE_EVERY_MS = 60_000;

interface UpkeepOptions {
  /** Absent in memory. */
  readonly directories?: Directories | undefined;
  readonly topics: ReadonlyMap<string, TopicLog>;
  /** Those with offsets or members. */
  readonly groupsOf: (topic: string) => Promise<readonly string[]>;
  readonly isMoving: (topic: string) => boolean;
  readonly znodes: EventZnodes;
  readonly notices: NoticeBoard;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

interface Removals {
  atMs: number;
  isRunning: boolean;
  hasFailed: boolean;
  /** See `removeHandled`. */
  holder?: string | null | undefined;
}

/** The configured pipelines that read a topic, with offsets or without. Null while the pipelines start. */
export type ReadersOf = (
  topic: string,
) => { readonly groups: readonly string[]; readonly merges: readonly MergeReader[] } | null;

export class Upkeep {
  readonly disk: Disks | null;
  definitionsOf: DefinitionsOf = () => null;
  readonly #options: UpkeepOptions;
  readonly #changeLogs = new WeakSet<TopicLog>();
  readonly #purposes = new WeakMap<TopicLog, StepContext['purpose']>();
  #unread: UnreadInputs | null = null;
  readonly #removals = new WeakMap<TopicLog, Removals>();

  constructor(options: UpkeepOptions) {
    const { directories, seams, topics } = options;
    const onChange = (): void => topics.forEach(sendRules);
    this.#options = options;
    this.disk = directories ? new Disks(directories, { seams, onChange, fixOf: (topic) => this.#fixOf(topic) }) : null;
  }

  start(readersOf: ReadersOf, definitionsOf: DefinitionsOf = () => []): void {
    this.definitionsOf = definitionsOf;
    this.#unread = new UnreadInputs({ ...this.#options, definitionsOf, onChange: sendRules });
    this.#options.topics.forEach(sendRules);
    periodicChecks.add(TICK_MS, () => this.#tick(readersOf), this.#options.signal);
    this.disk?.look();
  }

  #tick(readersOf: ReadersOf): void {
    this.disk?.look();
    for (const topic of this.#options.topics.values()) {
      if (keepHandledMsOf(topic) !== null) void this.#removeIfDue(topic, readersOf);
      if (this.#purposes.get(topic) !== 'state') void this.#unread?.lookIfDue(topic);
    }
  }

  /** A pipeline has opened the topic. */
  onUse(topic: TopicLog, { purpose, isChangeLog }: Pick<TopicReading, 'purpose' | 'isChangeLog'>): void {
    this.#purposes.set(topic, purpose);
    if (isChangeLog === true) this.#changeLogs.add(topic);
    sendRules(topic);
  }

  rulesOf(name: string, partition: number): SpaceRules {
    const topic = this.#options.topics.get(name);
    const isState = topic !== undefined && this.#purposes.get(topic) === 'state';
    const keptFrom = topic === undefined || isState ? null : (this.#unread?.keptFrom(topic, partition) ?? null);
    const own = { isState, keepsTail: isState && this.#changeLogs.has(topic), ...(keptFrom !== null && { keptFrom }) };
    return { ...NO_SPACE_RULES, ...this.disk?.rules, ...own };
  }

  /** Why the topic takes no publish now. State, dead letters, replies and cancels finish work, so they may use the reserve. */
  refusalOf(topic: TopicLog, events: readonly CloudEvent[], comingBytes: number): string | null {
    if (events.every(isRunCancel) && this.disk?.fits(0, comingBytes)) return null;
    const isForNewEvents = (this.#purposes.get(topic) ?? 'events') === 'events';
    return isForNewEvents ? (this.disk?.problemAt('full', comingBytes) ?? null) : null;
  }

  async #removeIfDue(topic: TopicLog, readersOf: ReadersOf): Promise<void> {
    const { groupsOf, isMoving, znodes, seams, signal } = this.#options;
    const { name } = topic;
    const [keepMs, nowMs] = [keepHandledMsOf(topic) ?? Infinity, seams.clock.now()];
    const removals = this.#removals.getOrInsertComputed(topic, () => ({
      atMs: -Infinity,
      isRunning: false,
      hasFailed: false,
    }));
    const everyMs = isAtLeast(this.disk?.rules.level ?? 'ok', 'full') ? 0 : Math.min(REMOVE_EVERY_MS, keepMs / 8);
    // The clock may have been set back.
    if (removals.isRunning || Math.abs(nowMs - removals.atMs) < everyMs) return;
    if (isMoving(name) || readersOf(name) === null) return;
    removals.atMs = nowMs;
    removals.isRunning = true;
    try {
      const groups = async () => [...new Set([...(await groupsOf(name)), ...(readersOf(name)?.groups ?? [])])];
      const merges = readersOf(name)?.merges ?? [];
      removals.holder = await removeHandled(topic, { beforeMs: Math.floor(nowMs - keepMs), groups, merges, znodes });
      removals.hasFailed = false;
    } catch (error) {
      if (!removals.hasFailed && !signal.aborted)
        seams.log.warn(`topic ${name} cannot remove its handled events yet: ${messageOf(error)}`);
      removals.hasFailed = true;
    } finally {
      removals.isRunning = false;
    }
  }

  #fixOf(name: string): string {
    const topic = this.#options.topics.get(name);
    if (topic === undefined) return FIXES.unused;
    const purpose = this.#purposes.get(topic);
    if (purpose === undefined || purpose === 'events')
      return fixOfTopic(topic.settings, this.#removals.get(topic)?.holder);
    return FIXES[purpose];
  }
}

function sendRules({ partitions }: TopicLog): void {
  for (const partition of partitions) partition.sendSpaceRules();
}
