/**
 * The outside producer of all sources. It makes one publish at a time, each with later times than the last, so it makes no event late
 * itself. Its times also run ahead of the world's clock, so that `idleMs` closes no window that a later event belongs to.
 */

import { Prng } from '../../simulation/prng.ts';
import { ERASED, type Graph, idleTimesOf, type Reading, type Source } from '../auditor/graph.ts';
import type { Recorder } from '../work/recorder.ts';
import { N_MAX } from './pick-graph.ts';

export const KEY_COUNT = 8;
/** Shortly before a day of 23 hours begins in Berlin. */
const FIRST_MS = Date.UTC(2020, 2, 28, 22, 59, 30);
/** A publish that meets no outage is stored within this time. */
const PUBLISH_MS = 1000;
/** Closing events are so far apart that no two windows in a row bridge the gap. */
const CLOSING_MS = 8 * 86_400_000;
const LOOK_MS = 500;

/** A row of publishes. */
export type Feed = {
  readonly seed: number;
  readonly publishes: number;
  readonly eventsMax: number;
  /** How long it sleeps after each. */
  readonly everyMs: number;
  /** How far event time jumps before the first. */
  readonly skipMs: number;
  /** Only these keys get events, so the partitions of the others are quiet. */
  readonly keys: readonly number[];
};

type Draft = Omit<Reading, 'seq' | 'at'> & { readonly type: string; readonly key: string; readonly afterMs: number };

export class Sender {
  readonly #recorder: Recorder;
  readonly #graph: Graph;
  #seq = 0;
  /** No event has a later time than this, plus the time that the world's clock shows. */
  #aheadMs = FIRST_MS;
  #last: Promise<unknown> = Promise.resolve();

  constructor(recorder: Recorder, graph: Graph) {
    this.#recorder = recorder;
    this.#graph = graph;
  }

  inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done;
    return done;
  }

  /** @param onlyKey  is the key and the user of every event */
  async feed(
    { seed, publishes, eventsMax, everyMs, skipMs, keys }: Feed,
    via: number,
    onlyKey?: string,
  ): Promise<void> {
    const chance = new Prng(seed);
    this.#aheadMs += skipMs;
    for (let count = 0; count < publishes; count += 1) {
      const source = chance.pick(this.#graph.sources);
      const behindMs = () => (source.hasStragglers && chance.chance(0.25) ? 500 * chance.below(30) : 0);
      const drafts = Array.from({ length: chance.between(1, eventsMax) }, () => ({
        type: chance.pick(['order', 'payment']),
        key: onlyKey ?? `key-${chance.pick(keys)}`,
        user: onlyKey ?? `user-${chance.pick(keys)}`,
        n: chance.between(1, N_MAX - 1),
        tag: chance.below(4),
        // Round times meet the edges of windows.
        afterMs: 500 * chance.between(0, this.#graph.disorderMs / 500) - behindMs(),
      }));
      const isOrdered = source.hasOrderedUsers && onlyKey === undefined;
      await this.#publish(via, source, isOrdered ? withOrderedUsers(drafts, chance.below(KEY_COUNT)) : drafts);
      await this.#recorder.world.clock.sleep(everyMs);
    }
  }

  /**
   * Moves event time on in every partition, once for each window in a row.
   * @returns the time before which all results are due
   */
  async closeWindows(): Promise<number> {
    const [idleTimes, dueBeforeMs] = [idleTimesOf(this.#graph), this.endMs];
    for (let round = 0; round < Math.min(idleTimes.length, 4); round += 1) {
      this.#aheadMs += CLOSING_MS;
      const drafts = Array.from({ length: 2 * KEY_COUNT }, (_, at) => {
        const [key, type] = [at >> 1, at % 2 === 0 ? 'order' : 'payment'];
        return {
          type,
          key: `key-${key}`,
          user: `user-${key}`,
          n: N_MAX,
          tag: N_MAX + 2 * round + (at % 2),
          afterMs: 0,
        };
      });
      // With one time for all sources, a join finds pairs however its sides are spread.
      const timeMs = this.#nextTime();
      for (const source of this.#graph.sources) await this.#send(0, source, drafts, timeMs);
    }
    return dueBeforeMs;
  }

  /** Every window of the events so far ends before this. */
  get endMs(): number {
    return Math.ceil(this.#nowMs) + CLOSING_MS / 2;
  }

  get #nowMs(): number {
    return this.#aheadMs + this.#recorder.world.clock.nowMs;
  }

  #nextTime(): number {
    const timeMs = Math.ceil((this.#nowMs + PUBLISH_MS) / 500) * 500;
    this.#aheadMs += timeMs + this.#graph.disorderMs - this.#nowMs;
    return timeMs;
  }

  async #publish(via: number, source: Source, drafts: readonly Draft[]): Promise<void> {
    await this.#recorder.untilReady(via);
    if ((await this.#send(via, source, drafts, this.#nextTime())) === 'unknown') await this.#outlastOutages();
  }

  async #send(via: number, { topic, hasTime, type: onlyType }: Source, drafts: readonly Draft[], timeMs: number) {
    const [first, isErased] = [this.#seq + 1, drafts[0]?.key.startsWith(ERASED)];
    const events = drafts.map(({ type, key, afterMs, ...rest }) => {
      const data: Reading = { ...rest, seq: ++this.#seq, at: new Date(timeMs + afterMs).toISOString() };
      return { type: onlyType ?? type, partitionkey: key, data, ...(hasTime && { time: data.at }) };
    });
    const request = {
      name: 'feed',
      pipeline: topic,
      key: isErased ? '' : topic,
      given: { first, last: this.#seq },
    } as const;
    return (await this.#recorder.call(via, request, ({ app }) => app.publish(topic, events))).outcome;
  }

  /** A publish without a response may still be on its way, and the next one must not overtake it. */
  async #outlastOutages(): Promise<void> {
    const { clock } = this.#recorder.world;
    const isOn = ({ ended }: { readonly ended: number }): boolean => ended + 2 * PUBLISH_MS > clock.nowMs;
    do await clock.sleep(LOOK_MS);
    while (this.#recorder.history.troubles.some(isOn));
  }
}

/** Gives each key one user. With another `shift`, that user's next events come from another partition. */
function withOrderedUsers(drafts: readonly Draft[], shift: number): Draft[] {
  return drafts.map((one) => ({ ...one, user: `user-${(Number(one.key.split('-')[1]) + shift) % KEY_COUNT}` }));
}

const senders = new WeakMap<Recorder, Sender>();

export function senderOf(recorder: Recorder): Sender {
  const sender = senders.get(recorder) ?? new Sender(recorder, graphOf(recorder));
  senders.set(recorder, sender);
  return sender;
}

export function graphOf({ world: { mix } }: Recorder): Graph {
  if (mix.streams === undefined) throw new TypeError('this step needs a mix with streams');
  return mix.streams.graph;
}
