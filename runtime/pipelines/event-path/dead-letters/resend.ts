/**
 * Sends the events of dead letters again, each where it belongs.
 *
 * An event that failed in this pipeline goes to the pipeline's index of waiting events, as one that is due now. So the topic's other
 * readers don't get it twice, and a timer meets no topic's schema. An event that never reached its topic is published there, and so is
 * one that the caller sends to another topic. Only if the index cannot take an event does it go through its topic, with a mark.
 */

import { hasFailedHere } from '../../../../core/compat/old-records.ts';
import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import { type CloudEvent, EventFormatError, type EventInit, keyOf } from '../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { addressedTo, discardOf, editedEvent, redrivenEvent } from '../../../../core/events/results/redrive.ts';
import { asRequest, staysOpen } from '../../../../core/events/results/reply.ts';
import { forLackingSteps } from '../../../../core/events/results/set-aside.ts';
import { timerIn } from '../../../../core/events/state/key-record.ts';
import type { StoreRecord } from '../../../../core/events/state/record-format.ts';
import { reopening } from '../../../../core/events/task-requests/task-reply.ts';
import { taskOfEvent } from '../../../../core/events/tasks/task-record.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { TopicEvents } from '../../base/effects/transaction.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import type { Encoded } from '../../base/state/pipeline-store.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { Topics } from '../../base/topics/topics.ts';
import type { Intake, StoreView } from '../intake/intake.ts';

type RedriveIntake = StoreView & Pick<Intake, 'topic' | 'settings' | 'isStarted' | 'takeRedriven'>;

/** Records for each dead letter: its event, and the two notes of a request that stays open. */
const LETTER_RECORDS_MAX = 3;

/** A znode that changes with each redrive, so that the processes which own the partitions look for its events. */
export function redrivesPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/redriven`;
}

export interface ResendParts {
  readonly storedName: string;
  /** Null if the pipeline does not read its topic. */
  readonly intake: RedriveIntake | null;
  readonly topics: Topics;
  readonly seams: Seams;
  /** For a stream, which has to remember the edit. @returns a function that takes that back */
  readonly onEdit?: ((letter: DeadLetter, edited: CloudEvent) => Promise<() => Promise<void>>) | undefined;
  /** Aborted when the pipelines close. */
  readonly signal: AbortSignal;
}

interface Settling {
  /** The group that reads the dead letters, and their deliveries. Null and empty if they come from memory. */
  readonly subscription: CompleteSubscription | null;
  readonly settles: readonly Delivery[];
  readonly writer: TransactionWriter;
  /** Dead letters that take their place. */
  readonly replacements?: readonly TopicEvents[];
}

interface ResendOptions {
  readonly to?: string;
  readonly discards?: boolean;
  readonly edited?: EventInit;
}

export class Resender {
  readonly #edited: CloudEvent | null;
  readonly #to: string | undefined;
  readonly #discards: boolean;
  readonly #parts: ResendParts;
  #hasWarned = false;

  constructor({ to, discards = false, edited }: ResendOptions, parts: ResendParts) {
    this.#edited = edited === undefined ? null : parts.topics.complete(edited, '/api');
    this.#to = to;
    this.#discards = discards;
    this.#parts = parts;
  }

  /** How many letters fit into one transaction. */
  get batchMax(): number {
    const records = this.#parts.topics.all().reduce((least, { batchMax }) => Math.min(least, batchMax), Infinity);
    return Math.max(1, Math.floor(records / LETTER_RECORDS_MAX));
  }

  canSend(letter: DeadLetter): boolean {
    const hasTarget = this.#intakeFor(letter) !== null || this.#targetOf(letter) !== undefined;
    const event = this.#eventOf(letter);
    return hasTarget && event !== null && !this.#isOrphaned(event, letter);
  }

  /** Waits while the pipeline's topic grows, so that the events follow their keys' state (E580). @throws RangeError if the index is full */
  async send(letters: readonly DeadLetter[], settling: Settling): Promise<void> {
    const { intake, signal } = this.#parts;
    const send = (): Promise<void> => this.#send(letters, settling);
    const mayWait = intake !== null && letters.some((letter) => this.#intakeFor(letter) !== null);
    const takeBack = this.#edited === null ? undefined : await this.#noteEdit(letters[0]);
    try {
      await (mayWait ? intake.topic.redrives.publish(send, signal) : send());
    } catch (error) {
      await takeBack?.();
      throw error;
    }
  }

  /** An event that goes to a topic is stored there. */
  async #noteEdit(letter: DeadLetter | undefined): Promise<(() => Promise<void>) | undefined> {
    if (letter === undefined || this.#discards || this.#intakeFor(letter) === null) return undefined;
    const event = this.#eventOf(letter);
    return event === null ? undefined : await this.#parts.onEdit?.(letter, event);
  }

  async #send(letters: readonly DeadLetter[], settling: Settling): Promise<void> {
    const { subscription, settles, writer, replacements = [] } = settling;
    const { intake, storedName, signal } = this.#parts;
    const { waiting, published } = await this.#route(letters, settles);
    const publishes: TopicEvents[] = [...replacements];
    // A crash before the letters are settled sends these events twice, but never loses them.
    for (const { topic, event } of published) {
      if (topic.canPrepare) publishes.push({ topic, events: [event] });
      else await topic.publish([event], signal);
    }
    const records = [...waiting.flatMap((one) => one.records), ...(await this.#reopen(letters))];
    const isJoint = publishes.length + records.length > 0 && subscription?.isTransactional === true;
    const write = (stored: readonly TopicEvents[]): Promise<void> => {
      const notice = stored.map(
        ({ events }) => ({ type: 'put', path: redrivesPath(storedName), data: events[0]?.id ?? '' }) as const,
      );
      return writer.apply(notice, { publishes: [...publishes, ...stored], settles: isJoint ? settles : [] });
    };
    await (intake === null || records.length === 0 ? write([]) : intake.store.mirror.commit(records, write));
    if (waiting.length > 0) await intake?.takeRedriven(waiting);
    if (!isJoint) await subscription?.settle(settles);
  }

  async #reopen(letters: readonly DeadLetter[]): Promise<readonly StoreRecord[]> {
    const store = this.#parts.intake?.store;
    const ids = letters.flatMap(({ replyId, topic }) =>
      (this.#to ?? topic) === topic && staysOpen(replyId) ? replyId : [],
    );
    if (this.#discards || ids.length === 0 || store === undefined) return [];
    const all = await store.query(() => store.mirror.read((records) => ids.map((id) => reopening(records, id))));
    const { length } = all.filter((records) => records.length === 0);
    if (length > 0)
      this.#parts.seams.log.warn(
        `${length} redriven requests have no caller any more, as after a cancel or a fallback: check their effects`,
      );
    return all.flat();
  }

  async #route(letters: readonly DeadLetter[], found: readonly Delivery[]) {
    const { topics, storedName } = this.#parts;
    const waiting: Encoded[] = [];
    const published: { readonly topic: Topic; readonly event: CloudEvent }[] = [];
    for (const [index, letter] of letters.entries()) {
      const redriven = this.#eventOf(letter);
      const isOfKey = redriven !== null && isRemembered(redriven);
      if (redriven === null || (this.#discards && !isOfKey) || this.#isOrphaned(redriven, letter)) continue;
      if (this.#edited !== null && !isOfKey) await this.#checkEdited(redriven, letter);
      const event = this.#discards ? discardOf(redriven) : redriven;
      const intake = this.#intakeFor(letter);
      // Equal events must emit different ids, so each gets its offset as an index, or else that of its dead letter.
      const outputIndex =
        letter.offset !== null && letter.offset >= 0 ? letter.offset : (found[index]?.offset ?? index);
      const own = forLackingSteps(event, letter);
      const encoded = intake === null ? null : await this.#encode({ event: own, outputIndex }, letter, intake);
      if (encoded !== null) waiting.push(encoded);
      if (encoded !== null || this.#discards) continue;
      const topic = topics.addressed(this.#to ?? letter.topic);
      const isOwn = topic.name === topics.currentName(letter.topic) && hasFailedHere(letter);
      published.push({
        topic,
        event: isOwn ? addressedTo(storedName, topic.name, this.#asRequest(own, letter)) : event,
      });
    }
    return { waiting, published };
  }

  #targetOf(letter: DeadLetter): Topic | undefined {
    const { topics } = this.#parts;
    return topics.get(topics.currentName(this.#to ?? letter.topic));
  }

  #asRequest(event: CloudEvent, { replyId }: DeadLetter): CloudEvent {
    const { intake } = this.#parts;
    return intake !== null && staysOpen(replyId) ? asRequest(event, intake.settings.replyTopic, replyId) : event;
  }

  /** A handler that no longer has state or tasks could not take it. Nor could another topic take an outcome: its result is here. */
  #isOrphaned(event: CloudEvent, letter: DeadLetter): boolean {
    if (taskOfEvent(event) !== null && !this.#discards && (this.#to ?? letter.topic) !== letter.topic) return true;
    const { hasTimers, hasTasks } = this.#intakeFor(letter)?.settings ?? {};
    return (timerIn(event) !== null && hasTimers === false) || (taskOfEvent(event) !== null && hasTasks === false);
  }

  #eventOf(letter: DeadLetter): CloudEvent | null {
    return this.#edited === null ? redrivenEvent(letter) : editedEvent(letter, this.#edited);
  }

  async #checkEdited(event: CloudEvent, letter: DeadLetter): Promise<void> {
    const topic = this.#targetOf(letter);
    const [fault = null] = (await topic?.faultsOf([event])) ?? [];
    if (fault !== null) throw new EventFormatError([`it does not match the schema of topic ${topic?.name}: ${fault}`]);
  }

  /** Null if the letter's event does not go to an index. */
  #intakeFor(letter: DeadLetter): RedriveIntake | null {
    const { intake } = this.#parts;
    const isOwn = hasFailedHere(letter) && (this.#discards || (this.#to ?? letter.topic) === letter.topic);
    return isOwn && intake?.isStarted === true && intake.store.kind !== 'none' ? intake : null;
  }

  /** Null if the index cannot take it. */
  async #encode(
    { event, outputIndex }: Pick<Delivery, 'event' | 'outputIndex'>,
    letter: DeadLetter,
    intake: RedriveIntake,
  ): Promise<Encoded | null> {
    const { store, topic } = intake;
    if (intake.storeRoom <= 0 && !this.#discards) {
      throw new RangeError(
        `state and waiting events have reached ${intake.storeLimit}: redrive the rest when these are handled`,
      );
    }
    const key = keyOf(event);
    // The steps of a stream have to know which input it is from.
    const source = topic.isStored ? topic : this.#targetOf(letter);
    const plain: Delivery = {
      topic: source?.name ?? letter.topic,
      partition: partitionFor(event, letter, topic),
      offset: -1,
      key,
      event,
      ...(staysOpen(letter.replyId) && { replyId: letter.replyId }),
    };
    // What the schema has refused was never decoded, and the schema may have been corrected since.
    const isUndecoded = letter.cause.hook === 'schema' && this.#edited === null;
    const [delivery = plain] = isUndecoded ? await (source ?? topic).read([plain]) : [];
    const opened = store.kind === 'durable' ? await store.topic.own.create().catch(String) : null;
    const encoded = typeof opened === 'string' ? opened : store.encodeRedriven({ ...delivery, outputIndex });
    if (typeof encoded !== 'string') return encoded;
    if (!this.#hasWarned)
      this.#parts.seams.log.warn(
        `redriven events go through topic ${topic.name}, because its index cannot take them: ${encoded}`,
      );
    this.#hasWarned = true;
    return null;
  }
}

/** Where the key's next events and its state are. That is not where it failed if the topic has grown, or the key was edited. */
function partitionFor(event: CloudEvent, letter: DeadLetter, topic: Topic): number {
  const key = keyOf(event);
  const known = topic.propagator.partitionCount();
  const count = Math.max(1, known ?? (letter.partition ?? 0) + 1);
  const ofKey = key === null ? 0 : partitionOfKey(key, count);
  if (letter.topic !== topic.name || letter.partition === null || letter.partition >= count) return ofKey;
  const isChosen = letter.keepsPartition === true && key === keyOf(redrivenEvent(letter) ?? event);
  return isChosen || key === null || known === null || isRemembered(event) ? letter.partition : ofKey;
}

/** Its key keeps a timer or an outcome until the dead letter is redriven or discarded. */
function isRemembered(event: CloudEvent): boolean {
  return timerIn(event) !== null || taskOfEvent(event) !== null;
}
