/**
 * A copy of all keys of a pipeline whose partitions several processes share. It follows the pipeline's state topic,
 * starting with the first request for a key of another process.
 */

import { readStoreEvent } from '../../../../core/events/state/store-records.ts';
import type { TopicCursor } from '../../../../core/hooks/steps.ts';

export class StateMirror {
  readonly records = new Map<string, string>();
  readonly #cursor: Promise<TopicCursor>;
  readonly #signal: AbortSignal;
  readonly #onRecord: (key: string, record: string | null) => void;
  #reading: Promise<unknown> = Promise.resolve();
  #nextRead: Promise<void> | null = null;
  #hasCaughtUp = false;

  /** @param onRecord  called with each record that is committed after the first `catchUp` */
  constructor(
    cursor: Promise<TopicCursor>,
    signal: AbortSignal,
    onRecord: (key: string, record: string | null) => void,
  ) {
    this.#cursor = cursor;
    this.#signal = signal;
    this.#onRecord = onRecord;
  }

  /** Rejects once the topic cannot be read any more, or the signal is aborted. */
  async follow(): Promise<never> {
    for (;;) {
      await this.catchUp();
      await (await this.#cursor).untilMore(this.#signal);
    }
  }

  /** Resolves once the copy has everything that was committed before the call. Callers that wait together share a read. */
  catchUp(): Promise<void> {
    this.#nextRead ??= this.#reading.then(() => {
      this.#nextRead = null;
      return this.#read();
    });
    this.#reading = this.#nextRead.catch(() => {}); // the callers get the error
    return this.#nextRead;
  }

  async #read(): Promise<void> {
    for await (const events of (await this.#cursor).rest(this.#signal)) {
      for (const event of events) {
        const record = readStoreEvent(event);
        if (record?.type !== 'key') continue;
        if (record.text === null) this.records.delete(record.key);
        else this.records.set(record.key, record.text);
        if (this.#hasCaughtUp) this.#onRecord(record.key, record.text);
      }
    }
    this.#hasCaughtUp = true;
  }
}
