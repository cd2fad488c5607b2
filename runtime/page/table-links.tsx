/** Links from the opening view to the kept tables. It is apart from those, whose code loads only when you open one. */

import type { JSX } from 'preact';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { Icon } from './icons.js';
import { linkTo } from './route.js';

const LINKS_SHOWN = 12;

export function TableLinks({ pipelines }: { readonly pipelines: readonly PipelineCard[] }): JSX.Element | null {
  const all = pipelines.flatMap(({ name, tables = [] }) => tables.map((table) => ({ name, table })));
  if (all.length === 0) return null;
  return (
    <section class="card table-links" aria-label="Links to tables">
      <b>Kept tables</b>
      {all.slice(0, LINKS_SHOWN).map(({ name, table }) => (
        <a key={tableNameOf(name, table)} href={linkTo('pipelines', { name, table: table.name })}>
          <Icon name={table.hasHistory ? 'history' : 'table'} />
          {tableNameOf(name, table)}
        </a>
      ))}
      {all.length > LINKS_SHOWN && <span class="quiet">and {all.length - LINKS_SHOWN} more</span>}
    </section>
  );
}

export function tableNameOf(pipeline: string, { name }: { readonly name: string }): string {
  return name === '' ? pipeline : `${pipeline}/${name}`;
}
