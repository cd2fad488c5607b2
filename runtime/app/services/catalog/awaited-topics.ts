/**
 * Takes the starts of a job that this process does not know, because a web process was deployed before its worker. Their topic is
 * created with the top-level propagator, and `/threadkeeper/awaited/<topic>` remembers for whom, so that `status` can report it.
 *
 * A publish to an unknown topic is usually a typo, so the event has to ask for this, with the attribute `awaitedby`: the pipeline's
 * name. `awaitedkeepms` is the topic's `keepHandledMs`. Neither is stored.
 */

import { randomUUID } from 'node:crypto';
import { completeEvent, type EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { TopicPlace } from '../../../../core/events/plan/catalog.ts';
import { fieldOf } from '../../../../core/events/plan/config-shape.ts';
import { jsonBytes, parseJsonZnode } from '../../../../core/events/topics/json-znode.ts';
import { checkName } from '../../../../core/events/topics/names.ts';
import type { Propagator } from '../../../../core/hooks/steps.ts';
import type { WatchZnode } from '../../../../core/hooks/tree-access.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { EventLog } from '../../../events/topics.ts';
import type { StepConfig } from '../../../pipelines/base/config/pipeline-config.ts';
import { PausableWrites } from '../../../pipelines/base/topics/pausable-writes.ts';
import { readCatalog } from './catalog-znodes.ts';
import type { StoredTopics } from './stored-topics.ts';

const AWAITED_PATH = '/threadkeeper/awaited';
const AWAITED_MAX = 100;

export interface AwaitedTopic extends TopicPlace {
  readonly pipeline: string;
}

interface AwaitedTopicsOptions {
  readonly znodes: EventZnodes;
  readonly watch: WatchZnode;
  readonly eventLog: (() => Promise<EventLog>) | null;
  /** The top-level one. */
  readonly propagator: () => StepConfig | null;
  /** Why a move has stopped the pipelines; null if none has. */
  readonly heldFor: () => string | null;
  readonly topics: () => Promise<StoredTopics>;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class AwaitedTopics {
  readonly #options: AwaitedTopicsOptions;
  readonly #opening = new SerialQueue();
  readonly #onKafka = new Map<string, { readonly propagator: Propagator; readonly writes: PausableWrites }>();
  /** Those of them that another pool reads. */
  readonly #read = new Set<string>();

  constructor(options: AwaitedTopicsOptions) {
    this.#options = options;
  }

  /** For a topic that the configuration does not have. @returns false if the events are not for an awaited pipeline */
  async publish(topic: string, events: readonly EventInit[]): Promise<boolean> {
    const { eventLog, propagator, heldFor, seams, signal } = this.#options;
    const { awaitedby: pipeline, awaitedkeepms: keepHandledMs } = propertiesOf(events[0]);
    const step = propagator();
    const isAsked = typeof pipeline === 'string' && (step?.use === 'kafka' || step?.use === 'log');
    const mayBeOfPool = step?.use === 'kafka' && eventLog === null && !this.#onKafka.has(topic);
    if (!isAsked && mayBeOfPool) await this.#opening.run(() => this.#openIfRead(topic, step));
    if (!isAsked && !this.#onKafka.has(topic)) return false;
    if (isAsked) checkName('group', pipeline);
    if (isAsked) await this.#opening.run(() => this.#open(topic, step, keepHandledMs));
    // The move would leave these events behind: it has chosen its topics, and cannot close those on Kafka.
    const refusal = heldFor();
    if (refusal !== null) throw new RangeError(refusal);
    const plain = events.map(({ awaitedby: _, awaitedkeepms: __, ...event }) => event);
    const kafka = this.#onKafka.get(topic);
    if (kafka === undefined) await (await eventLog?.())?.publish(topic, plain);
    else {
      const defaults = { source: '/api', time: new Date(seams.clock.now()).toISOString() };
      const complete = plain.map((event) => completeEvent(event, { ...defaults, id: randomUUID() }));
      await kafka.writes.publish(() => kafka.propagator.publish(complete, signal), signal);
    }
    // Only now, because Kafka may create the topic late, and a record without a topic is dropped.
    if (isAsked) await this.record({ topic, pipeline, propagator: step.use });
    return true;
  }

  async record({ topic, pipeline, propagator }: AwaitedTopic): Promise<void> {
    await this.#options.znodes.ensure(pathOf(topic), jsonBytes({ pipeline, propagator }));
  }

  /** A pipeline reads it now, or it was deleted. */
  async forget(topic: string): Promise<void> {
    if (this.#onKafka.has(topic)) this.#read.add(topic);
    await this.#options.znodes.removeTree(pathOf(topic));
  }

  isOfOtherPool(topic: string): boolean {
    return this.#read.has(topic);
  }

  async close(): Promise<void> {
    await this.#opening.settled();
    await Promise.all(Array.from(this.#onKafka.values(), ({ propagator }) => propagator.close()));
  }

  /** A topic that the catalog has is no typo, so its events need not ask for it. */
  async #openIfRead(topic: string, step: StepConfig): Promise<void> {
    if (this.#onKafka.has(topic)) return;
    const { entries } = await readCatalog(this.#options.znodes);
    if (!entries.some(({ place }) => place?.topic === topic && place.propagator === 'kafka')) return;
    await this.#open(topic, step, undefined);
    this.#read.add(topic);
  }

  async #open(topic: string, step: StepConfig, keepHandledMs: unknown): Promise<void> {
    const { znodes, eventLog, signal } = this.#options;
    signal.throwIfAborted();
    if (this.#onKafka.has(topic)) return;
    checkName('topic', topic);
    const others = await znodes.children(AWAITED_PATH);
    if (others.length >= AWAITED_MAX && !others.includes(topic))
      throw new RangeError(`there is no topic ${topic}, and ${AWAITED_MAX} others already wait for a worker`);
    if (step.use === 'kafka') await this.#openOnKafka(topic, step);
    else if (eventLog === null) throw new RangeError(`there is no topic ${topic}, and this process has no event log`);
    else {
      const partitions = Number(fieldOf(step.options, 'partitions') ?? 1);
      const defaults = { partitions, ...(typeof keepHandledMs === 'number' && { keepHandledMs }) };
      await (await eventLog()).openTopic(topic, {}, defaults);
    }
  }

  async #openOnKafka(topic: string, step: StepConfig): Promise<void> {
    const { topics, watch, seams, signal: closing } = this.#options;
    const { followWritePauses } = await import('../processes/outside-writes.ts');
    const { pauseOwnWrites } = await import('../../../pipelines/operations/maintenance/write-pause.ts');
    const propagator = await (await topics()).createOnKafka(topic, step);
    this.#onKafka.set(topic, { propagator, writes: new PausableWrites() });
    if (this.#onKafka.size > 1) return;
    const writer = { topics: this.#onKafka, seams, closing };
    followWritePauses({ watch, pause: (request) => pauseOwnWrites(writer, request), seams, closing });
  }
}

export async function listAwaited(znodes: EventZnodes): Promise<readonly AwaitedTopic[]> {
  const topics = await znodes.children(AWAITED_PATH);
  const found = await znodes.readMany(topics.map(pathOf));
  return topics.flatMap((topic, at) => {
    if (found[at] == null) return [];
    const { pipeline, propagator } = parseJsonZnode(pathOf(topic), found[at].data);
    return { topic, pipeline: String(pipeline), propagator: String(propagator) };
  });
}

function pathOf(topic: string): string {
  return `${AWAITED_PATH}/${topic}`;
}
