/** examples/flights as its README says. */

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { assertAccessible, lookAt } from '../page/browser.ts';
import { hasBrowser, Looking } from '../page/looking.ts';
import { eventually } from '../support/eventually.ts';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/flights', { timeoutMs: 180_000 });
const EXAMPLE = fileURLToPath(packageUrl('examples/flights'));
const OSLO = { destination: '<b>Oslo', plane: 'N7', scheduled: '2027-01-03T15:10:00Z', delay: 240, gate: 'B4' };
const { path: cwd, remove } = makePageProject({ text: '', files: new Map() });
let service: ThreadkeeperProcess | undefined;
let url = '';

/** It kills the one before. */
async function restart(...args: string[]): Promise<void> {
  await service?.kill9();
  const started = new ThreadkeeperProcess(args, { cwd, main: 'main.mjs', env: { PORT: '0' } });
  service = started;
  await eventually(() => started.stdout.includes('the board is at'), { withinMs: 60_000 });
  url = /(?<=the board is at )\S+/.exec(started.stdout)?.[0] ?? '';
}

const put = (path: string, row: unknown) => fetch(url + path, { method: 'PUT', body: JSON.stringify(row) });

/** The first result of a live query that matches. */
async function liveResult(name: string, matches: (rows: Record<string, unknown>[]) => boolean) {
  let text = '';
  for await (const part of (await fetch(`${url}/live`)).body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += part;
    const results = [...text.matchAll(new RegExp(`^event: ${name}\ndata: (.*)\n\n`, 'gm'))];
    const found = results.map(([, json = '']) => JSON.parse(json)).find(matches);
    if (found !== undefined) return found;
  }
  return assert.unreachable(`the stream has ended:\n${text}`);
}

t.before(async () => {
  cpSync(EXAMPLE, cwd, { recursive: true, filter: (path) => path !== join(EXAMPLE, 'data') });
  await restart();
});

t.after(async () => {
  await service?.kill9();
  remove();
});

t('the board follows both sides of its join, corrections and deletions', async () => {
  assert.match(await (await put('/flights/UA15', OSLO)).text(), '"delay":240');
  await put('/flights/UA16', { ...OSLO, delay: 500 });
  await put('/flights/UA17', { ...OSLO, delay: 30 });
  assert.is((await liveResult('delayed', () => true))[0].maker, null);
  const changed = liveResult('delayed', (rows) => rows.length === 2 && rows[1]?.delay === 10);
  await put('/planes/N7', { maker: 'Boeing', seats: 250 });
  assert.is((await fetch(`${url}/flights/UA16`, { method: 'DELETE' })).status, 204);
  await put('/flights/UA17', { ...OSLO, delay: 10 });
  const [worst] = await changed;
  assert.equal(worst, { flight: 'UA15', destination: '<b>Oslo', departs: '10:10:00', delay: 240, maker: 'Boeing' });
  assert.equal(await liveResult('makers', () => true), [{ maker: 'Boeing', flights: 2, seats: 500, delay: 125 }]);
});

t('it refuses what is no row, and names a value that does not fit', async () => {
  for (const body of ['{', 'null', JSON.stringify({ long: 'x'.repeat(20_000) })])
    assert.is((await fetch(`${url}/flights/a`, { method: 'PUT', body })).status, 400);
  for (const path of ['/flights/UA16', '/_tables/a']) assert.is((await fetch(url + path)).status, 404);
  assert.match(await (await put('/planes/N8', { seats: 'many' })).text(), '"invalid":"seats"');
});

t('after a kill, a new column has the past too', async () => {
  const file = join(cwd, 'app.mjs');
  writeFileSync(file, readFileSync(file, 'utf8').replace("plane: 'text',", "$& gate: 'text',"));
  await restart('--simulate');
  assert.match(await (await fetch(`${url}/flights/UA15`)).text(), '"gate":"B4"');
  await liveResult('delayed', (rows) => rows.length === 10);
});

if (hasBrowser)
  t('the page shows a change without a reload, and text as text', async () => {
    const looking = await Looking.begin();
    try {
      const page = await looking.at(url);
      await page.getByRole('cell', { name: 'Embraer' }).first().waitFor();
      await put('/flights/UA18', { ...OSLO, destination: '<i>Bergen', delay: 300 });
      await page.getByRole('cell', { name: '<i>Bergen' }).waitFor();
      await lookAt(page, 'flights');
      await assertAccessible(page);
    } finally {
      await looking.end();
    }
  });

t.run();
