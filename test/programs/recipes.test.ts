/** Each example of a stream gets the events of its table, one by one, and writes what that row shows. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Plugin } from 'threadkeeper/plugin';
import { testTopology, VirtualClock } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { makePageProject, readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/recipes');

/** The service that a recipe calls. It runs on the test's virtual clock, so it has no socket. */
let rates: () => Promise<Response>;
const realFetch = globalThis.fetch;
t.before.each(() => {
  rates = async () => Response.json(1.25);
  globalThis.fetch = () => rates();
});
t.after.each(() => {
  globalThis.fetch = realFetch;
});

const PAGES = [
  'docs/recipes.md',
  'docs/windows.md',
  'docs/joins-and-windows.md',
  'docs/reference/joins-and-windows.md',
  'docs/reference/live-tables.md',
  'docs/reference/time.md',
];
/** A definition or an rc file, and the table that has to follow it. */
const EXAMPLE = /^```(js|json)\n([\s\S]+?)^```\n\n((?:\|.+\n)*)/gm;

const cellsOf = (row: string) =>
  row
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim());
const spansOf = (cell = '') => [...cell.matchAll(/`(.+?)`/g)].map(([, span = '']) => span);
const valuesOf = (cell?: string) => spansOf(cell).map((span): unknown => JSON.parse(span));
const timeOf = (cell = '') => new Date(`${cell.includes(' ') ? cell.replace(' ', 'T') : `2023-05-01T${cell}`}Z`);

async function loadDefinition(code: string) {
  const project = makePageProject({ text: '', files: new Map([['example.mjs', code]]) });
  const example = await import(pathToFileURL(join(project.path, 'example.mjs')).href).finally(() => project.remove());
  return { handlers: Object.values<Plugin>(example) };
}

/** The clock follows the rows, as it would live. */
async function playTable(config: object, table: string): Promise<void> {
  const [header = [], , ...rows] = table.trim().split('\n').map(cellsOf);
  const firstOutput = header.findIndex((cell) => cell.startsWith('→'));
  const isShown = rows.some((row) => valuesOf(row.at(-1)).length > 0);
  assert.ok(isShown && firstOutput > 0, 'a table with the input and the output follows the example');

  const clock = new VirtualClock(timeOf(rows[0]?.[0]).getTime());
  const topology = await testTopology({ ...config, clock });
  try {
    for (const row of rows) {
      const [time, key] = [timeOf(row[0]), row[1]];
      await topology.advance(Math.max(0, time.getTime() - clock.now()));
      const type = row[header.indexOf('type')] ?? 'example';
      const event = { type, time: time.toISOString(), ...(key && { partitionkey: key }) };
      for (const [at, [topic]] of header.slice(0, firstOutput).map(spansOf).entries())
        for (const data of valuesOf(row[at])) await topology.publish(topic ?? '', { ...event, data });
      for (let at = firstOutput; at < header.length; at += 1) {
        const [output = '', field = ''] = spansOf(header[at]);
        const found = output.includes('/')
          ? [propertiesOf(await topology.stateOf(output, key ?? ''))[field]]
          : topology.events(output).map(({ event }) => event.data);
        assert.equal(found, valuesOf(row[at]), `at ${row[0]}`);
      }
      topology.forget();
    }
    assert.equal(topology.deadLetters(), []);
  } finally {
    await topology.close();
  }
}

for (const path of PAGES) {
  const [introduction = '', ...sections] = readPage(path).text.split('\n## ');
  const [, opening] = /`(import .+?)`/.exec(introduction) ?? [];
  for (const section of sections) {
    for (const [, language, code = '', table = ''] of section.matchAll(EXAMPLE)) {
      t(`${path}, ${section.split('\n')[0]}: the pipeline writes what the table shows`, async () => {
        await playTable(language === 'js' ? await loadDefinition(`${opening};\n${code}`) : JSON.parse(code), table);
      });
    }
  }
}

t('docs/importing.md: a reprocess turns its history into the rows that it shows', async () => {
  const { text, files } = readPage('docs/importing.md');
  const [hourly] = JSON.parse(files.get('.threadkeeperrc.json') ?? '').pipelines;
  const history = (text.match(/^\{"specversion".+$/gm) ?? []).map((line) => JSON.parse(line));
  const clock = new VirtualClock(Date.parse('2026-05-01T00:00Z'));
  const topology = await testTopology({ propagator: 'log', pipelines: [hourly], clock });
  try {
    await topology.publish('readings', [{ type: 'reading', partitionkey: 'hall', data: { wh: 1 } }, ...history]);
    await topology.reprocess('hourly', { countLate: true });
    await topology.catchUp('hourly');
    const hours = topology.events('hours').map(({ event }) => propertiesOf(event.data));
    const rows = hours.map(({ key, start, wh }) => `| ${key} | ${start} | ${wh} |`);
    assert.equal(rows.sort(), text.match(/^\| \w+ \| 2026.+$/gm));
  } finally {
    await topology.close();
  }
});

t('docs/recipes.md: the service call survives an outage of a minute', async () => {
  const [, code] = /## A service call[\s\S]+?```js\n([\s\S]+?)```/.exec(readPage('docs/recipes.md').text) ?? [];
  const topology = await testTopology(
    await loadDefinition(`import { definePipeline } from 'threadkeeper/streams';\n${code}`),
  );
  const usual = rates;
  const refused = () => Promise.reject(new TypeError('fetch failed'));
  const overloaded = async () => new Response('', { status: 503 });
  try {
    for (const [n, outage] of [refused, overloaded].entries()) {
      rates = outage;
      await topology.publish('payments', {
        type: 'payment',
        partitionkey: 'shop',
        data: { cents: 400 * (n + 1), currency: 'GBP' },
      });
      await topology.advance(30_000);
    }
    assert.equal(topology.events('euros'), []);
    rates = usual;
    await topology.advance(60_000);
    assert.equal([topology.events('euros').map(({ event }) => event.data), topology.deadLetters()], [[500, 1000], []]);
  } finally {
    await topology.close();
  }
});

t.run();
