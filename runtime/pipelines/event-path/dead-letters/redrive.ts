/**
 * Redrives dead letters: selects them by a filter and sends their events again (`resend.ts`), or discards them.
 *
 * Letters come from the pipeline's dead letter topic, if its propagator can prepare transactions. The consumer group
 * `<pipeline>.redrive` reads those that it has not redriven yet. If the target can prepare too, one transaction
 * writes the events and settles their letters. Letters that do not match stay where they are. Without such a topic, letters
 * come from memory, and are removed once their events are sent.
 * Bounds: only the letters that existed at the beginning, so that one that fails again waits for the next redrive; `PULL_MAX`
 * letters at a time; an end when none arrives for `QUIET_MS`; `shownMax` letters in the report. The caller allows only one
 * redrive of a pipeline at a time.
 */

import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import { deadLetterIn } from '../../../../core/events/results/dead-letter.ts';
import { checkFilter, matches, type RedriveFilter } from '../../../../core/events/results/redrive.ts';
import { TokenBucket } from '../../../../core/events/scheduling/handling-limits.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { LATE, timerOf, within } from '../../../kit/race-abort.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { DeadLetters } from './dead-letters.ts';
import { letterIdOf } from './letter-id.ts';
import { Resender, type ResendParts } from './resend.ts';

const PULL_MAX = 100;
const LETTERS_SHOWN = 100;
export const LETTERS_SHOWN_MAX = 1000;
const QUIET_MS = 5000;
/** Kafka lets a new member wait until the session of one that has died is over. */
const JOIN_MS = 120_000;

/** Which dead letters to redrive, where to, and how fast. */
export interface RedriveOptions {
  readonly pipeline: string;
  /** Selects the dead letters. Default: all. */
  readonly filter?: RedriveFilter;
  /** Only count and report the matching dead letters. Default false. */
  readonly dryRun?: boolean;
  /** Remove the matching dead letters without resending their events. Default false. */
  readonly discards?: boolean;
  /** Events per second. Default: as fast as the topic accepts them. */
  readonly perSecond?: number;
  /** The maximum number of dead letters to match. Default: no limit. */
  readonly limit?: number;
  /** A topic to publish the events to, for all its readers. Default: only the pipeline where they failed gets them. */
  readonly to?: string;
  /** An event to send instead of the dead letter's own, such as a corrected copy. Select one dead letter with it. */
  readonly edited?: EventInit;
  /** The maximum number of dead letters in the report, up to `LETTERS_SHOWN_MAX`. Default 100. */
  readonly shownMax?: number;
  /** Abort it to stop early. Unsent dead letters stay where they are. */
  readonly signal?: AbortSignal;
}

/** What a redrive has found and sent. */
export interface RedriveReport {
  readonly from: 'topic' | 'memory';
  readonly examined: number;
  readonly matched: number;
  readonly redriven: number;
  /**
   * Matching dead letters that cannot be sent, because their event is invalid, no pipeline uses their topic any more, or they are
   * timers of a handler that no longer has state. A task's outcome cannot go to another topic.
   */
  readonly unfit: number;
  /** The first matching dead letters. */
  readonly letters: readonly DeadLetter[];
  /** Present if a window or a join may discard the events as late. */
  readonly warnings?: readonly string[];
  /** Why it could not read all dead letters. Absent if it could. */
  readonly incomplete?: string;
}

/** The letter that takes this one's place, or null to close it. */
export type RestOfLetter = (letter: DeadLetter) => DeadLetter | null;

/** Selections that only the runtime makes. */
export interface OwnSelection {
  /** For an erase: only the letters of these keys match, and they are settled without writing anything. */
  readonly erased?: KeyMatcher;
  /** Only the letters whose events have these ids match. */
  readonly ids?: ReadonlySet<unknown>;
  /** Only the letters with these names match: see letter-id.ts. */
  readonly letterIds?: ReadonlySet<string>;
  /** Only the letters that pass this test match. */
  readonly isWanted?: (letter: DeadLetter) => boolean;
  /** Gets each letter that matches. */
  readonly onMatch?: (letter: DeadLetter) => void;
  /** For a dry run: what the topic has open. It then joins no group, and so writes nothing. */
  readonly stored?: AsyncIterable<readonly Delivery[]>;
  /** Only the letters of these open requests match. */
  readonly replyIds?: ReadonlySet<unknown>;
  /** For a backfill or a reprocess. A letter matches unless this returns it unchanged, and is settled without sending its event. */
  readonly restOf?: RestOfLetter;
  /** The report takes no further letter once its letters have this much JSON. Default: no limit. */
  readonly shownCharsMax?: number;
}

interface RedriveParts extends ResendParts, OwnSelection {
  readonly formerNames: readonly string[];
  readonly letters: DeadLetters;
  /** Creates the writer for transactions that settle the subscription's deliveries. */
  readonly writer: (subscription: CompleteSubscription | null) => TransactionWriter;
}

/** A matching letter, and where it was found. */
interface MatchedLetter {
  readonly letter: DeadLetter;
  /** Null: it was found in memory. */
  readonly delivery: Delivery | null;
}

/** @throws RangeError for an unknown topic or an invalid time; Error if the topic cannot report how many letters it holds */
export async function redrive(options: RedriveOptions, parts: RedriveParts): Promise<RedriveReport> {
  checkFilter(options.filter ?? {});
  if (options.edited !== undefined && options.limit !== 1)
    throw new RangeError('edited replaces one event: set limit to 1');
  if (options.to !== undefined) parts.topics.named(options.to);
  const run = new Redrive(options, parts);
  if (options.dryRun === true && parts.stored !== undefined) return await run.fromStored(parts.stored);
  const topic = await parts.letters.find();
  return topic?.canPrepare === true ? await run.fromTopic(topic) : await run.fromMemory();
}

class Redrive {
  readonly #options: RedriveOptions;
  readonly #parts: RedriveParts;
  readonly #resender: Resender;
  readonly #bucket: TokenBucket | null;
  readonly #shown: DeadLetter[] = [];
  readonly #shownMax: number;
  #shownChars = 0;
  /** Set if it has not read all dead letters. */
  #incomplete: string | null = null;
  #recount: ReturnType<DeadLetters['recount']> | null = null;
  readonly #counts = { examined: 0, matched: 0, redriven: 0, unfit: 0 };

  constructor(options: RedriveOptions, parts: RedriveParts) {
    this.#options = options;
    this.#parts = parts;
    this.#resender = new Resender(options, parts);
    const { perSecond, shownMax = LETTERS_SHOWN } = options;
    this.#shownMax = Math.min(shownMax, LETTERS_SHOWN_MAX);
    // Bursts of a tenth of a second: few waits, and a steady rate.
    this.#bucket =
      perSecond === undefined
        ? null
        : new TokenBucket({ perSecond, burst: Math.max(1, Math.floor(perSecond / 10)) }, parts.seams.clock.elapsedMs());
  }

  async fromTopic(topic: Topic): Promise<RedriveReport> {
    const subscription = topic.propagator.subscribe(`${this.#parts.storedName}.redrive`, 'start');
    const writer = this.#parts.writer(subscription);
    try {
      if ((await this.#within(JOIN_MS, subscription.joined())) === null) {
        throw new Error(`could not join the group that reads topic ${topic.name} within ${JOIN_MS} ms: try again`);
      }
      this.#recount = this.#parts.letters.recount();
      const total = await subscription.lag();
      if (total === null) throw new Error(`topic ${topic.name} cannot report how many dead letters it holds`);
      while (this.#counts.examined < total && !this.#isFull && (await this.#hasMore(subscription))) {
        const deliveries = await this.#within(
          QUIET_MS,
          subscription.pull(Math.min(PULL_MAX, total - this.#counts.examined)),
        );
        if (deliveries === null) {
          this.#noteSilence(topic, subscription);
          break;
        }
        await this.#send(this.#choose(deliveries.map(foundIn)), { subscription, writer });
        // Those that stay would otherwise use up `unsettledBytesMax`, and hide all later ones.
        subscription.letGo(deliveries);
      }
      const { examined, redriven: removed } = this.#counts;
      this.#recount.end({ removed, unreadMax: Math.max(0, ((await subscription.lag()) ?? 0) - (examined - removed)) });
      return this.#report('topic');
    } finally {
      this.#recount?.end(null);
      writer.close();
      await subscription.close();
    }
  }

  /** Without a cause, what was missing were only the ends of transactions. */
  #noteSilence({ name }: Topic, subscription: CompleteSubscription): void {
    const cause = subscription.isFull() ? 'the memory budget is used up' : subscription.problem();
    if (cause === null) return;
    this.#incomplete = `only the first ${this.#counts.examined} dead letters of topic ${name} were read, because ${cause}: try again`;
    this.#parts.seams.log.warn(this.#incomplete);
  }

  /** The lag counts ends of transactions as well, until they are passed: without this check, the last pull would wait for letters. */
  async #hasMore(subscription: CompleteSubscription): Promise<boolean> {
    const unsettled = this.#counts.examined - this.#counts.redriven;
    return ((await subscription.lag()) ?? 0) > unsettled;
  }

  /** Null if nothing arrives in time. What is still awaited then ends with the subscription. */
  async #within<Result>(ms: number, awaited: Promise<Result>): Promise<Result | null> {
    const { seams, signal } = this.#parts;
    const outcome = await within(ms, awaited, timerOf(seams.clock), signal).catch((error: unknown) => {
      if (error !== signal.reason) throw error;
      return null;
    });
    return outcome === LATE ? null : outcome;
  }

  async fromStored(stored: AsyncIterable<readonly Delivery[]>): Promise<RedriveReport> {
    for await (const deliveries of stored) {
      this.#parts.signal.throwIfAborted();
      this.#choose(deliveries.map(foundIn));
      if (this.#isFull) break;
    }
    return this.#report('topic');
  }

  async fromMemory(): Promise<RedriveReport> {
    const found = this.#parts.letters.list().map((letter) => ({ letter, delivery: null }));
    const writer = this.#parts.writer(null);
    await this.#send(this.#choose(found), { subscription: null, writer }).finally(() => writer.close());
    return this.#report('memory');
  }

  get #isFull(): boolean {
    return this.#counts.matched >= (this.#options.limit ?? Infinity);
  }

  #choose(found: readonly (MatchedLetter | null)[]): readonly MatchedLetter[] {
    const { pipeline, filter = {} } = this.#options;
    const names = [pipeline, ...this.#parts.formerNames];
    const chosen: MatchedLetter[] = [];
    for (const one of found) {
      if (this.#isFull) break;
      this.#counts.examined += 1;
      if (one === null || !names.includes(one.letter.pipeline)) continue;
      this.#recount?.see(one.letter);
      if (!matches(filter, one.letter) || this.#parts.isWanted?.(one.letter) === false) continue;
      if (this.#parts.erased?.has(one.delivery?.key ?? null) === false) continue;
      if (this.#parts.ids?.has(propertiesOf(one.letter.event).id) === false) continue;
      if (this.#parts.replyIds?.has(one.letter.replyId) === false) continue;
      if (this.#parts.restOf?.(one.letter) === one.letter) continue;
      if (this.#parts.letterIds?.has(letterIdOf(one.letter)) === false) continue;
      this.#counts.matched += 1;
      this.#parts.onMatch?.(one.letter);
      this.#show(one.letter);
      const isFit = this.#resender.canSend(one.letter);
      if (!isFit) this.#counts.unfit += 1;
      if (isFit || this.#options.discards === true) chosen.push(one);
    }
    return this.#options.dryRun === true ? [] : chosen;
  }

  #show(letter: DeadLetter): void {
    const { shownCharsMax } = this.#parts;
    if (this.#shown.length >= this.#shownMax || this.#shownChars >= (shownCharsMax ?? Infinity)) return;
    this.#shown.push(letter);
    if (shownCharsMax !== undefined) this.#shownChars += JSON.stringify(letter).length;
  }

  async #send(
    found: readonly MatchedLetter[],
    group: { readonly subscription: CompleteSubscription | null; readonly writer: TransactionWriter },
  ): Promise<void> {
    for (let at = 0; at < found.length;) {
      const slice = found.slice(at, at + (await this.#allowed(Math.min(this.#resender.batchMax, found.length - at))));
      const letters = slice.map(({ letter }) => letter);
      const { erased, restOf, signal } = this.#parts;
      const sent = erased === undefined && restOf === undefined ? letters : [];
      const rests = letters.flatMap((letter) => restOf?.(letter) ?? []);
      const replacements = rests.length === 0 ? [] : await this.#parts.letters.forTransaction(rests, signal);
      const settles = slice.flatMap(({ delivery }) => delivery ?? []);
      await this.#resender.send(sent, { ...group, settles, replacements });
      this.#parts.letters.remove(new Set(letters));
      for (const rest of rests) this.#parts.letters.keep(rest);
      this.#counts.redriven += slice.length;
      at += slice.length;
    }
  }

  /** Waits until the rate allows at least one. @returns how many it allows */
  async #allowed(wanted: number): Promise<number> {
    if (this.#bucket === null) return wanted;
    const { seams, signal } = this.#parts;
    const { clock } = seams;
    for (;;) {
      const elapsedMs = clock.elapsedMs();
      const taken = this.#bucket.take(wanted, elapsedMs);
      if (taken > 0) return taken;
      await clock.wait(this.#bucket.nextMs(elapsedMs) - elapsedMs, signal);
    }
  }

  #report(from: 'topic' | 'memory'): RedriveReport {
    return {
      from,
      ...this.#counts,
      letters: this.#shown,
      ...(this.#incomplete !== null && { incomplete: this.#incomplete }),
    };
  }
}

function foundIn(delivery: Delivery): MatchedLetter | null {
  const letter = deadLetterIn(delivery.event);
  return letter === null ? null : { letter, delivery };
}
