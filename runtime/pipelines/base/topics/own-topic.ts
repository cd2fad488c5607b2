/**
 * A topic that a pipeline needs for itself, and creates when it first does: for dead letters, or for state and waiting events.
 *
 * Most pipelines never need one, and on a Kafka cluster each topic costs. A znode records that it exists, before anything is
 * written to it. So a start, or another process, opens it without creating it. A new ensemble has no such znode, and asks the broker.
 */

import { OWN_TOPICS_PATH } from '../../../../core/events/topics/names.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { parentsOf, type Znodes } from '../../../events/shared/znodes.ts';
import { retry } from '../../../kit/retry.ts';
import type { Topic } from './topic.ts';

interface OwnTopicOptions {
  readonly name: string;
  /** Opens the topic with the pipeline's propagator, unless it is already open. */
  readonly open: () => Promise<Topic>;
  /** Whether an external broker has the topic. Creates nothing. */
  readonly isOnBroker: () => Promise<boolean>;
  readonly znodes: Znodes;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export function ownTopicPath(name: string): string {
  return `${OWN_TOPICS_PATH}/${name}`;
}

export class OwnTopic {
  readonly name: string;
  /** Null until `create` or `find` has opened it. */
  current: Topic | null = null;
  readonly #options: OwnTopicOptions;
  #opening: Promise<Topic> | null = null;
  #looking: Promise<boolean> | null = null;
  #isOpenOnBroker = false;

  constructor(options: OwnTopicOptions) {
    this.name = options.name;
    this.#options = options;
  }

  /**
   * Returns null if the topic was never created. Waits while the ensemble is unavailable.
   * @throws any error from the propagator
   */
  async find(): Promise<Topic | null> {
    if (this.current !== null) return this.current;
    return (await this.#exists(ownTopicPath(this.name))) || (await this.#hasRecords()) ? await this.create() : null;
  }

  /** Whether it has records but no znode, because another ensemble has written them. */
  async isInherited(): Promise<boolean> {
    return !(await this.#exists(ownTopicPath(this.name))) && (await this.#hasRecords());
  }

  /** One look is enough, because later writers create the znode. */
  #hasRecords(): Promise<boolean> {
    this.#looking ??= this.#look().catch((error: unknown) => {
      this.#looking = null;
      throw error;
    });
    return this.#looking;
  }

  async #look(): Promise<boolean> {
    const { isOnBroker, open, signal } = this.#options;
    if (!this.#isOpenOnBroker && !(await isOnBroker())) return false;
    for await (const events of (await open()).propagator.scan(signal)) if (events.length > 0) return true;
    return false;
  }

  /**
   * Checks at startup whether a cluster rejects the topic, without waiting for an unavailable one. Throws like
   * `create`.
   */
  async open(): Promise<void> {
    const topic = await this.#options.open();
    this.#isOpenOnBroker = topic.propagator.external !== undefined;
  }

  /** @throws any error from the propagator, for example if the cluster forbids creating topics */
  create(): Promise<Topic> {
    this.#opening ??= this.#create().catch((error: unknown) => {
      this.#opening = null;
      throw error;
    });
    return this.#opening;
  }

  async #create(): Promise<Topic> {
    const { open, signal } = this.#options;
    const topic = await open();
    const path = ownTopicPath(this.name);
    if (!(await this.#exists(path))) {
      // A propagator may open while its broker is unavailable. Only a read shows that the topic exists.
      for await (const _ of topic.propagator.scan(signal)) break;
      for (const one of [...parentsOf(path), path]) await this.#ensure(one);
    }
    this.current = topic;
    return topic;
  }

  async #exists(path: string): Promise<boolean> {
    return (await this.#patiently(() => this.#options.znodes.read(path))) !== null;
  }

  /** A conflict means that it is there. */
  async #ensure(path: string): Promise<void> {
    if (await this.#exists(path)) return;
    await this.#patiently(() => this.#options.znodes.commit([{ type: 'create', path, data: new Uint8Array() }]));
  }

  #patiently<Result>(call: () => Promise<Result>): Promise<Result> {
    return retry(call, { time: this.#options.seams, signal: this.#options.signal });
  }
}
