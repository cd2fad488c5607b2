/**
 * The short form of a record in a stream's change log. The binding's headers would repeat the key, and take more room than most
 * entries. So such a record has one header, with its id:
 *
 *     key: [0,"steps","…"]    value: the entry as JSON, or none    tk-entry: <id>
 *
 * It reads back as the event that it was written from. No user's event is written this way, because a completed event has a time.
 */

import type { CloudEvent } from './envelope.ts';

export const ENTRY_HEADER = 'tk-entry';
export const STATE_TYPE = 'threadkeeper.state';
const SOURCE = 'threadkeeper:entry';

/** What the full records of one commit have in common. */
export interface RecordStamp {
  readonly source: string;
  readonly time: string;
}

/** @param data  JSON. Undefined deletes the key */
export function shortEntry(id: string, partitionkey: string, data?: unknown): CloudEvent {
  if (data === undefined) return { specversion: '1.0', id, source: SOURCE, type: STATE_TYPE, partitionkey };
  return { specversion: '1.0', id, source: SOURCE, type: STATE_TYPE, partitionkey, data };
}

/** A short entry on its way to a commit. It brings its JSON along, so that nothing has to walk its data again. A copy of it is a plain one. */
export class EncodedEntry implements CloudEvent {
  readonly [attribute: string]: unknown;
  readonly specversion = '1.0';
  readonly id: string;
  readonly source = SOURCE;
  readonly type = STATE_TYPE;
  readonly partitionkey: string;
  readonly data: unknown;
  readonly #json: string | undefined;

  /** @param json  of the data. Both are undefined for a deletion */
  constructor(id: string, partitionkey: string, data: unknown, json: string | undefined) {
    this.id = id;
    this.partitionkey = partitionkey;
    this.data = data;
    this.#json = json;
  }

  get json(): string | undefined {
    return this.#json;
  }
}

export function isShortEntry(event: CloudEvent): boolean {
  if (event.source !== SOURCE || event.type !== STATE_TYPE || !event.partitionkey) return false;
  let attributes = 0;
  for (const name in event) if (name !== 'data') attributes += 1;
  return attributes === 5;
}

/** A value that another thread has encoded. Most are replaced before their commit, and are never parsed. */
export class EntryText {
  readonly text: string;
  /** Why its thread has found that a user's operator must not store the value. */
  readonly problem: string | null;

  constructor(text: string, problem: string | null = null) {
    this.text = text;
    this.problem = problem;
  }
}
