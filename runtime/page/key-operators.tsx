/** What the operators of one pipeline hold for a key: open windows with their results so far, rows, waiting events and entries. */

import type { JSX } from 'preact';
import type { InspectedRow, InspectedState } from '#runtime/streams/operators/inspection.js';
import { linkTo } from './route.js';
import { Badge, timeText } from './widgets.js';

export function HeldByOperators({
  pipeline,
  held,
}: {
  readonly pipeline: string;
  readonly held: InspectedState;
}): JSX.Element {
  const rows = held.rows.map(byStep);
  const operators = [...new Set(rows.map(({ operator }) => operator))];
  return (
    <article class="card part" aria-label={`Operators of ${pipeline}`}>
      <header>
        <h3>
          <a href={linkTo('pipelines', { name: pipeline })}>{pipeline}</a>
        </h3>
        <small>what its steps hold</small>
      </header>
      {operators.map((operator) => (
        <section key={operator} class="block" aria-label={operator}>
          <h4>{operator}</h4>
          <ul class="list holdings">
            {rows
              .filter((row) => row.operator === operator)
              .map((row) => (
                <Row key={[row.partition, row.kind, row.name, row.start, row.end].join()} row={row} />
              ))}
          </ul>
        </section>
      ))}
      {held.notes.map((note) => (
        <p key={note} class="block quiet">
          {note[0]?.toUpperCase() + note.slice(1)}.
        </p>
      ))}
    </article>
  );
}

/** A stream is one operator, which puts the step's name before the kind of each row. */
function byStep(row: InspectedRow): InspectedRow {
  const [, step, kind] = (row.operator === 'steps' && /^(\S+): (.+)$/.exec(row.kind)) || [];
  return step === undefined || kind === undefined ? row : { ...row, operator: step, kind };
}

function Row({ row: { kind, name, start, end, value } }: { readonly row: InspectedRow }): JSX.Element {
  const [from, to] = [start, end].map((time) => (time === undefined ? '' : timeText(Date.parse(time))));
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  return (
    <li>
      <p class="what">
        <Badge tone={kind.endsWith('partial') ? 'warn' : 'quiet'}>{kind}</Badge> {name !== undefined && <b>{name} </b>}
        <small title={[start, end].filter(Boolean).join(' to ')}>{to === '' ? from : `${from} to ${to}`}</small>
      </p>
      <ul class="list labels">
        {(isObject ? Object.entries(value) : [['', value] as const]).map(([field, one]) => (
          <li key={field} class="quiet">
            {field} <b>{JSON.stringify(one)}</b>
          </li>
        ))}
      </ul>
    </li>
  );
}
