/**
 * The one reader of a pipeline's topic `<pipeline>.state`, which has its waiting events, the records of its keys, and the change log of
 * its operators.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { type LoggedChange, readStateEvent } from '../../../../core/events/state/state-log.ts';
import { readStoreEvent, type StoreRecord } from '../../../../core/events/state/store-records.ts';
import { retry } from '../../../kit/retry.ts';
import type { Seams } from '../../shared/seams.ts';
import type { OwnTopic } from '../own-topic.ts';
import type { Topic } from '../topic.ts';
import type { Topics } from '../topics.ts';

export type StateRecord = StoreRecord | (LoggedChange & { readonly type: 'operator' });

/** Follows the topic, from its start. */
export interface StateFollower {
  /** Resolves once it has visited everything that was committed before the call. Callers that wait together share a read. */
  catchUp(): Promise<void>;
  /** Rejects once the topic cannot be read any more, or the signal is aborted. */
  readonly ended: Promise<never>;
}

export class StateTopic {
  readonly own: OwnTopic;
  /** Why the last attempt of a `load` failed; null once one succeeds. */
  problem: string | null = null;
  readonly #topics: Topics;
  readonly #seams: Seams;

  constructor(own: OwnTopic, { topics, seams }: { readonly topics: Topics; readonly seams: Seams }) {
    this.own = own;
    this.#topics = topics;
    this.#seams = seams;
  }

  get name(): string {
    return this.own.name;
  }

  /** Whether it is open, and its propagator has `cursor`. */
  get canFollow(): boolean {
    return this.#topics.get(this.name)?.propagator.cursor !== undefined;
  }

  /**
   * Visits everything that was committed before the call.
   * @param of  operators open the topic themselves, and don't record that it exists
   * @throws any error from the propagator
   */
  async read(of: 'handler' | 'operators', signal: AbortSignal, visit: (record: StateRecord) => void): Promise<void> {
    const topic = of === 'handler' ? await this.own.find() : this.#topics.get(this.name);
    for await (const events of topic?.propagator.scan?.(signal) ?? []) visitAll(events, visit);
  }

  /**
   * Like `read`, into what `create` returns. A failed read starts over for as long as the pipeline lives, because waiting is better than
   * working with a part of the state.
   * @throws the signal's reason
   */
  async load<Result>(
    of: 'handler' | 'operators',
    signal: AbortSignal,
    create: () => Result,
    visit: (result: Result, record: StateRecord) => void,
  ): Promise<Result> {
    const readOnce = async (): Promise<Result> => {
      const result = create();
      await this.read(of, signal, (record) => visit(result, record));
      return result;
    };
    const onFailure = (error: unknown): void => {
      if (this.problem === null && !signal.aborted)
        this.#seams.log.warn(`cannot read topic ${this.name} yet; retrying: ${String(error)}`);
      this.problem = String(error);
    };
    try {
      return await retry(readOnce, { time: this.#seams, signal, passes: () => true, onFailure });
    } finally {
      this.problem = null;
    }
  }

  /** Call it only if `canFollow`. */
  follow(signal: AbortSignal, visit: (record: StateRecord) => void): StateFollower {
    const topic: Topic | undefined = this.#topics.get(this.name);
    const cursor = topic?.propagator.cursor?.('start', signal) ?? Promise.reject(signal.reason);
    let reading: Promise<unknown> = Promise.resolve();
    let nextRead: Promise<void> | null = null;
    const catchUp = (): Promise<void> => {
      nextRead ??= reading.then(async () => {
        nextRead = null;
        for await (const events of (await cursor).rest(signal)) visitAll(events, visit);
      });
      reading = nextRead.catch(() => {}); // the callers get the error
      return nextRead;
    };
    const keepUp = async (): Promise<never> => {
      for (;;) {
        await catchUp();
        await (await cursor).untilMore(signal);
      }
    };
    return { catchUp, ended: keepUp() };
  }
}

function visitAll(events: readonly CloudEvent[], visit: (record: StateRecord) => void): void {
  for (const event of events) {
    const record = readStoreEvent(event);
    const change = record === null ? readStateEvent(event) : null;
    if (record !== null) visit(record);
    else if (change !== null) visit({ type: 'operator', ...change });
  }
}
