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
  'docs/joins.md',
  'docs/operators.md',
  'docs/kept-tables.md',
  'test/programs/more-recipes.md',
];
const OPENING = "import { definePipeline } from 'threadkeeper/streams';\n";
/** A stream or an rc file, and the table that has to follow it. */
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
async function playTable(config: object, table: string, section = ''): Promise<void> {
  const [header = [], , ...rows] = table.trim().split('\n').map(cellsOf);
  const firstOutput = header.findIndex((cell) => cell.startsWith('→'));
  const isShown = rows.some((row) => valuesOf(row.at(-1)).length > 0);
  assert.ok(isShown && firstOutput > 0, 'a table with the input and the output follows the example');

  // Without idleMs, a row without an event lets the time pass only after events that have no time of their own.
  const showsSilence =
    !section.includes('idleMs') && rows.some((row) => row.slice(2, firstOutput).every((cell) => cell === ''));
  const clock = new VirtualClock(timeOf(rows[0]?.[0]).getTime());
  const topology = await testTopology({ ...config, clock });
  try {
    for (const row of rows) {
      const [time, key] = [timeOf(row[0]), row[1]];
      await topology.advance(Math.max(0, time.getTime() - clock.now()));
      const type = row[header.indexOf('type')] ?? 'example';
      const isOwnTime = !showsSilence || time.getTime() < clock.now();
      const event = { type, ...(isOwnTime && { time: time.toISOString() }), ...(key && { partitionkey: key }) };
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
    const causes = topology.deadLetters().map(({ setAside, cause }) => setAside?.cause ?? cause.message);
    assert.equal(causes, section.includes('is *late*') ? ['late'] : []);
  } finally {
    await topology.close();
  }
}

for (const path of PAGES) {
  const { text, files } = readPage(path);
  const saved = [...files.values()];
  for (const section of text.split('\n## ').slice(1)) {
    for (const [, language, code = '', table = ''] of section.matchAll(EXAMPLE)) {
      // The files of a project have tests of their own.
      if (saved.includes(code)) continue;
      t(`${path}, ${section.split('\n')[0]}: the pipeline writes what the table shows`, async () => {
        await playTable(language === 'js' ? await loadDefinition(OPENING + code) : JSON.parse(code), table, section);
      });
    }
  }
}

t('docs/recipes.md: each payment gets the limit that the znode had at its time, also in a reprocess', async () => {
  const { text, files } = readPage('docs/recipes.md');
  const [, table = ''] = /## A setting from a znode[\s\S]+?\n((?:\|.+\n)+)/.exec(text) ?? [];
  const [, , ...rows] = table.trim().split('\n').map(cellsOf);
  const { topics, pipelines } = JSON.parse(files.get('.threadkeeperrc.json') ?? '');
  const clock = new VirtualClock(timeOf(rows[0]?.[0]).getTime());
  const stream = await loadDefinition(files.get('large.mjs') ?? '');
  const topology = await testTopology({ ...stream, topics, pipelines: pipelines.slice(1), clock });
  const takeAlerts = async () => {
    await topology.advance(10_000);
    const alerts = topology.events('alerts').map(({ event }) => event.data);
    topology.forget();
    return alerts;
  };
  const pay = (data: unknown) => topology.publish('payments', { type: 'payment', partitionkey: 'ada', data });
  try {
    for (const [time, , limit, payment, alerts] of rows) {
      await topology.advance(timeOf(time).getTime() - clock.now());
      for (const value of spansOf(limit)) await topology.znodes.put('/limit', value);
      for (const cents of valuesOf(payment)) await pay(cents);
      assert.equal(await takeAlerts(), valuesOf(alerts), `at ${time}`);
    }
    await topology.reprocess('large');
    assert.equal(await takeAlerts(), [700]);

    await topology.znodes.remove('/limit');
    await topology.advance(1000);
    for (const cents of [950, 1001]) await pay(cents);
    assert.equal([await takeAlerts(), topology.deadLetters()], [[1001], []], 'the default applies again');
  } finally {
    await topology.close();
  }
});

t('docs/changing-streams.md: a reprocess counts the imported history in its hours', async () => {
  const lines = readPage('docs/changing-streams.md').text.match(/^\{"specversion".+$/gm) ?? [];
  const window = { tumbling: { sizeMs: 3_600_000 }, aggregates: { wh: { by: 'sum', of: 'data.wh' } } };
  const hourly = { name: 'hourly', topic: 'readings', operators: [{ use: 'window', options: window }], to: 'hours' };
  const clock = new VirtualClock(Date.parse('2026-05-01T00:00Z'));
  const topology = await testTopology({ propagator: 'log', pipelines: [hourly], clock });
  try {
    const live = { type: 'reading', partitionkey: 'hall', data: { wh: 1 } };
    await topology.publish('readings', [live, ...lines.map((line) => JSON.parse(line))]);
    await topology.reprocess('hourly', { countLate: true });
    await topology.catchUp('hourly');
    const hours = topology.events('hours').map(({ event }) => propertiesOf(event.data));
    assert.equal(hours.map(({ key, start, wh }) => `${key} ${start} ${wh}`).sort(), [
      'attic 2026-02-01T00:00:00.000Z 7',
      'hall 2026-02-01T00:00:00.000Z 12',
    ]);
  } finally {
    await topology.close();
  }
});

t('docs/recipes.md: the service call survives an outage of a minute', async () => {
  const [, code] = /## A service call[\s\S]+?```js\n([\s\S]+?)```/.exec(readPage('docs/recipes.md').text) ?? [];
  const topology = await testTopology(await loadDefinition(OPENING + code));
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
