/** A table of the opening view. You can filter and sort it, and it begins with the problems and a screenful of rows. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { HealthBadge, rankOf } from './health.js';
import { linkTo, useAddress } from './route.js';
import { Badge, Field, type Sorting, Table } from './widgets.js';

const FIRST_ROWS = 12;
const MORE_ROWS = 100;
const BACKLOG_MS = 10_000;
const FILTERED_FROM = 6;
const [NAME, HEALTH, FIGURES] = [0, 1, 2];

export interface PipelineRow {
  readonly card: PipelineCard;
  /** Shown in place of its health. */
  readonly note?: string | undefined;
  readonly figures: readonly (readonly [value: number | null, cell: ComponentChildren])[];
}

interface PipelineTableProps {
  readonly caption: string;
  /** The head of the first column, and those of the figures. */
  readonly subject: string;
  readonly heads: readonly string[];
  readonly rows: readonly PipelineRow[];
}

export function PipelineTable({ caption, subject, heads, rows }: PipelineTableProps): JSX.Element | null {
  const [filter, setFilter] = useAddress(`find${subject}`);
  const [rowsMax, setRowsMax] = useState(FIRST_ROWS);
  const sorting = useSorting(`sort${subject}`, [subject, 'Health', ...heads]);
  if (rows.length === 0) return null;
  const found = rows.filter(({ card }) => card.name.toLowerCase().includes(filter.trim().toLowerCase()));
  const sign = sorting.order === 'ascending' ? 1 : -1;
  const shown = found.sort((a, b) => sign * compare(a, b, sorting.column) || compare(a, b, NAME)).slice(0, rowsMax);
  const more = Math.min(MORE_ROWS, found.length - shown.length);
  return (
    <div class="overview">
      {(rows.length >= FILTERED_FROM || filter !== '') && (
        <header>
          <h2>
            {caption} <span class="quiet">{rows.length.toLocaleString()}</span>
          </h2>
          <Field label="Filter by name" type="search" value={filter} onValue={setFilter} />
        </header>
      )}
      <Table
        caption={caption}
        heads={[subject, 'Health', ...heads]}
        numbers={heads.map((_, at) => FIGURES + at)}
        keys={shown.map(({ card }) => card.name)}
        sorting={sorting}
        empty="No name matches."
        rows={shown.map(cellsOf)}
      />
      {more > 0 && (
        <button type="button" class="small" onClick={() => setRowsMax(rowsMax + MORE_ROWS)}>
          Show {more} more
        </button>
      )}
    </div>
  );
}

function cellsOf({ card, note, figures }: PipelineRow): readonly ComponentChildren[] {
  return [
    <a key="name" href={linkTo('pipelines', { name: card.name })}>
      {card.name}
    </a>,
    note === undefined ? (
      <HealthBadge key="health" pipeline={card} />
    ) : (
      <Badge key="health" tone="quiet">
        {note}
      </Badge>
    ),
    ...figures.map(([, cell]) => cell),
  ];
}

/** The first click on a figure puts the largest first, and the second one reverses that. */
function useSorting(address: string, heads: readonly string[]): Sorting {
  const [sort, setSort] = useAddress(address);
  const isAscending = !sort.startsWith('-');
  const found = heads.indexOf(sort.replace(/^-/, ''));
  const column = found < 0 ? HEALTH : found;
  return {
    column,
    order: isAscending ? 'ascending' : 'descending',
    onColumn: (next) => setSort(`${(next === column ? isAscending : next >= FIGURES) ? '-' : ''}${heads[next]}`),
  };
}

function compare(a: PipelineRow, b: PipelineRow, column: number): number {
  if (column === NAME) return a.card.name.localeCompare(b.card.name, undefined, { numeric: true });
  if (column === HEALTH) return rankOf(a.card) - rankOf(b.card) || interestOf(b) - interestOf(a);
  const figureOf = ({ figures }: PipelineRow): number => figures[column - FIGURES]?.[0] ?? -1;
  return figureOf(a) - figureOf(b);
}

/** Orders the rows without a finding. A short wait does not count, so that rows don't jump around. */
function interestOf({ card: { work }, note }: PipelineRow): number {
  if ((work.oldestWaitingMs ?? 0) > BACKLOG_MS) return 3;
  if (work.failed > 0) return 2;
  return note === undefined ? 1 : 0;
}
