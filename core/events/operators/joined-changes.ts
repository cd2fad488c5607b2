/**
 * What the batches of one commit change in the state of operators, taken together (E644). An entry has only its last value, and one that
 * comes and goes within the commit is left out.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import { EncodedEntry, type RecordStamp, STATE_TYPE } from '../envelope/short-entry.ts';
import type { TableChange } from './state-table.ts';

/** What one batch has changed in one table. */
export interface ChangedTable {
  readonly partition: number;
  readonly operator: string;
  readonly changes: readonly TableChange[];
}

interface JoinedTable {
  readonly partition: number;
  readonly changes: Map<string, TableChange>;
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

export class JoinedChanges {
  /** By the beginning that the keys of their records share. */
  readonly #tables = new Map<string, JoinedTable>();

  /** Call it for each batch, in their order. @returns how many more records they need now, which may be negative */
  add(tables: readonly ChangedTable[]): number {
    let more = 0;
    for (const { partition, operator, changes } of tables) {
      const lead = `[${partition},${JSON.stringify(operator)},`;
      const table = this.#tables.get(lead) ?? { partition, changes: new Map() };
      this.#tables.set(lead, table);
      more -= table.changes.size;
      join(table.changes, changes);
      more += table.changes.size;
    }
    return more;
  }

  /**
   * The same as `stateEvent` gives, but complete, so that nothing has to copy or check them.
   * @param stamp  null for short entries, which release 0.1.2 cannot read
   */
  records(stamp: RecordStamp | null, nextId: (partition: number) => string): CloudEvent[] {
    const records: CloudEvent[] = [];
    for (const [lead, { partition, changes }] of this.#tables) {
      for (const { key, value } of changes.values()) {
        const data: unknown = value instanceof EntryText ? JSON.parse(value.text) : value;
        const id = nextId(partition);
        const partitionkey = `${lead}${JSON.stringify(key)}]`;
        if (stamp !== null) records.push(fullEntry(stamp, id, partitionkey, data));
        else {
          const json = value instanceof EntryText ? value.text : JSON.stringify(value);
          records.push(new EncodedEntry(id, partitionkey, data, json));
        }
      }
    }
    return records;
  }
}

function fullEntry({ source, time }: RecordStamp, id: string, partitionkey: string, data: unknown): CloudEvent {
  if (data === undefined) return { specversion: '1.0', id, source, time, type: STATE_TYPE, partitionkey };
  return { specversion: '1.0', id, source, time, type: STATE_TYPE, partitionkey, data };
}

function join(joined: Map<string, TableChange>, changes: readonly TableChange[]): void {
  for (let at = 0; at < changes.length; at += 1) {
    const change = changes[at] as TableChange;
    const { key, value } = change;
    const { isNew } = joined.get(key) ?? change;
    if (isNew && value === undefined) joined.delete(key);
    else if (isNew === change.isNew) joined.set(key, change);
    else joined.set(key, isNew ? { key, value, isNew } : { key, value });
  }
}

export function countChanges(tables: readonly ChangedTable[]): number {
  return tables.reduce((count, { changes }) => count + changes.length, 0);
}
