/**
 * The dead letters of one pipeline. The last `DEAD_LETTERS_MAX` are kept in memory. All of them go to the pipeline's topic for
 * dead letters: the configured one, or on a durable topic `<pipeline>.dead-letters`, which the first dead letter creates.
 *
 * If that topic is durable, the committer stores a handler's dead letters with their offsets, or before them (`forTransaction`).
 * If it cannot be created or written, their events wait (waiting-letters.ts). `write` is for all others.
 */

import type { DeadLetter, Delivery, FailureCause } from '../../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { isAsItCame } from '../../../../core/events/envelope/passed-record.ts';
import { type RecordJson, recordJsonOf } from '../../../../core/events/envelope/record-json.ts';
import { deadLetterEvent } from '../../../../core/events/results/dead-letter.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import { staysOpen } from '../../../../core/events/results/reply.ts';
import { noticeLine } from '../../../../core/hooks/context-log.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import { messageOf, PluginError } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { logFailure, writerOf } from '../../../events/shared/pipeline-log.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { StepName } from '../../base/handler/outcome.ts';
import type { OwnTopic } from '../../base/topics/own-topic.ts';
import { publishWithRetries, type Topic } from '../../base/topics/topic.ts';
import type { DurableEvents, Topics } from '../../base/topics/topics.ts';

export const DEAD_LETTERS_MAX = 1000;
/** The pause between two tries to create the topic. */
export const CREATE_AGAIN_MS = 5000;
const IN_MEMORY = { kind: 'letters in memory', text: 'dead letters are kept in memory only' };

/** A commit has a dead letter, and the topic for it cannot be created or written. */
export class NoLettersTopicError extends Error {}

interface DeadLettersOptions {
  readonly pipeline: string;
  readonly hooks: HookTable;
  readonly topics: Topics;
  /** Its log names the pipeline. */
  readonly seams: Seams;
  /** If null, dead letters are kept in memory only. */
  readonly topic: LettersTopic;
}

export type LettersTopic = Topic | OwnTopic | null;

export type LetterCounts = Pick<DeadLetters, 'open' | 'setAside'>;

export class DeadLetters {
  /** How many are neither redriven nor discarded, also beyond those in memory. */
  open = 0;
  /** How many of those are values that a step has set aside. */
  setAside = 0;
  /** During a `recount`: how many such values it has found, plus the new ones, less the removed ones. */
  #recountedAside = 0;
  /** During a `recount`: the identities of the new ones. */
  #added: Set<string> | null = null;
  #place: LettersTopic;
  /** Why the pipeline's own topic could not be created, and the elapsed time of that try. */
  #refusal: { readonly text: string; readonly atMs: number } | null = null;
  #writeFault: string | null = null;
  readonly #options: DeadLettersOptions;
  #letters: DeadLetter[] = [];
  #count = 0;

  constructor(options: DeadLettersOptions) {
    this.#options = options;
    this.#place = options.topic;
  }

  get place(): LettersTopic {
    return this.#place;
  }

  /** Null if there is no topic, or it is not open yet. */
  get topic(): Topic | null {
    const place = this.#place;
    return place !== null && 'current' in place ? place.current : place;
  }

  /** Changes the topic for later dead letters. Those in memory stay. */
  redirect(topic: LettersTopic): void {
    this.#place = topic;
    this.#refusal = null;
    this.#writeFault = null;
  }

  /** Why the topic could not be created or written at the last try, or null. */
  get fault(): string | null {
    return this.topic === null ? (this.#refusal?.text ?? null) : this.#writeFault;
  }

  /**
   * What a transaction has to publish for these letters; nothing if the topic is in memory. Call `add` after the commit.
   * @throws NoLettersTopicError
   */
  async forTransaction(lost: readonly DeadLetter[], signal: AbortSignal): Promise<readonly DurableEvents[]> {
    const topic = await this.#open();
    await this.#checkRights(signal);
    if (this.fault !== null) {
      // A value that is set aside holds up nothing. Its topic still has it.
      if (lost.some(({ setAside }) => setAside === undefined)) throw new NoLettersTopicError(this.fault);
      logFailure(this.#options.seams.log, IN_MEMORY, { message: this.fault });
      return [];
    }
    return topic?.isDurable === true ? [{ topic, events: lost.map((letter) => this.eventOf(letter)) }] : [];
  }

  /**
   * Writes dead letters outside a transaction: to their topic first, then to memory. Those that the topic does not accept are kept in
   * memory only, and logged. Rejects with the signal's reason.
   * @param wholeOrFail  rejects instead, also if a letter would lack its event, so that the event's source keeps it
   */
  async write(lost: readonly DeadLetter[], signal: AbortSignal, { wholeOrFail = false } = {}): Promise<void> {
    const { topics, seams } = this.#options;
    const topic = lost.length === 0 ? null : await this.#open();
    const events = topic === null ? [] : lost.map((letter) => this.eventOf(letter));
    const warn = (message: string): void => {
      if (wholeOrFail) throw notStored(lost[0], message);
      logFailure(seams.log, IN_MEMORY, { message });
    };
    if (lost.length > 0 && topic === null && this.fault !== null) warn(this.fault);
    if (wholeOrFail) {
      const cut = events.findIndex(({ data }) => propertiesOf(data).event === null);
      if (cut >= 0) throw notStored(lost[cut], `it is too large for topic ${topic?.name}`);
    }
    const tooLarge = new Set<CloudEvent>();
    if (topic?.isDurable === true) {
      const removeUnacceptable = async (left: readonly CloudEvent[]) => {
        for (const event of left) if (canShrink(event, topic)) tooLarge.add(event);
        return left.filter((event) => !tooLarge.has(event));
      };
      await publishWithRetries(events, { topic, seams, removeUnacceptable }, signal).catch((error: unknown) => {
        signal.throwIfAborted();
        warn(String(error));
      });
    } else if (topic !== null) {
      const later = events.map((event) => ({ topic, event }));
      for (const { message } of await topics.publishLater(later, signal)) warn(message);
    }
    signal.throwIfAborted();
    const again = new Set([...tooLarge].flatMap((event) => lost[events.indexOf(event)] ?? []));
    for (const letter of lost) if (!again.has(letter)) this.add(letter);
    if (again.size > 0) await this.write([...again], signal, { wholeOrFail });
  }

  /**
   * The dead letter as an event that its topic accepts. An event that cannot be nested is included as text. If the result is
   * too large, it goes without the stack; then with only one of the event and its record; then with neither, and the event remains
   * where the dead letter says.
   */
  eventOf(letter: DeadLetter): CloudEvent {
    const { pipeline, topics } = this.#options;
    const { topic } = this;
    const holding = (content: LetterContent, cause: FailureCause): CloudEvent =>
      topics.complete({ ...deadLetterEvent(letter), data: { ...letter, ...content, cause } }, `/pipelines/${pipeline}`);
    for (const content of contentsOf(letter)) {
      const { stack: _, ...bare } = content.cause;
      for (const cause of [content.cause, bare]) {
        const event = holding(content, cause);
        if (topic === null || topic.faultOf(event) === null) return event;
      }
    }
    const cause = { ...letter.cause, message: `${letter.cause.message} (${whereabouts(letter)})` };
    return holding({ event: null, cause }, cause);
  }

  /** Creates the pipeline's own topic when it is first needed, unless that has just failed. Never rejects. */
  async #open(): Promise<Topic | null> {
    const sinceRefusalMs = this.#options.seams.clock.elapsedMs() - (this.#refusal?.atMs ?? -Infinity);
    if (this.topic === null && sinceRefusalMs >= CREATE_AGAIN_MS) await this.#create();
    return this.topic;
  }

  /** Updates `fault`, and creates the topic if it can. Rejects with the signal's reason. */
  async tryAgain(signal: AbortSignal): Promise<void> {
    await this.#create();
    await this.#checkRights(signal);
  }

  /** A write waits for a missing right, and all commits of the pipeline would wait behind it. So we ask first. */
  async #checkRights(signal: AbortSignal): Promise<void> {
    const { topic } = this;
    const fault = await topic?.propagator.external?.writeFault?.(signal);
    this.#writeFault = fault ? `topic ${topic?.name} cannot be written: ${fault}` : null;
  }

  /** Tries to create or open the pipeline's own topic. Never rejects: see `fault`. */
  async #create(): Promise<void> {
    const { topics, seams } = this.#options;
    const place = this.#place;
    if (place === null || !('current' in place)) return;
    try {
      await place.create();
    } catch (error) {
      if (this.#place !== place) return await this.#create();
      const text = `topic ${place.name} cannot be created: ${messageOf(error instanceof PluginError ? error.cause : error)}`;
      this.#refusal = { text, atMs: seams.clock.elapsedMs() };
      // It was opened during an outage, and the broker has refused it since. The next try needs a new propagator.
      if (topics.get(place.name)?.propagator.external !== undefined && propertiesOf(error).retryable === false)
        await topics.remove(place.name).catch(() => {}); // It is forgotten in any case.
    }
  }

  /** Opens and returns the topic, or returns null if it does not exist. */
  async find(): Promise<Topic | null> {
    const place = this.#place;
    return place !== null && 'current' in place ? await place.find() : place;
  }

  /** See `OwnTopic.isInherited`. */
  async isInherited(): Promise<boolean> {
    const place = this.#place;
    return place !== null && 'current' in place && (await place.isInherited());
  }

  /** Puts dead letters of earlier runs in front of those in memory. */
  recall(earlier: readonly DeadLetter[]): void {
    const known = new Set(this.#letters.map(identityOf));
    this.#letters = [...earlier.filter((letter) => !known.has(identityOf(letter))), ...this.#letters];
  }

  /** The number of dead letters since the start, including evicted and redriven ones. */
  get count(): number {
    return this.#count;
  }

  /** Keeps a dead letter, calls the hook, and logs it. */
  add(letter: DeadLetter): void {
    this.#count += 1;
    this.keep(letter);
    this.#options.hooks.deadLettered.call(letter);
    // The log has the first value of each cause that is set aside (discards.ts).
    if (letter.setAside === undefined) this.#log(letter);
  }

  /** Like `add`, for a letter that replaces an earlier one. */
  keep(letter: DeadLetter): void {
    this.open = this.#isStored ? this.open + 1 : Math.min(DEAD_LETTERS_MAX, this.open + 1);
    this.#countAside(countSetAside([letter]));
    this.#added?.add(identityOf(letter));
    this.#letters.push(letter);
    // Trimmed only now and then, so that many dead letters do not move the whole list each time.
    if (this.#letters.length >= 2 * DEAD_LETTERS_MAX) this.#letters = this.#letters.slice(-DEAD_LETTERS_MAX);
  }

  #countAside(change: number): void {
    this.#recountedAside += change;
    this.setAside = Math.max(0, Math.min(this.open, this.setAside + change));
  }

  #log({ event, cause }: DeadLetter): void {
    const { partitionkey } = propertiesOf(event);
    const key = typeof partitionkey === 'string' ? partitionkey : undefined;
    const line = noticeLine({ kind: 'dead letter', key, text: `dead letter ${this.#count}: ${cause.message}` }, cause);
    const ofKey = key === undefined ? '' : ` (key ${JSON.stringify(key)})`;
    writerOf(this.#options.seams.log)({ ...line, text: line.text + ofKey });
  }

  /** The dead letters in memory, oldest first. */
  list(): readonly DeadLetter[] {
    return this.#letters.slice(-DEAD_LETTERS_MAX);
  }

  /** Forgets the dead letters of these keys. */
  erase(keys: KeyMatcher): void {
    this.#letters = this.#letters.filter(({ event }) => !keys.has(propertiesOf(event).partitionkey));
    if (!this.#isStored) [this.open, this.setAside] = [this.list().length, countSetAside(this.list())];
  }

  /** Removes dead letters that were redriven. They may be copies from the topic. */
  remove(letters: ReadonlySet<DeadLetter>): void {
    const copied = new Set(this.topic?.canPrepare === true ? [...letters].map(identityOf) : []);
    const isGone = (letter: DeadLetter): boolean =>
      letters.has(letter) || (copied.size > 0 && copied.has(identityOf(letter)));
    this.#letters = this.#letters.filter((letter) => !isGone(letter));
    this.open = this.#isStored ? Math.max(0, this.open - letters.size) : this.list().length;
    this.#countAside(-countSetAside([...letters]));
  }

  /** Corrects `open` by a pass over the topic, during which more letters may come. Call `see` for each one that it finds. */
  recount() {
    const added = new Set<string>();
    let found = 0;
    this.#added = added;
    this.#recountedAside = 0;
    return {
      see: (letter: DeadLetter): void => {
        if (added.size > 0 && added.has(identityOf(letter))) return;
        found += 1;
        this.#recountedAside += countSetAside([letter]);
      },
      /** @param pass  null if it has failed. `unreadMax` may include offsets without a letter */
      end: (pass: { readonly removed: number; readonly unreadMax: number } | null): void => {
        this.#added = null;
        if (pass === null) return;
        const corrected = (count: number, least: number) => Math.max(least, Math.min(count, least + pass.unreadMax));
        this.open = corrected(this.open, found + added.size - pass.removed);
        this.setAside = Math.min(this.open, corrected(this.setAside, this.#recountedAside));
      },
    };
  }

  get #isStored(): boolean {
    return this.topic?.canPrepare === true;
  }
}

export function countSetAside(letters: readonly DeadLetter[]): number {
  return letters.filter(({ setAside }) => setAside !== undefined).length;
}

function notStored(letter: DeadLetter | undefined, why: string): Error {
  const { id } = propertiesOf(letter?.event);
  const fix = 'Fix or delete the event at its source, and restart';
  return new Error(`the dead letter of event ${id} cannot be stored: ${why}. ${fix}: ${letter?.cause.message}`);
}

/** Whether the topic has just learned that this letter is too large. We ask about a copy, which has no other refusal yet. */
function canShrink(event: CloudEvent, topic: Topic): boolean {
  const { event: kept, record } = propertiesOf(event.data);
  return (kept !== null || record !== undefined) && topic.faultOf({ ...event }) !== null;
}

function whereabouts({ topic, partition, offset }: DeadLetter): string {
  const place = offset === null ? '' : `: it is at offset ${offset} of partition ${partition} of topic ${topic}`;
  return `its event is too large to keep here${place}`;
}

function identityOf({ partition, offset, time, event, cause }: DeadLetter): string {
  return `${partition}/${offset}/${time}/${propertiesOf(event).id}/${cause.message}`;
}

interface LetterFacts {
  readonly pipeline: string;
  readonly attempts: number;
  readonly failure: Pick<Failure, 'message' | 'stack'>;
  readonly by: StepName;
  /** How many the topic has, if that is known. */
  readonly partitions: number | undefined;
  readonly nowMs: number;
}

/** The dead letter of a delivery. Timers, redriven events, and what operators emit on time have no offset. */
export function letterOf(delivery: Delivery, facts: LetterFacts): DeadLetter {
  const { topic, event, replyId, origin } = delivery;
  const { partition, offset } = origin ?? delivery;
  const { pipeline, attempts, failure, by, partitions, nowMs } = facts;
  const { message } = new PluginError(by.plugin, by.hook, failure.message);
  const cause = { ...by, message, ...(failure.stack === undefined ? {} : { stack: failure.stack }) };
  const key = keyOf(event);
  const isChosen = key !== null && partitions !== undefined && partitionOfKey(key, partitions) !== delivery.partition;
  const place = {
    partition,
    offset: offset < 0 ? null : offset,
    ...(staysOpen(replyId) && { replyId }),
    ...(isChosen ? { keepsPartition: true as const } : {}),
  };
  return { pipeline, topic, ...place, event, attempts, time: new Date(nowMs).toISOString(), cause };
}

interface LetterContent {
  readonly event: unknown;
  readonly record?: RecordJson;
  readonly cause: FailureCause;
}

/** From the most complete to the smallest. */
function* contentsOf({ event, cause }: DeadLetter): Iterable<LetterContent> {
  const record = recordJsonOf(event);
  if (record !== undefined) {
    yield { event, record, cause };
    yield { event: textOf(event), record, cause };
    if (isAsItCame(event as CloudEvent)) yield { event: null, record, cause };
  }
  const note = record === undefined ? '' : ' (its record is too large to keep: a redrive writes a new one)';
  const noted = { ...cause, message: cause.message + note };
  yield { event, cause: noted };
  yield { event: textOf(event), cause: noted };
}

function textOf(event: unknown): string {
  try {
    return JSON.stringify(event) ?? String(event);
  } catch {
    return String(event);
  }
}
