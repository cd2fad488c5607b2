/** The SQL tables and their summaries: their columns, how far they are, and their first rows. The page takes no SQL. */

import type { JSX } from 'preact';
import type { TableStatus } from '#core/events/tables/status.js';
import { useAnswer } from './requests.js';
import { linkTo, type ViewProps } from './route.js';
import { Badge, Count, Excerpt, Facts, Heading, Pending, Problem, Table } from './widgets.js';

const REFRESH_MS = 2000;
const ROWS_SHOWN = 20;

type Part = TableStatus['summaries'][number];

export function TablesView({ params: { name } }: ViewProps): JSX.Element {
  const { answer, problem } = useAnswer<readonly TableStatus[]>('tables.list', {}, { everyMs: REFRESH_MS });
  for (const table of answer ?? []) {
    const part = [table, ...table.summaries].find((one) => one.name === name);
    if (part !== undefined) return <OneTable key={name} table={table} part={part} />;
  }
  const missing = answer === null || name === undefined ? null : `There is no table ${name}.`;
  return (
    <>
      <Heading title="SQL tables" />
      <Pending answer={answer} problem={problem ?? missing} />
      {answer !== null && (
        <Table
          caption="SQL tables"
          heads={['Table', 'From', 'State', 'Rows', 'Lag', 'Columns', 'Summaries']}
          numbers={[3, 4]}
          keys={answer.map((table) => table.name)}
          empty="No SQL tables. Declare one with defineTable, or in the tables section of your configuration."
          rows={answer.map((table) => [
            <Links key="name" parts={[table]} />,
            table.from,
            <State key="state" table={table} />,
            <Count key="rows" value={table.rows} />,
            <Count key="lag" value={table.lag} />,
            table.columns.map((column) => column.name).join(', '),
            <Links key="summaries" parts={table.summaries} />,
          ])}
        />
      )}
    </>
  );
}

/** @param part  the table itself, or one of its summaries */
function OneTable({ table, part }: { readonly table: TableStatus; readonly part: Part }): JSX.Element {
  const { from, rows, lag, summaries, invalid } = table;
  const lagFact = ['Lag', <Count key="lag" value={lag} />] as const;
  const facts =
    part === table
      ? ([
          ['From', from],
          ['Rows', <Count key="rows" value={rows} />],
          lagFact,
          ['Summaries', <Links key="summaries" parts={summaries} />],
        ] as const)
      : ([['Summary of', <Links key="table" parts={[table]} />], lagFact] as const);
  return (
    <>
      <Heading
        title={part.name}
        parent={{ title: 'SQL tables', href: linkTo('tables') }}
        badge={<State table={table} />}
      />
      <Problem text={table.problem ?? null} />
      <Facts facts={facts} />
      {invalid !== undefined && (
        <p>
          <Badge tone="warn">invalid rows</Badge> Some values do not fit their columns, such as {invalid.columns}
          {invalid.key !== null && ` of key ${invalid.key}`}.
        </p>
      )}
      <h2>First rows</h2>
      {table.state === 'ready' ? <FirstRows part={part} /> : <p class="quiet">They appear once the table is ready.</p>}
      <h2>Columns</h2>
      <Table caption="Columns" heads={['Column', 'Type']} rows={part.columns.map(({ name, type }) => [name, type])} />
    </>
  );
}

interface Rows {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly unknown[])[];
}

function FirstRows({ part: { name, columns } }: { readonly part: Part }): JSX.Element {
  const { answer, problem } = useAnswer<Rows>('tables.rows', { name, limit: ROWS_SHOWN }, { everyMs: REFRESH_MS });
  return (
    <>
      <Pending answer={answer} problem={problem} />
      {answer !== null && (
        <Table
          caption={`First rows of ${name}`}
          heads={answer.columns}
          numbers={columns.flatMap(({ type }, at) => (type === 'integer' || type === 'real' ? at : []))}
          empty="No rows."
          rows={answer.rows.map((row) => row.map((cell, at) => <Value key={at} cell={cell} />))}
        />
      )}
    </>
  );
}

function Value({ cell }: { readonly cell: unknown }): JSX.Element {
  return cell === null ? <span class="quiet">NULL</span> : <Excerpt value={cell} />;
}

function State({ table: { state, progress } }: { readonly table: TableStatus }): JSX.Element {
  const share = progress?.total ? ` ${Math.floor((100 * progress.done) / progress.total)} %` : '';
  const tones = { unused: 'quiet', ready: 'good', building: 'busy', stopped: 'bad' } as const;
  return <Badge tone={tones[state]}>{state === 'building' ? state + share : state}</Badge>;
}

function Links({ parts }: { readonly parts: readonly Part[] }): JSX.Element {
  if (parts.length === 0) return <span class="quiet">–</span>;
  return (
    <span>
      {parts.map(({ name }, at) => [
        at > 0 && ', ',
        <a key={name} href={linkTo('tables', { name })}>
          {name}
        </a>,
      ])}
    </span>
  );
}
