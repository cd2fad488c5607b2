/** Shows kept values of any shape as a table, with a column for each field. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { boundText, Instant, type Sorting, Table } from './widgets.js';

const COLUMNS_MAX = 24;
const PLACES_SHOWN = 3;
const CHARS_MAX = 200;
/** A window adds these to the user's fields. They come last. */
const OF_WINDOW = ['start', 'end', 'final', 'revision'];
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z$/;

type Fields = ReadonlyMap<string, unknown>;

export interface ValueRow {
  readonly id: string;
  /** The first cell. */
  readonly head: ComponentChildren;
  readonly fields: Fields;
}

/** A nested object gives fields such as `value.sum`. What is no object has the one field `value`. */
export function fieldsOfValue(key: string, value: unknown): Fields {
  if (!isRecord(value)) return new Map(value === undefined ? [] : [['value', value]]);
  const fields = new Map<string, unknown>();
  for (const [name, field] of Object.entries(value)) {
    const inner = isRecord(field) ? Object.entries(field) : [];
    if (inner.length === 0 || inner.length > COLUMNS_MAX / 2) fields.set(name, field);
    else for (const [part, one] of inner) fields.set(`${name}.${part}`, one);
  }
  if (fields.get('key') === key) fields.delete('key');
  return fields;
}

export function columnsOf(rows: readonly ValueRow[]) {
  const all = [...new Set(rows.flatMap(({ fields }) => [...fields.keys()]))];
  const names = all.sort((a, b) => OF_WINDOW.indexOf(a) - OF_WINDOW.indexOf(b)).slice(0, COLUMNS_MAX);
  const numeric = names.filter((name) => rows.some(({ fields }) => typeof fields.get(name) === 'number'));
  return { names, numeric, omitted: all.length - names.length };
}

interface ValuesProps {
  readonly caption: string;
  readonly head: string;
  readonly rows: readonly ValueRow[];
  readonly empty: string;
  /** Makes the heads buttons. The caller sorts the rows. */
  readonly sorted?: { readonly order: Order; readonly onOrder: (order: Order) => void };
}

export interface Order {
  /** Null for the first column. */
  readonly field: string | null;
  readonly reverse: boolean;
}

export function Values({ caption, head, rows, empty, sorted }: ValuesProps): JSX.Element {
  const { names, numeric, omitted } = columnsOf(rows);
  const fields = [null, ...names];
  const sorting: Sorting | undefined = sorted && {
    column: fields.indexOf(sorted.order.field),
    order: sorted.order.reverse ? 'descending' : 'ascending',
    onColumn(column) {
      const field = fields[column] ?? null;
      const beginsWithLargest = field !== null && numeric.includes(field);
      sorted.onOrder({ field, reverse: field === sorted.order.field ? !sorted.order.reverse : beginsWithLargest });
    },
  };
  return (
    <>
      <Table
        caption={caption}
        heads={[head, ...names]}
        numbers={numeric.map((name) => 1 + names.indexOf(name))}
        keys={rows.map(({ id }) => id)}
        rows={rows.map((row) => [row.head, ...names.map((name) => cellOf(row.fields.get(name)))])}
        empty={empty}
        {...(sorting && { sorting })}
      />
      {omitted > 0 && <p class="quiet">Only the first {COLUMNS_MAX} fields are shown. A key's screen has all.</p>}
    </>
  );
}

function cellOf(value: unknown): ComponentChildren {
  if (value === undefined || value === null) return <span class="quiet">–</span>;
  if (typeof value === 'number') return String(value);
  if (isRanking(value)) return <Ranking places={value} />;
  const ms = typeof value === 'string' && ISO_TIME.test(value) ? Date.parse(value) : Number.NaN;
  return Number.isNaN(ms) ? <Cut value={value} /> : <Instant ms={ms} textOf={boundText} />;
}

function Cut({ value }: { readonly value: unknown }): JSX.Element {
  const text = (typeof value === 'string' ? value : JSON.stringify(value)).slice(0, CHARS_MAX);
  return (
    <span class="cut" title={text}>
      {text}
    </span>
  );
}

/** An item of the aggregate `top`. */
interface Place {
  readonly value: unknown;
  readonly total: number;
}

function Ranking({ places }: { readonly places: readonly Place[] }): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const most = places[0]?.total || 1;
  return (
    <div class="ranking">
      <ol>
        {(isOpen ? places : places.slice(0, PLACES_SHOWN)).map(({ value, total }, at) => (
          <li key={at} style={{ '--share': `${(100 * total) / most}%` }}>
            <Cut value={value} /> {total}
          </li>
        ))}
      </ol>
      {places.length > PLACES_SHOWN && (
        <button type="button" class="link" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {isOpen ? 'Fewer' : `${places.length - PLACES_SHOWN} more`}
        </button>
      )}
    </div>
  );
}

function isRanking(value: unknown): value is readonly Place[] {
  const isPlace = (one: unknown) =>
    isRecord(one) && Object.keys(one).join() === 'value,total' && typeof one.total === 'number';
  return Array.isArray(value) && value.length > 0 && value.every(isPlace);
}

export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
