/** An upgrade takes over the pipelines that the last one has left, and repeats no step for the others (E122). */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CATALOG_PATH } from '../../core/events/plan/catalog.ts';
import { DATA_FORMAT, formatChildOf } from '../../core/events/topics/data-format.ts';
import type { Client } from '../../runtime/client/client.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/upgrade-remainder');
const pathOf = (format: number): string => `${CATALOG_PATH}/${formatChildOf(format)}`;
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

/** Data with the pipelines `done` and `left`, and these znodes of formats. A step of format 18 refuses each `replay` that it gets. */
async function dataWith(remainders: Readonly<Record<number, object>>) {
  const { path: cwd, remove } = makeTemporaryDirectory('upgrade-remainder');
  cleanUps.push(remove);
  writeFileSync(join(cwd, 'rows.csv'), 'time,v\n2020-01-01,a\n');
  const run = async (options: object, act?: (client: Client) => Promise<void>): Promise<void> => {
    const generator = { use: 'replay', options: { file: 'rows.csv', type: 'row', ...options } };
    const pipelines = ['done', 'left'].map((name) => ({ name, topic: name, generator }));
    const config = { ensemble: { replicas: 1, clientPort: 0, dataDir: 'data' }, propagator: 'log', pipelines };
    const runtime = await start({ config, cwd, env: {}, log() {} });
    cleanUps.push(() => runtime.close());
    await act?.(runtime.client());
    await runtime.stop();
  };
  await run({}, async (client) => {
    await client.delete(pathOf(DATA_FORMAT));
    for (const [format, remainder] of Object.entries(remainders))
      await client.create(pathOf(Number(format)), JSON.stringify(remainder));
  });
  const refused = () =>
    run({}).then(
      () => [],
      (error: unknown) => String(error).match(/(?<=pipeline )\w+(?=: generator\.options\.ifReplayed)/g) ?? error,
    );
  return { run, refused };
}

const leaving = (...earlier: string[]) => ({ isFirst: false, earlier });

for (const [what, remainders, expected] of [
  ['format 17', { 17: {} }, ['done', 'left']],
  ['format 18 with one pipeline left', { 18: leaving('left') }, ['left']],
  ['format 19 with one pipeline left', { 19: leaving('left') }, ['left']],
  ['format 19 that has finished what 18 had left', { 18: leaving('left'), 19: leaving() }, []],
] as const)
  t(`after ${what}, the steps of format 18 get ${expected.join(' and ') || 'nothing'}, and only once`, async () => {
    const { run, refused } = await dataWith(remainders);
    assert.equal(await refused(), expected);
    await run({ ifReplayed: 'skip' });
    assert.equal(await refused(), []);
  });

t.run();
