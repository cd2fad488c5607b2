/**
 * Places partitions on replicas: keeps the links to the owners, and moves partitions when replicas come and go.
 *
 *     a link goes down, a replica comes back, a topic is opened
 *       ─▶ plan (core/kit/placement/partition-owners.ts)
 *       ─▶ one transaction: the next epoch and the new owner of each partition that moves, at the known versions
 *       ─▶ old owners answer the batches that they have, and close their files
 *       ─▶ the journals of owners that have ended are replayed
 *       ─▶ new owners open the logs, and get unanswered batches again
 *
 * One round at a time; changes meanwhile cause another. An owner that is lost, or hangs and was given up, may still write: but
 * after the end of its segment, which is never read, and its answers are ignored. A log that cannot be opened stops only its partition.
 * It is tried again with growing delays, and waiting producers get the error each time.
 */

import { encodeOwner, type PartitionOwner, parseOwner } from '../../../../core/events/topics/partition-owner.ts';
import { asError } from '../../../../core/kit/errors.ts';
import { planOwners } from '../../../../core/kit/placement/partition-owners.ts';
import { throttled } from '../../../kit/log-throttle.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import { OwnerGoneError } from '../../shared/owner-errors.ts';
import type { Seams } from '../../shared/seams.ts';
import { throttling } from '../../shared/seams.ts';
import { removeTopicFiles } from '../admin/topic-files.ts';
import type { Partition } from '../partition.ts';
import type { TopicLog } from '../topic-log.ts';
import type { OwnerHosts } from './owner-hosts.ts';
import { OwnerLink } from './owner-link.ts';

/** In one transaction on the tree. */
export const PARTITIONS_MAX = 500;
/** Reports kept, the newest. */
const REPORTS_MAX = 100;

/** One round of moves. */
export interface MoveReport {
  /** Partition counts by previous owner (0 for none) and new owner. */
  readonly moved: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly from: number;
    readonly to: number;
  }[];
  /** Milliseconds from the change until the last of them was served again. */
  readonly pauseMs: number;
}

interface Move {
  readonly partition: Partition;
  readonly from: number;
  readonly to: OwnerLink;
}

export interface OwnerPlacementOptions {
  readonly hosts: OwnerHosts;
  readonly znodes: EventZnodes;
  readonly seams: Seams;
  readonly signal: AbortSignal;
  /** The open topics, by name. */
  readonly topics: ReadonlyMap<string, TopicLog>;
}

export class OwnerPlacement {
  readonly #options: OwnerPlacementOptions;
  readonly #warn: (text: string) => void;
  readonly #links = new Map<number, OwnerLink>();
  /** Replicas that get no partitions for now. */
  readonly #evacuated = new Set<number>();
  readonly #returning = new Set<string>();
  /** Names of topics to plan in the next round. Planning all of them for each opening would cost the square of their number. */
  readonly #unplaced = new Set<string>();
  /** Replicas whose last owner may have left a journal; null: all of an earlier process. */
  readonly #unreplayed = new Set<number | null>([null]);
  /** By topic with stopped partitions: how often it was tried again, and whether the next attempt is scheduled. */
  readonly #retries = new WeakMap<TopicLog, { count: number; isScheduled: boolean }>();
  readonly #reports: MoveReport[] = [];
  #totals = { moveRounds: 0, movedPartitions: 0, movePauseMs: 0 };
  readonly #stopWatching: () => void;
  #rounds: Promise<void> | null = null;
  #isStale = false;
  #failures = 0;
  #newsMs: number | null = null;

  constructor(options: OwnerPlacementOptions) {
    this.#options = options;
    this.#warn = throttled((text) => options.seams.log.warn(text), throttling(options.seams, options.signal));
    this.#stopWatching = options.hosts.onChange(() => this.#connect());
    this.#connect();
  }

  /** The last rounds, oldest first. */
  get reports(): readonly MoveReport[] {
    return this.#reports;
  }

  /** The totals of all rounds since the start. */
  get totals(): { readonly moveRounds: number; readonly movedPartitions: number; readonly movePauseMs: number } {
    return this.#totals;
  }

  /** Plans these topics again. Resolves once each partition has its owner, or could not get one this time. */
  place(topics: Iterable<string> = this.#options.topics.keys()): Promise<void> {
    for (const topic of topics) this.#unplaced.add(topic);
    this.#isStale = true;
    this.#newsMs ??= this.#options.seams.clock.elapsedMs();
    this.#rounds ??= this.#placeUntilFresh().finally(() => {
      this.#rounds = null;
    });
    return this.#rounds;
  }

  /** Takes all partitions from a replica at once, without asking it: it may hang. It gets none until `readmit`. */
  async evacuate(replica: number): Promise<void> {
    this.#evacuated.add(replica);
    for (const partition of this.#partitions()) if (partition.servedBy === replica) partition.lose();
    await this.place();
  }

  async readmit(replica: number): Promise<void> {
    if (this.#evacuated.delete(replica)) this.#returning.add(String(replica));
    await this.place();
  }

  /** The owner can no longer be trusted with this partition. Begins the next epoch, on the same replica or another. */
  replace(partition: Partition, why: string): void {
    this.#warn(`${partition.topic}/${partition.index}: ${why}; opening its log again`);
    partition.suspend();
    void this.place([partition.topic]);
  }

  /** Removes the files of a topic whose partitions are closed, as `removeTopicFiles`. */
  async removeFiles(topic: string): Promise<void> {
    const { seams, signal } = this.#options;
    await removeTopicFiles(topic, { links: () => [...this.#links.values()], seams, signal });
  }

  /** Ends the links, upon which the owners close their files. */
  async close(): Promise<void> {
    this.#stopWatching();
    await this.#rounds;
    for (const link of this.#links.values()) link.close();
  }

  /** Opens a topic's partitions again, with its present settings. Resolves as `place`. */
  async reopen({ name, partitions }: TopicLog): Promise<void> {
    for (const partition of partitions) partition.suspend();
    await this.place([name]);
  }

  #connect(): void {
    const { hosts, signal } = this.#options;
    if (signal.aborted) return;
    for (const replica of hosts.live()) {
      if (this.#links.has(replica)) continue;
      const carrier = hosts.connect(replica);
      if (carrier === null) continue;
      const link = new OwnerLink(replica, carrier);
      this.#links.set(replica, link);
      this.#returning.add(String(replica));
      link.onGone(() => this.#onGone(link));
      void this.place();
    }
  }

  #onGone(link: OwnerLink): void {
    if (this.#links.get(link.replica) === link) this.#links.delete(link.replica);
    this.#returning.delete(String(link.replica));
    this.#unreplayed.add(link.replica);
    for (const partition of this.#partitions()) if (partition.servedBy === link.replica) partition.lose();
    if (!this.#options.signal.aborted) void this.place();
    this.#connect();
  }

  async #placeUntilFresh(): Promise<void> {
    const { seams, signal } = this.#options;
    while (this.#isStale && !signal.aborted) {
      this.#isStale = false;
      const newsMs = this.#newsMs ?? seams.clock.elapsedMs();
      this.#newsMs = null;
      try {
        if (await this.#round(newsMs)) this.#failures = 0;
        else {
          // Partitions that were not moved have been waiting since then.
          this.#newsMs = newsMs;
          await this.#pause();
        }
      } catch (error) {
        if (signal.aborted) return;
        this.#newsMs = newsMs;
        seams.log.warn(`partitions could not be given to their owners: ${String(error)}`);
        await this.#pause();
      }
    }
  }

  async #pause(): Promise<void> {
    this.#isStale = true;
    this.#failures += 1;
    const { seams, signal } = this.#options;
    await pauseAfter(this.#failures, seams, signal).catch(() => undefined);
  }

  /** @returns false if something has to be tried once more */
  async #round(newsMs: number): Promise<boolean> {
    const returning = new Set(this.#returning);
    const topics = this.#takeUnplaced();
    let isDone = false;
    try {
      isDone = await this.#carryOut(this.#plan(topics, returning), newsMs);
    } finally {
      // Replicas that came meanwhile are handled in the next round, and so are these if this one failed.
      if (isDone) for (const replica of returning) this.#returning.delete(replica);
      else for (const topic of topics) this.#unplaced.add(topic);
    }
    return isDone;
  }

  #takeUnplaced(): readonly string[] {
    const topics = [...this.#unplaced];
    this.#unplaced.clear();
    return topics;
  }

  async #carryOut(moves: readonly Move[], newsMs: number): Promise<boolean> {
    const moved: Move[] = [];
    try {
      for (let at = 0; at < moves.length; at += PARTITIONS_MAX) {
        const some = moves.slice(at, at + PARTITIONS_MAX);
        if (!(await this.#move(some))) return false;
        moved.push(...some);
      }
      return true;
    } finally {
      this.#report(
        moved.filter(({ partition }) => partition.stoppedFor === null),
        newsMs,
      );
    }
  }

  #plan(names: readonly string[], comeBack: ReadonlySet<string>): readonly Move[] {
    const live = [...this.#links.keys()].filter((replica) => !this.#evacuated.has(replica));
    const moves: Move[] = [];
    // A topic that was deleted meanwhile is no longer open.
    for (const { name, settings, partitions } of names.flatMap((one) => this.#options.topics.get(one) ?? [])) {
      const owners = partitions.map(({ owned }) => (owned.owner === 0 ? null : String(owned.owner)));
      const isNew = owners.every((owner) => owner === null);
      const returning = isNew ? new Set(live.map(String)) : comeBack;
      const planned = planOwners({
        placement: settings.placement,
        topic: name,
        owners,
        live: live.map(String),
        returning,
      });
      for (const [index, partition] of partitions.entries()) {
        const to = this.#links.get(Number(planned[index]));
        if (to === undefined || partition.servedBy === to.replica) continue;
        moves.push({ partition, from: partition.owned.owner, to });
      }
    }
    return moves;
  }

  async #move(moves: readonly Move[]): Promise<boolean> {
    const ops = moves.map((move) => {
      const { path, version } = move.partition;
      return { type: 'set', path, data: encodeOwner(nextOwnerOf(move)), version } as const;
    });
    if ((await this.#options.znodes.commit(ops)) === 'conflict') {
      await this.#readAgain(moves);
      return false;
    }
    await Promise.all(moves.map(({ partition }) => partition.release()));
    for (const move of moves) move.partition.ownedBy(nextOwnerOf(move), move.partition.version + 1);
    const replayed = this.#replayJournals(moves);
    await Promise.all(moves.map((move) => this.#open(move, replayed)));
    for (const topic of new Set(moves.map(({ partition }) => partition.topic))) this.#retryStopped(topic);
    return true;
  }

  /** A replica's next owner has no partition before this has succeeded, so no journal that is in use is removed. */
  async #replayJournals([move]: readonly Move[]): Promise<void> {
    for (const replica of this.#unreplayed) {
      this.#unreplayed.delete(replica);
      try {
        await move?.to.replayJournals(replica);
      } catch (error) {
        this.#unreplayed.add(replica);
        throw error;
      }
    }
  }

  async #open({ partition, to }: Move, replayed: Promise<void>): Promise<void> {
    const { log } = this.#options.seams;
    const { topic, index, stoppedFor } = partition;
    try {
      await replayed;
      await partition.openAt(to);
      if (stoppedFor !== null) log.info(`${topic}/${index} is open again`);
    } catch (error) {
      const failure = asError(error);
      // The link's end brings the next round by itself.
      if (failure instanceof OwnerGoneError) return;
      const what = `${topic}/${index} cannot be opened: ${failure.message}`;
      if (failure.message !== stoppedFor) log.warn(`${what}; this partition is stopped, and is tried again`);
      partition.stop(failure);
    }
  }

  /** Waits outside of the rounds, so that no other partition waits too. */
  #retryStopped(name: string): void {
    const { seams, signal, topics } = this.#options;
    const topic = topics.get(name);
    if (topic === undefined) return;
    if (topic.partitions.every(({ stoppedFor }) => stoppedFor === null)) return void this.#retries.delete(topic);
    const retry = this.#retries.get(topic) ?? { count: 0, isScheduled: false };
    if (retry.isScheduled) return;
    this.#retries.set(topic, retry);
    retry.count += 1;
    retry.isScheduled = true;
    pauseAfter(retry.count, seams, signal).then(
      () => {
        retry.isScheduled = false;
        return this.place([name]);
      },
      () => undefined, // the event log closes
    );
  }

  async #readAgain(moves: readonly Move[]): Promise<void> {
    for (const { partition } of moves) {
      const { path } = partition;
      const found = await this.#options.znodes.read(path);
      if (found === null) throw new Error(`the znode ${path} is gone: its topic was deleted while it was used`);
      partition.ownedBy(parseOwner(path, found.data), found.version);
    }
  }

  #report(moves: readonly Move[], newsMs: number): void {
    if (moves.length === 0) return;
    const moved = moves.map(({ partition, from, to }) => {
      return { topic: partition.topic, partition: partition.index, from, to: to.replica };
    });
    const pauseMs = this.#options.seams.clock.elapsedMs() - newsMs;
    this.#reports.push({ moved, pauseMs });
    this.#totals = {
      moveRounds: this.#totals.moveRounds + 1,
      movedPartitions: this.#totals.movedPartitions + moved.length,
      movePauseMs: this.#totals.movePauseMs + pauseMs,
    };
    if (this.#reports.length > REPORTS_MAX) this.#reports.shift();
  }

  *#partitions(): Iterable<Partition> {
    for (const { partitions } of this.#options.topics.values()) yield* partitions;
  }
}

/** After a restart of the process, an owner keeps its epoch and its files: the earlier process is gone, and cannot write. */
function nextOwnerOf({ partition: { owned, wasAsked }, to }: Move): PartitionOwner {
  const isSame = owned.owner === to.replica && !wasAsked;
  return { ...owned, epoch: owned.epoch + (isSame ? 0 : 1), owner: to.replica };
}
