/** What a definition keeps, in a real browser. */

import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { definePipeline } from '../../plugins/streams/index.ts';
import { at, numbers, SUM, TEN_SECONDS } from '../scenario/streams/support.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/live-tables');
const MARKUP = '<script>?&';

const board = definePipeline('board', (from) => {
  const values = from(numbers)
    .mapAsync(async (value) => value)
    .tap(() => {});
  const tens = values
    .window(TEN_SECONDS, { early: true })
    .aggregate({ ...SUM, top: { by: 'top', of: (value) => `<b>${value}` } });
  tens.keep({ name: 'tens', historyMs: 86_400_000 });
  tens.map(({ sum }) => `sum ${sum}`).keep({ name: 'words', historyMs: 86_400_000 });
  values
    .window({ sliding: { sizeMs: 1000 } })
    .aggregate(SUM)
    .keep({ name: 'now' });
  values
    .groupBy(() => 'all')
    .aggregate(SUM)
    .keep({ name: 'groups' });
});
const shapes = definePipeline('shapes', (from) => from('shapes').keep());
const sales = definePipeline('sales', (from) => from('sales').keep({ name: 'last' }));
/** `KEYS=100000` plays the real size. */
const KEYS = Number(process.env.KEYS ?? 2500);

let looking: Looking;
let served: Served;

t.before(async () => {
  served = await servePage({
    propagator: 'log',
    ensemble: { ui: { port: 0, readOnly: true } },
    pipelines: [board, shapes, sales],
  });
  const past = Array.from({ length: 120 }, (_, n) => at(10 * n, 'ada', n - 50));
  await served.runtime.publish(numbers, [...past, ...[1, 2, 3, 4, 4].map((n) => at(1190, MARKUP, n))]);
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

const open = (query: string) =>
  looking.at(`${served.address}#/pipelines?${query}`, { timezoneId: 'UTC', locale: 'en-US' });

async function shows(page: Page, table: string, ...patterns: readonly RegExp[]): Promise<void> {
  await eventually(async () => {
    const rows = await page.getByRole('table', { name: table, exact: true }).getByRole('row').allInnerTexts();
    for (const pattern of patterns)
      assert.match(rows.map((row) => row.replace(/\s+/g, ' ').trim()).join('\n'), pattern);
    return true;
  });
}

t('each keep has a table that follows its values, and each key a history', async () => {
  const page = await open('name=board');
  await shows(
    page,
    'Steps',
    /^mapAsync.* 125 125 0 of 16 calls/m,
    /^tap.* 125 125$/m,
    /^sliding.* 125 244 \d+ entries/m,
    /^groupBy.* 125 125 \d+ entries/m,
  );
  await shows(
    page,
    'board/tens',
    /^Key sum top start end final\n<script>\?& 14 <b>4 2 <b>1 1 <b>2 1 1 more Dec 31, 2023 00:19:50/,
  );
  await page.getByRole('button', { name: '1 more' }).click();
  await page.getByText('<b>3').waitFor();
  const history = page.getByRole('region', { name: 'History' });
  await history.getByRole('heading', { name: `History of ${MARKUP} 1 window` }).waitFor();

  await page.getByRole('link', { name: 'ada' }).click();
  await history.getByText('00:19:50 69').waitFor();
  await served.runtime.publish(numbers, at(1191, 'ada', 10));
  await shows(page, 'board/tens', /^ada 79 /m);
  await history.getByText('00:19:50 79').waitFor();
  await history.locator('canvas').waitFor();
  await assertAccessible(page);
  await lookAt(page, 'live-tables');
  await history.getByRole('button', { name: 'Next' }).click();
  await history.getByText('00:03:10 -31').waitFor();
  await history.getByRole('button', { name: 'List the windows' }).click();
  await shows(page, 'Windows of ada', /^Dec 31, 2023 -50 /m);

  await page.getByRole('link', { name: 'words' }).click();
  await shows(page, 'Windows of ada', /^Window value\n.*00:19:50 sum 79\n/);
  await page.getByRole('link', { name: 'groups', exact: true }).click();
  await shows(page, 'board/groups', /^Key sum\nall 14$/);
  assert.is(await history.count(), 0);
  await page.context().close();
});

t('the opening view links to each table, and its graph has no internal node', async () => {
  const page = await open('');
  await page.locator(`[data-edge="topic:${numbers.name} pipeline:board"]`).waitFor({ state: 'attached' });
  const nodes = await page.locator('.node b').allInnerTexts();
  assert.equal(nodes.sort(), ['board', numbers.name, 'sales', 'sales', 'shapes', 'shapes']);
  const links = page.getByRole('region', { name: 'Links to tables' }).getByRole('link');
  assert.equal(await links.allInnerTexts(), [
    'board/tens',
    'board/words',
    'board/now',
    'board/groups',
    'shapes',
    'sales/last',
  ]);
  await assertAccessible(page);
  await links.getByText('board/groups').click();
  await shows(page, 'board/groups', /^Key sum\nall /);
  await page.context().close();
});

t('a table without a name takes values of any shape, has pages and a search, and loses a deleted key', async () => {
  const page = await open('name=shapes');
  await shows(page, 'shapes', /No key has a value/);
  const wide = Object.fromEntries(Array.from({ length: 30 }, (_, n) => [`f${n}`, 'x'.repeat(500)]));
  const values = [0.00001234, [1, null], { at: { x: 1 }, key: 'own', Key: false }, ...Array(7).fill('text'), wide];
  await served.runtime.publish(
    'shapes',
    values.map((value, n) => at(0, `k${n.toString(16)}`, value)),
  );
  await shows(page, 'shapes', /^Key value at.x key Key\nk0 0.00001234 – – –\nk1 \[1,null\] – – –\nk2 – 1 own false\n/);
  await page.getByText('11 keys').waitFor();
  await page.getByRole('button', { name: 'value' }).click();
  await shows(page, 'shapes', /^k9 text.*\nk0 0.00001234/m);
  await page.getByRole('button', { name: 'Key', exact: true }).first().click();
  await shows(page, 'shapes', /^Key .*\nk0 /);
  await page.getByRole('button', { name: 'Next' }).click();
  await page.getByText('Only the first 24 fields').waitFor();
  await lookAt(page, 'live-tables-wide');
  await page.getByLabel('Key begins with').fill('k3');
  await shows(page, 'shapes', /^Key value\nk3 text$/);
  await served.runtime.publish('shapes', at(1, 'k3', null));
  await shows(page, 'shapes', /No key begins with this/);
});

t('a click sorts all keys while they change, and a download is complete or fails', async () => {
  const sale = (key: string, cents: number, note = '') => at(0, key, { total: { cents }, note });
  const all = Array.from({ length: KEYS }, (_, n) => sale(`k${n}`, (n * 7919) % KEYS));
  await served.runtime.publish('sales', all);
  await served.runtime.catchUp('sales');
  const page = await open('name=sales');
  await page.getByText(`${KEYS.toLocaleString('en-US')} keys`).waitFor();
  const changing = setInterval(() => void served.runtime.publish('sales', all.slice(0, 100)), 100);
  const largest = (from: number) => Array.from({ length: 10 }, (_, n) => `\\S+ ${from - n}.*`).join('\n');
  try {
    await page.getByRole('button', { name: 'total.cents' }).click();
    await shows(page, 'sales/last', new RegExp(`^Key total.cents note\n${largest(KEYS - 1)}$`));
    await served.runtime.publish('sales', sale('=1+1', KEYS, 'a "b", c'));
    await shows(page, 'sales/last', new RegExp(`^Key total.cents note\n${largest(KEYS)}$`));
    await assertAccessible(page);
    await lookAt(page, 'live-tables-sorted');
    await page.getByRole('button', { name: 'Next' }).click();
    await shows(page, 'sales/last', new RegExp(`note\n${largest(KEYS - 10)}$`));
    await page.getByRole('button', { name: 'total.cents' }).click();
    await shows(page, 'sales/last', /note\nk0 0\n/);
  } finally {
    clearInterval(changing);
  }

  const download = page.getByRole('button', { name: 'Download CSV' });
  const [file] = await Promise.all([page.waitForEvent('download'), download.click()]);
  const lines = readFileSync(await file.path(), 'utf8').split('\n');
  assert.equal(lines.slice(0, 3), ['\ufeffkey,total.cents,note', `'=1+1,${KEYS},"a ""b"", c"`, 'k0,0,""']);
  assert.equal([file.suggestedFilename(), lines.length], ['sales-last.csv', KEYS + 3]);

  const saved: unknown[] = [];
  page.on('download', (one) => saved.push(one));
  await page.route('**/api/keys.states', (route) =>
    route.request().postDataJSON().after ? route.fulfill({ body: '{"entries":[' }) : route.fallback(),
  );
  await download.click();
  await page.getByText('The export failed, so no file was saved').waitFor();
  assert.equal(saved, []);
  await page.context().close();
});

t.run();
