/**
 * What the batches of one commit change in the state of operators, taken together (E644). An entry has only its last value, and one that
 * comes and goes within the commit is left out.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import { EncodedEntry, EntryText, type RecordStamp, STATE_TYPE } from '../envelope/short-entry.ts';
import type { OwnRecords, OwnRecordWriter, RecordIds } from '../records/own-records.ts';
import type { TableChange } from './state-table.ts';

/** What one batch has changed in one table. */
export interface ChangedTable {
  readonly partition: number;
  readonly operator: string;
  /** At most one for each key, and none for a key that has come and gone. */
  readonly changes: readonly TableChange[];
}

interface JoinedTable {
  readonly partition: number;
  /** A list until a second batch changes the table, and then by key. */
  changes: readonly TableChange[] | Map<string, TableChange>;
}

export class JoinedChanges {
  /** How many records they need. */
  size = 0;
  /** By the beginning that the keys of their records share. */
  readonly #tables = new Map<string, JoinedTable>();

  /** Call it for each batch, in their order. */
  add(tables: readonly ChangedTable[]): void {
    for (const table of tables) {
      const { partition, changes } = table;
      const lead = leadOf(table);
      const known = this.#tables.get(lead);
      if (known === undefined) {
        this.#tables.set(lead, { partition, changes });
        this.size += changes.length;
        continue;
      }
      const joined = byKey(known);
      this.size -= joined.size;
      join(joined, changes);
      this.size += joined.size;
    }
  }

  /** At most how many more records they need after `add`, which may be negative. */
  growthBy(tables: readonly ChangedTable[]): number {
    let more = 0;
    for (const table of tables) {
      const known = this.#tables.size === 0 ? undefined : this.#tables.get(leadOf(table));
      more += known === undefined ? table.changes.length : growthOf(byKey(known), table.changes);
    }
    return more;
  }

  /** For each table, in the order of the records. */
  sizes(): readonly (readonly [partition: number, records: number])[] {
    const sizes: [number, number][] = [];
    for (const { partition, changes } of this.#tables.values())
      sizes.push([partition, changes instanceof Map ? changes.size : changes.length]);
    return sizes;
  }

  /**
   * Their events are the same as `stateEvent` gives, but complete, so that nothing has to copy or check them.
   * @param stamp  null for short entries, which release 0.1.2 cannot read
   */
  records(stamp: RecordStamp | null, ids: RecordIds): OwnRecords {
    const events = (): readonly CloudEvent[] => this.#events(stamp, ids);
    const writeTo = (writer: OwnRecordWriter): void => {
      if (stamp === null) this.#writeShort(writer, ids);
      else for (const event of events()) writer.addEvent(event);
    };
    return { count: this.size, writeTo, events };
  }

  #writeShort(writer: OwnRecordWriter, ids: RecordIds): void {
    writer.begin(ids);
    for (const [lead, { changes }] of this.#tables)
      writer.addEntries(lead, changes instanceof Map ? [...changes.values()] : changes);
  }

  #events(stamp: RecordStamp | null, { prefix, first }: RecordIds): CloudEvent[] {
    const records: CloudEvent[] = [];
    for (const [lead, { changes }] of this.#tables) {
      for (const { key, value } of changes.values()) {
        const data: unknown = value instanceof EntryText ? JSON.parse(value.text) : value;
        const id = prefix + (first + records.length);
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

function leadOf({ partition, operator }: ChangedTable): string {
  return `[${partition},${JSON.stringify(operator)},`;
}

function byKey(table: JoinedTable): Map<string, TableChange> {
  if (table.changes instanceof Map) return table.changes;
  const joined = new Map<string, TableChange>();
  join(joined, table.changes);
  table.changes = joined;
  return joined;
}

function growthOf(joined: ReadonlyMap<string, TableChange>, changes: readonly TableChange[]): number {
  let more = 0;
  for (let at = 0; at < changes.length; at += 1) {
    const { key, value } = changes[at] as TableChange;
    const earlier = joined.get(key);
    if (earlier === undefined) more += 1;
    else if (earlier.isNew && value === undefined) more -= 1;
  }
  return more;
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
  let count = 0;
  for (const { changes } of tables) count += changes.length;
  return count;
}
