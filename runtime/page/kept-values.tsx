/** Shows kept values of any shape as a table, with a column for each field. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { boundText, Instant, msOfTime, type Sorting, Table } from './widgets.js';

const COLUMNS_MAX = 24;
const PLACES_SHOWN = 3;
const CHARS_MAX = 200;
/** A window adds these to the user's fields. They come last. */
const OF_WINDOW = ['start', 'end', 'final', 'revision'];
const ZONE = new Intl.DateTimeFormat(undefined, { timeZoneName: 'short' });

type Fields = ReadonlyMap<string, unknown>;

export interface ValueRow {
  readonly id: string;
  /** The first cell. */
  readonly head: ComponentChildren;
  readonly fields: Fields;
}

type Field = readonly [path: readonly string[], value: unknown];

/**
 * The fields of each value. A nested object gives fields such as `value.sum`, and what is no object has the one field `value`.
 * If a field's own name is `value.sum` too, that one gets quotes.
 */
export function fieldsOfValues(
  values: readonly { readonly key: string; readonly value: unknown }[],
): readonly Fields[] {
  const all = values.map(({ key, value }) =>
    fieldsIn(value).filter(([path, one]) => path.join() !== 'key' || one !== key),
  );
  const quoted = (path: readonly string[]) =>
    path.map((part) => (/[."]/.test(part) ? JSON.stringify(part) : part)).join('.');
  const meanings = new Map<string, Set<string>>();
  for (const [path] of all.flat())
    meanings.set(path.join('.'), (meanings.get(path.join('.')) ?? new Set<string>()).add(quoted(path)));
  const nameOf = (path: readonly string[]) =>
    meanings.get(path.join('.'))?.size === 1 ? path.join('.') : quoted(path);
  return all.map((fields) => new Map(fields.map(([path, value]) => [nameOf(path), value])));
}

function fieldsIn(value: unknown): readonly Field[] {
  if (!isRecord(value)) return value === undefined ? [] : [[['value'], value]];
  return Object.entries(value).flatMap(([name, field]): readonly Field[] => {
    const inner = isRecord(field) ? Object.entries(field) : [];
    if (inner.length === 0 || inner.length > COLUMNS_MAX / 2) return [[[name], field]];
    return inner.map(([part, one]) => [[name, part], one]);
  });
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
        rows={rows.map((row) => [row.head, ...names.map((name) => cellOf(name, row.fields.get(name)))])}
        empty={empty}
        {...(sorting && { sorting })}
      />
      {omitted > 0 && <p class="quiet">Only the first {COLUMNS_MAX} fields are shown. A key's screen has all.</p>}
    </>
  );
}

function cellOf(name: string, value: unknown): ComponentChildren {
  if (value === undefined || value === null) return <span class="quiet">–</span>;
  if (typeof value === 'number') return String(value);
  if (isRanking(value)) return <Ranking places={value} />;
  // Other text is the user's, and stays as it is.
  const ms = (name === 'start' || name === 'end') && String(value).endsWith('Z') ? msOfTime(value) : null;
  return ms === null ? <Cut value={value} /> : <Instant ms={ms} textOf={withZone} />;
}

function withZone(ms: number): string {
  const zone = ZONE.formatToParts(ms).find(({ type }) => type === 'timeZoneName');
  return `${boundText(ms)} ${zone?.value}`;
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
