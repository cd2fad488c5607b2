/** Each recipe of docs/recipes.md gets the events of its table, one by one, and writes what that row shows. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { testTopology } from 'threadkeeper/testing';
import { makePageProject, readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/recipes');

const [introduction = '', ...sections] = readPage('docs/recipes.md').text.split('\n## ');
const [, opening] = /`(import .+?)`/.exec(introduction) ?? [];

const cellsOf = (row: string) => row.split('|').slice(1, -1);
const spansOf = (cell = '') => [...cell.matchAll(/`(.+?)`/g)].map(([, span = '']) => span);
const valuesOf = (cell?: string) => spansOf(cell).map((span): unknown => JSON.parse(span));

for (const section of sections) {
  t(`${section.split('\n')[0]}: the pipeline writes what the table shows`, async () => {
    const [, code] = /^```js\n([\s\S]+?)^```$/m.exec(section) ?? [];
    const [header = [], , ...rows] = (section.match(/^\|.+$/gm) ?? []).map(cellsOf);
    const inputs = header.flatMap(spansOf);
    const output = inputs.pop() ?? '';
    assert.ok(rows.some((row) => valuesOf(row.at(-1)).length > 0));

    const project = makePageProject({ text: '', files: new Map([['recipe.mjs', `${opening};\n${code}`]]) });
    const recipe = await import(pathToFileURL(join(project.path, 'recipe.mjs')).href).finally(() => project.remove());
    const topology = await testTopology({ handlers: [recipe.default] });
    try {
      for (const [minute = '', key = '', ...cells] of rows) {
        const time = `2023-05-01T${minute.trim()}:00Z`;
        const event = { type: 'example', time, ...(key.trim() !== '' && { partitionkey: key.trim() }) };
        for (const [at, topic] of inputs.entries())
          for (const data of valuesOf(cells[at])) await topology.publish(topic, { ...event, data });
        const written = topology.events(output).map(({ event }) => event.data);
        assert.equal(written, valuesOf(cells.at(-1)), `at ${time}`);
        topology.forget();
      }
      assert.equal(topology.deadLetters(), []);
    } finally {
      await topology.close();
    }
  });
}

t.run();
