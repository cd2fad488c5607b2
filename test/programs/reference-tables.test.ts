/** The reference shows single steps with a table of input and output. Each step gets that input, and emits that output. */

import { definePipeline, type Stream } from 'threadkeeper/streams';
import { testTopology } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/reference tables');

const STREAMS = 'docs/reference/streams.md';
const timeOf = (cell = '') => new Date(`2023-05-01T${cell}Z`).toISOString();
const dataOf = (word = '') => (/^\d+$/.test(word) ? Number(word) : word);

/** The rows of the first table after these words. */
function rowsAfter(path: string, words: string): string[][] {
  const [, rest = ''] = readPage(path).text.split(words);
  const rows = (/(?:^\|.+\n)+/m.exec(rest)?.[0] ?? '').trim().split('\n').slice(2);
  assert.ok(rows.length > 0, `${path} has a table after "${words}"`);
  return rows.map((row) => row.split('|').map((cell) => cell.trim())).map((cells) => cells.slice(1, -1));
}

/** An input such as `price 4` is the data 4, with the type `price`. @returns what each row has written to the topic `out` */
async function play(config: object, rows: readonly string[][], topicOf: (type: string) => string) {
  const topology = await testTopology(config);
  try {
    const outputs: unknown[][] = [];
    for (const [time, input = ''] of rows) {
      const [data, type = 'number'] = input.split(' ').reverse();
      await topology.publish(topicOf(type), { type, time: timeOf(time), partitionkey: 'k', data: dataOf(data) });
      outputs.push(topology.events('out').map(({ event }) => event.data));
      topology.forget();
    }
    return outputs;
  } finally {
    await topology.close();
  }
}

type Combine = (left: Stream<unknown>, right: Stream<unknown>) => Stream<unknown>;

const JOINS: readonly (readonly [code: string, left: string, right: string, combine: Combine])[] = [
  [
    "orders.join(payments, { withinMs: 600_000, unmatched: 'left' })",
    'order',
    'payment',
    (orders, payments) => orders.join(payments, { withinMs: 600_000, unmatched: 'left' }),
  ],
  ['sales.lookup(prices)', 'sale', 'price', (sales, prices) => sales.lookup(prices)],
  ['usage.combineLatest(limits)', 'usage', 'limit', (usage, limits) => usage.combineLatest(limits)],
];

for (const [code, left, right, combine] of JOINS) {
  t(`${code} emits the pairs of its table`, async () => {
    const rows = rowsAfter(STREAMS, code);
    const definition = definePipeline('example', (from) => combine(from(left), from(right)).to('out'));
    const shown = rows.map(([, , output = '']) =>
      [...output.matchAll(/`\{ left: (\w+), right: (\w+) \}`/g)].map(([, one, other]) => ({
        left: dataOf(one),
        right: other === 'null' ? null : dataOf(other),
      })),
    );
    assert.equal(await play({ handlers: [definition] }, rows, (type) => type), shown);
  });
}

t('a tumbling window emits the total of its table', async () => {
  const rows = rowsAfter(STREAMS, "aggregate({ total: { by: 'sum', of: (n) => n } })");
  const definition = definePipeline('example', (from) =>
    from('numbers')
      .window({ tumbling: { sizeMs: 60_000 } })
      .aggregate({ total: { by: 'sum', of: Number } })
      .to('out'),
  );
  const shown = rows.map(([, , output = '']) =>
    [...output.matchAll(/`total: (\d+)`, for (\S+) to (\S+), with `final: true`/g)].map(([, total, start, end]) => ({
      key: 'k',
      start: timeOf(start),
      end: timeOf(end),
      final: true,
      total: Number(total),
    })),
  );
  assert.equal(await play({ handlers: [definition] }, rows, () => 'numbers'), shown);
});

for (const [column, history] of [{}, { historyMs: 86_400_000 }].entries()) {
  t(`lookup with ${JSON.stringify(history)} gives each sale the row of its table`, async () => {
    const rows = rowsAfter('docs/reference/operators.md', '## Rows that change');
    const operators = [{ use: 'lookup', options: { table: { part: 'type', is: 'price' }, as: 'row', ...history } }];
    const config = { pipelines: [{ name: 'example', topic: 'in', operators, to: 'out' }] };
    const sales = rows.map(([time = '', input = '']) => [time, input === 'sale' ? 'sale A' : input]);
    const found = (await play(config, sales, () => 'in')).map((outputs) => outputs.map((one) => propertiesOf(one).row));
    assert.equal(
      found.map((prices) => prices.join()),
      rows.map((row) => row[2 + column]),
    );
  });
}

t.run();
