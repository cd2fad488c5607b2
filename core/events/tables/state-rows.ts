/** Turns the stored text of a key or a window into a row, so that only the writer's thread has to parse it. */

import { propertiesOf } from '../../kit/properties.ts';
import { parseState } from '../state/key-record.ts';
import { isPartialRecord, windowIn } from '../state/partial-mark.ts';
import type { StorePosition } from '../state/store-trust.ts';
import { cellsOf, type Row } from './rows.ts';
import type { TableSpec } from './spec.ts';

const READERS = {
  /** The record of a handler's key. */
  record: (text: string) => ({ value: parseState(text) }),
  /** The record of a kept table's key. */
  kept: (text: string) => ({
    value: propertiesOf(parseState(text)).value ?? undefined,
    partial: isPartialRecord(text),
  }),
  /** An entry of a history. */
  window: (text: string) => windowIn(JSON.parse(text)),
  /** What a handler's view shows. */
  shown: (text: string) => ({ value: JSON.parse(text) }),
} satisfies Record<string, (text: string) => Value>;

interface Value {
  /** Undefined deletes the row. */
  readonly value?: unknown;
  readonly partial?: boolean;
}

export interface StateText extends Pick<Row, 'key' | 'start' | 'end'> {
  readonly form: keyof typeof READERS;
  /** Null deletes the row. */
  readonly text: string | null;
}

/** Where a table is in the state topic. It has all records up to the anchor, and none after `unreadId`. */
export interface StatePosition extends StorePosition {
  readonly form: StateText['form'];
}

export function rowOfState(spec: TableSpec, { form, text, ...place }: StateText): Row {
  const { value, partial = false }: Value = text === null ? {} : READERS[form](text);
  const invalid: string[] = [];
  const cells = value === undefined ? null : cellsOf(spec, value, { ...place, partial: Number(partial) }, invalid);
  return { ...place, cells, invalid };
}
