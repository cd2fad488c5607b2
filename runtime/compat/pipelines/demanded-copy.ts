/**
 * Up to release 0.1.2, a consumer group could read a definition's ordered inputs in `<name>.merged`. From the first such consumer on,
 * each commit of the steps also stores a copy of its events there. A znode tells later starts and readings of that.
 */

import { taggedCopy } from '../../../core/compat/merged-copies.ts';
import type { Delivery } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { HeldOffsets } from '../../events/shared/batch-commits.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { publishWithRetries, type Topic } from '../../pipelines/base/topics/topic.ts';
import { readCheckpoint } from '../../pipelines/event-path/source/checkpoint.ts';

interface CopyOptions {
  readonly storedName: string;
  /** Opens the stored topic, which no pipeline knows of. */
  readonly open: () => Promise<Topic>;
  readonly znodes: Znodes;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class DemandedCopy {
  /** Null unless a consumer has asked for it. */
  topic: Topic | null = null;
  readonly #options: CopyOptions;
  readonly #path: string;
  #opening: Promise<void> | null = null;

  constructor(options: CopyOptions) {
    this.#options = options;
    this.#path = `/threadkeeper/pipelines/${options.storedName}/has-consumers`;
  }

  async demand(): Promise<void> {
    const { znodes, seams: time, signal } = this.#options;
    const marking = this.topic === null && updateJson({ znodes, path: this.#path, time, signal }, () => true);
    await Promise.all([this.#open(), marking]);
  }

  /** Also while the topic is being opened. Commits wait for it, so that a new consumer misses nothing. */
  get isDemanded(): boolean {
    return this.#opening !== null;
  }

  /** Call it before a reading begins. */
  async load(): Promise<void> {
    if ((await readCheckpoint({ ...this.#options, path: this.#path })) === true) await this.#open();
  }

  #open(): Promise<void> {
    this.#opening ??= this.#options.open().then(
      (topic) => {
        this.topic = topic;
      },
      (error: unknown) => {
        this.#opening = null;
        throw error;
      },
    );
    return this.#opening;
  }

  /** Adds the copies to the commit of their position, which can then only be a transaction. */
  async joining(held: HeldOffsets, deliveries: readonly Delivery[]): Promise<HeldOffsets> {
    if (!this.isDemanded) return held;
    await this.#opening?.catch(() => {}); // the consumer gets the error
    const { topic } = this;
    const events = topic === null ? [] : copiesOf(deliveries, topic);
    if (topic === null || events.length === 0) return held;
    const part = await topic.prepare(events, this.#options.signal).catch((error: unknown) => {
      held.aborted();
      throw error;
    });
    const both = (how: 'committed' | 'aborted') => (): void => {
      for (const one of [held, part]) one[how]();
    };
    const ends = { committed: both('committed'), aborted: both('aborted') };
    return { ...held, ...ends, ops: [...part.ops, ...held.ops], commitBy: () => null };
  }

  /** For events that have changed nothing. A crash before their position is stored copies them again. */
  async publish(deliveries: readonly Delivery[]): Promise<void> {
    await this.#opening?.catch(() => {}); // the consumer gets the error
    const { topic } = this;
    const { seams, signal } = this.#options;
    if (topic !== null) await publishWithRetries(copiesOf(deliveries, topic), { topic, seams }, signal);
  }
}

function copiesOf(deliveries: readonly Delivery[], { name }: Topic): readonly CloudEvent[] {
  return deliveries.flatMap(({ topic, event, origin, schemaFault }) =>
    topic === name || schemaFault !== undefined ? [] : taggedCopy(event, topic, origin?.sortTime),
  );
}
