/**
 * Publishes what results emit to `at-least-once` topics that cannot join their transaction. That has to come before their commit (E20).
 *
 * A group's events go together. After an error they go one at a time, because one event may be at fault. If one fails again, its
 * result leaves the group, and its `publish` is repeated beside the other keys' commits. The outbox remembers what is left of each
 * result, so a result that comes back publishes nothing twice.
 */

import type { SinkContext } from '../../base/handler/sink-context.ts';
import {
  isWorthRepeating,
  type LostEvent,
  logRepeat,
  lostBy,
  PublishRepeats,
  type TopicEvent,
} from '../../base/topics/emitted-publish.ts';
import type { ResultPatience } from '../../base/topics/patience.ts';
import { publishWithRetries, refusedIn, type Topic } from '../../base/topics/topic.ts';
import type { DurableEvents, Topics } from '../../base/topics/topics.ts';
import { type Commit, isDiscarded } from './commit.ts';
import type { CommitQueue } from './commit-queue.ts';

interface OutboxOptions extends SinkContext {
  readonly topics: Topics;
  readonly queue: CommitQueue;
  readonly patienceWith: (commit: Commit) => ResultPatience;
  /** Keeps the commit's keys from starting more events, until you call the returned function. */
  readonly holdKeys: (commit: Commit) => () => void;
}

interface Outgoing extends TopicEvent {
  readonly result: OutgoingResult;
}

interface OutgoingResult {
  readonly commit: Commit;
  /** In their order. */
  readonly left: Set<Outgoing>;
  /** The events that were given up, and have no dead letter yet. */
  readonly lost: LostEvent[];
  isLeft?: true;
}

interface Repeat {
  /** Elapsed time. */
  readonly sinceMs: number;
  problem: string;
}

/** Refuses a result whose event a stop leaves for the next start. */
export class LeftError extends Error {}

export class Outbox {
  /** The topic that the current group waits for. */
  awaited: Topic | null = null;
  readonly #options: OutboxOptions;
  readonly #results = new WeakMap<Commit, OutgoingResult>();
  readonly #repeats = new Set<Repeat>();

  constructor(options: OutboxOptions) {
    this.#options = options;
  }

  /** The result that has been set aside for longest, if there is one. */
  get oldestRepeat(): Readonly<Repeat> | undefined {
    return this.#repeats.values().next().value;
  }

  /**
   * @param emitted  the group's events for such topics
   * @returns the commits that can go on. The queue has the others. Rejects only with the signal's reason, or a `LeftError`
   */
  async publish(group: readonly Commit[], emitted: readonly DurableEvents[]): Promise<readonly Commit[]> {
    this.#addResults(group, emitted);
    if (group.some((commit) => this.#results.get(commit)?.isLeft)) throw new LeftError('the pipeline is stopping');
    const going = { all: group, commits: new Set(group) };
    try {
      for (const { topic } of emitted) {
        this.awaited = topic;
        const left = group.flatMap((commit) => [...(this.#results.get(commit)?.left ?? [])]);
        const events = left.filter((one) => one.topic === topic);
        for (let at = 0; at < events.length; at += topic.batchMax)
          await this.#publishSlice(events.slice(at, at + topic.batchMax), topic, going);
      }
    } finally {
      this.awaited = null;
    }
    return [...going.commits];
  }

  /** Returns each event that these commits have given up, once. */
  takeLost(group: readonly Commit[]): readonly LostEvent[] {
    return group.flatMap((commit) => this.#results.get(commit)?.lost.splice(0) ?? []);
  }

  /** Gives each new commit its share of the events. A known one keeps those that it has, with their ids. */
  #addResults(group: readonly Commit[], emitted: readonly DurableEvents[]): void {
    const { topics } = this.#options;
    const byName = new Map(emitted.map(({ topic, events }) => [topic.name, { topic, events: events.values() }]));
    for (const commit of group) {
      const result: OutgoingResult = { commit, left: new Set(), lost: [] };
      for (const { topic: name } of commit.result.events ?? []) {
        const to = byName.get(topics.currentName(name));
        const event = to?.events.next().value;
        if (to !== undefined && event !== undefined) result.left.add({ topic: to.topic, event, result });
      }
      if (!this.#results.has(commit)) this.#results.set(commit, result);
    }
  }

  async #publishSlice(
    slice: readonly Outgoing[],
    topic: Topic,
    going: { readonly all: readonly Commit[]; commits: Set<Commit> },
  ): Promise<void> {
    const { queue, signal } = this.#options;
    const isDue = (one: Outgoing): boolean => going.commits.has(one.result.commit) && one.result.left.has(one);
    const together = slice.filter(isDue);
    if (together.length > 1) await this.#tryTogether(together, topic);
    for (const one of together) {
      if (!isDue(one)) continue;
      try {
        await this.#publishAlone(one);
      } catch (error) {
        signal.throwIfAborted();
        if (isWorthRepeating(error)) {
          this.#setAside(one, error, going.all);
          going.commits = new Set(queue.withoutWaiting([...going.commits]));
        } else giveUp(one, error);
      }
    }
  }

  async #tryTogether(slice: readonly Outgoing[], topic: Topic): Promise<void> {
    const { seams, signal } = this.#options;
    const events = slice.map(({ event }) => event);
    let refused = new Set<unknown>();
    try {
      await publishWithRetries(events, { topic, seams }, signal);
    } catch (error) {
      signal.throwIfAborted();
      logRepeat(seams.log, topic, error);
      refused = new Set(refusedIn(error) ?? events);
    }
    for (const one of slice) if (!refused.has(one.event)) one.result.left.delete(one);
  }

  async #publishAlone(one: Outgoing): Promise<void> {
    const { seams, signal } = this.#options;
    // A discarded result's event runs again, and emits anew.
    if (!isDiscarded(one.result.commit)) await publishWithRetries([one.event], { topic: one.topic, seams }, signal);
    one.result.left.delete(one);
  }

  #setAside(failed: Outgoing, error: unknown, group: readonly Commit[]): void {
    const { queue, seams, signal, holdKeys, onChange } = this.#options;
    const { commit } = failed.result;
    const repeat = { sinceMs: seams.clock.elapsedMs(), problem: problemOf(failed, error) };
    const release = holdKeys(commit);
    this.#repeats.add(repeat);
    void queue.setAside(commit, group, this.#repeat(failed, error, repeat)).then(() => {
      this.#repeats.delete(repeat);
      // The scheduler may have gone to another sink.
      if (signal.aborted) return;
      release();
      onChange();
    });
  }

  /** Publishes or gives up all that is left of a result. Never rejects. */
  async #repeat(failed: Outgoing, first: unknown, repeat: Repeat): Promise<void> {
    const { seams, signal, patienceWith } = this.#options;
    const { result } = failed;
    const patience = patienceWith(result.commit);
    const repeats = new PublishRepeats(seams.clock, seams.log, patience);
    for (const one of new Set([failed, ...result.left])) {
      const publish = (): Promise<void> =>
        this.#publishAlone(one).catch((error: unknown) => {
          repeat.problem = problemOf(one, error);
          throw error;
        });
      const publishing =
        one === failed
          ? repeats.repeatAfter(first, one.topic, publish, signal)
          : repeats.run(one.topic, publish, signal);
      await publishing.catch((error: unknown) => {
        if (patience.mayLeave() && isWorthRepeating(error) && result.commit.type !== 'records') result.isLeft = true;
        else giveUp(one, error);
      });
      if (signal.aborted || result.isLeft) return;
    }
  }
}

function giveUp(one: Outgoing, error: unknown): void {
  one.result.left.delete(one);
  one.result.lost.push(lostBy(error, one));
}

function problemOf({ topic }: TopicEvent, error: unknown): string {
  return `topic ${topic.name} cannot be written: ${String(error)}`;
}
