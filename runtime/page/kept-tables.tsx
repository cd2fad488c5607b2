/** What a stream keeps: a kept table for each `keep`, and charts of one key's history. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { Opener } from './action.js';
import { BackfillForm, BackfillStatus, isBackfilling } from './backfill.js';
import { WindowsChart } from './chart.js';
import { CsvExport } from './kept-export.js';
import { columnsOf, fieldsOfValues, isRecord, type Order, Values } from './kept-values.js';
import { KeyLink } from './key-search.js';
import { usePages } from './pages.js';
import { useAnswer, useSettled } from './requests.js';
import { linkHere, linkTo, useAddress, type ViewProps } from './route.js';
import { tableNameOf } from './table-links.js';
import { Badge, boundText, countText, Field, Instant, Pending } from './widgets.js';

const KEYS_SHOWN = 10;
const WINDOWS_SHOWN = 100;
const WHOLE_VALUE = 'value';
const REFRESH_MS = 1000;
/** A sorted page reads all keys, so a large table refreshes less often. */
const SORTED_KEYS_PER_MS = 50;

type Params = ViewProps['params'];

interface KeptTablesProps extends Pick<ViewProps, 'params' | 'refresh'> {
  readonly pipeline: PipelineCard;
}

export function KeptTables({ pipeline, params, refresh }: KeptTablesProps): JSX.Element | null {
  const { name, tables = [], notices = [] } = pipeline;
  const [typed, setTyped] = useAddress('prefix');
  const prefix = useSettled(typed);
  const chosen = tables.find((one) => one.name === params.table) ?? tables.find((one) => one.name === '') ?? tables[0];
  if (chosen === undefined) return null;
  const table = tableNameOf(name, chosen);
  // A stream has one backfill at a time.
  const isBusy = isBackfilling(name) || notices.some(({ code }) => code === 'backfilling');
  return (
    <section class="kept" aria-label="Kept tables">
      <header>
        <h2>{tables.length === 1 ? 'Kept table' : 'Kept tables'}</h2>
        <ul class="tabs" aria-label="Tables">
          {tables.map((one) => (
            <li key={one.name}>
              <a
                href={linkTo('pipelines', {
                  ...params,
                  prefix,
                  table: one.name,
                  sort: null,
                  keyPage: null,
                  windowPage: null,
                })}
                aria-current={one === chosen || undefined}
              >
                {one.name || name}
              </a>
            </li>
          ))}
        </ul>
        <Field label="Key begins with" type="search" value={typed} onValue={setTyped} />
        <Opener label="Backfill" title={`Backfill ${table}`} disabled={isBusy}>
          {(close) => <BackfillForm table={table} onClose={close} onChange={refresh} />}
        </Opener>
      </header>
      <BackfillStatus pipeline={name} />
      <KeptTableView key={table} table={table} hasHistory={chosen.hasHistory} prefix={prefix} params={params} />
    </section>
  );
}

interface Marked {
  readonly partial?: true | undefined;
}

function withMark(head: JSX.Element, { partial }: Marked): JSX.Element {
  if (!partial) return head;
  return (
    <>
      {head}{' '}
      <span title="This value may lack events. A backfill makes it whole.">
        <Badge tone="warn">partial</Badge>
      </span>
    </>
  );
}

interface KeptTableViewProps {
  readonly table: string;
  readonly hasHistory: boolean;
  readonly prefix: string;
  readonly params: Params;
}

function KeptTableView({ table, hasHistory, prefix, params }: KeptTableViewProps): JSX.Element {
  const [sort, setSort] = useAddress('sort');
  const { orderBy, ...order } = orderIn(sort);
  const { reverse } = order;
  const keys = useAnswer<number>('keys.count', { pipeline: table }, { everyMs: REFRESH_MS }).answer;
  const everyMs = Math.max(REFRESH_MS, orderBy === undefined ? 0 : (keys ?? 0) / SORTED_KEYS_PER_MS);
  const { items, isFirst, problem, pager } = usePages<Marked & { readonly key: string; readonly state?: unknown }>(
    'keys.states',
    { pipeline: table, prefix, limit: KEYS_SHOWN, orderBy, reverse },
    { everyMs, address: 'keyPage' },
  );
  const onOrder = (next: Order): void => {
    const isWholeValue = next.field === WHOLE_VALUE && items?.some(({ state }) => !isRecord(state));
    setSort(`${next.reverse ? '-' : ''}${isWholeValue ? WHOLE_VALUE : next.field === null ? '' : `.${next.field}`}`);
  };
  const charted = params.key ?? items?.[0]?.key;
  const headOf = (key: string) =>
    hasHistory ? (
      <a href={linkHere({ key, windowPage: null })} aria-current={key === charted || undefined}>
        {key}
      </a>
    ) : (
      <KeyLink name={key} />
    );
  const fields = fieldsOfValues(items?.map(({ key, state }) => ({ key, value: state })) ?? []);
  const rows = items?.map(({ key, partial }, at) => ({
    id: key,
    head: withMark(headOf(key), { partial }),
    fields: fields[at] ?? new Map(),
  }));
  const empty = prefix === '' ? 'No key has a value.' : 'No key begins with this.';
  return (
    <>
      <Pending answer={items} problem={problem} />
      {rows !== undefined && (
        <Values
          caption={table}
          head="Key"
          rows={rows}
          empty={isFirst ? empty : 'No more keys.'}
          sorted={{ order, onOrder }}
        />
      )}
      <div class="actions pager">
        <small>
          {keys !== null && countText(keys, 'key')}
          {keys !== null && prefix !== '' && ' in all'}
        </small>
        <CsvExport table={table} prefix={prefix} />
      </div>
      {pager}
      {hasHistory && charted !== undefined && <KeyHistory key={charted} table={table} name={charted} />}
    </>
  );
}

/** The address has `.total` for a field, `value` for a value without fields, or nothing for the key. A `-` in front reverses it. */
function orderIn(sort: string): Order & { readonly orderBy?: string | true } {
  const reverse = sort.startsWith('-');
  const by = sort.slice(Number(reverse));
  if (by === WHOLE_VALUE) return { field: WHOLE_VALUE, reverse, orderBy: true };
  if (!by.startsWith('.')) return { field: null, reverse };
  // The process looks for a field with that very name first.
  return { field: by.slice(1), reverse, orderBy: by.slice(1).replace(/^"(.*\..*)"$/, '$1') };
}

function KeyHistory({ table, name: key }: { readonly table: string; readonly name: string }): JSX.Element {
  const request = { pipeline: table, key, limit: WINDOWS_SHOWN, reverse: true };
  const { items, isFirst, problem, pager } = usePages<Marked & { readonly name: string; readonly value: unknown }>(
    'keys.history',
    request,
    { address: 'windowPage' },
  );
  const [wantsList, setWantsList] = useState(false);
  const fields = fieldsOfValues(items?.map(({ value }) => ({ key, value })) ?? []);
  const rows = (items ?? []).map(({ name, partial }, at) => {
    const [startMs = 0] = name.split('/').map(Date.parse);
    const head = withMark(<Instant ms={startMs} textOf={boundText} />, { partial });
    return { id: name, startMs, head, fields: fields[at] ?? new Map() };
  });
  const charted = columnsOf(rows).numeric.filter((field) => field !== 'revision');
  const partials = items?.filter(({ partial }) => partial).length ?? 0;
  const windows = [...rows].reverse();
  const valuesOf = (field: string) =>
    windows.map(({ fields }) => fields.get(field)).map((value) => (typeof value === 'number' ? value : null));
  return (
    <section aria-label="History">
      <header>
        <h3>
          History of <KeyLink name={key} /> {items !== null && <small>{countText(rows.length, 'window')}</small>}{' '}
          {partials > 0 && <Badge tone="warn">{partials} partial</Badge>}
        </h3>
        {charted.length > 0 && (
          <button type="button" class="link" aria-expanded={wantsList} onClick={() => setWantsList(!wantsList)}>
            {wantsList ? 'Hide the windows' : 'List the windows'}
          </button>
        )}
      </header>
      <Pending answer={items} problem={problem} />
      <div class="charts">
        {charted.map((field, at) => (
          <WindowsChart key={`${at} ${field}`} title={field} position={at} windows={windows} values={valuesOf(field)} />
        ))}
      </div>
      {items !== null && (wantsList || charted.length === 0) && (
        <Values
          caption={`Windows of ${key}`}
          head="Window"
          rows={rows}
          empty={isFirst ? 'This key has no windows.' : 'No older windows.'}
        />
      )}
      {pager}
    </section>
  );
}
