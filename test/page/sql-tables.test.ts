/** The SQL tables on a read-only page, in a real browser. */

import type { Page } from 'playwright-core';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/sql-tables');
const MARKUP = '<img src=x onerror=alert(1)>';
const flight = (partitionkey: string, data: unknown) => ({ type: 'flight', partitionkey, data });

let looking: Looking;
let served: Served;

t.before(async () => {
  const columns = { carrier: 'text', delay: 'integer', gone: 'boolean' };
  const flights = { rows: 'latest', columns, summaries: { by_carrier: { by: ['carrier'], sum: ['delay'] } } };
  served = await servePage({ propagator: 'log', ensemble: { ui: { port: 0, readOnly: true } }, tables: { flights } });
  await served.runtime.publish('flights', [
    flight('f1', { carrier: MARKUP, delay: 5, gone: true }),
    flight('f2', { carrier: 'UA', delay: 'late' }),
  ]);
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

async function shows(page: Page, table: string, pattern: RegExp): Promise<void> {
  await eventually(async () => {
    const rows = await page.getByRole('table', { name: table, exact: true }).getByRole('row').allInnerTexts();
    assert.match(rows.map((row) => row.replace(/\s+/g, ' ').trim()).join('\n'), pattern);
    return true;
  });
}

t('it lists each table, and follows the first rows of a table and of its summary', async () => {
  const page = await looking.at(`${served.address}#/tables`);
  await shows(page, 'SQL tables', /^flights flights ready 2 0 key, carrier, delay, gone, time, invalid by_carrier$/m);
  await lookAt(page, 'sql-tables');
  await assertAccessible(page);

  await page.getByRole('link', { name: 'flights' }).click();
  await shows(page, 'Columns', /^delay integer$/m);
  await shows(page, 'First rows of flights', /^f1 <img src=x onerror=alert\(1\)> 5 true \S+Z NULL$/m);
  await page.getByText('such as delay of key f2').waitFor();
  await lookAt(page, 'sql-table');
  await assertAccessible(page);
  await served.runtime.publish('flights', flight('f2', { carrier: 'UA', delay: 7 }));
  await shows(page, 'First rows of flights', /^f2 UA 7 NULL/m);

  await page.getByRole('link', { name: 'by_carrier' }).click();
  await shows(page, 'First rows of by_carrier', /^UA 1 7 1$/m);
});

t('a link to a table that is gone says so', async () => {
  const page = await looking.at(`${served.address}#/tables?name=planes`);
  assert.is(await page.getByRole('alert').innerText(), 'There is no table planes.');
});

t.run();
