/** A table that a deploy adds gets its past in a real app, wherever its steps run. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { assert, suite } from '../../support/suite.ts';
import { makeProject } from '../../support/threaded-project.ts';

const t = suite('scenario/streams/added-in-apps', { timeoutMs: 300_000 });

const OLD = `from('in').keep({ name: 'last' });`;
const SUMS = `from('in').scan((sum, value) => sum + value, 0, { name: 'sum' }).keep({ name: 'sums' });`;
const TOTAL = `from('in').keyBy(() => 'all').scan((sum, value) => sum + value, 0, { name: 'whole' }).keep({ name: 'total' });`;

const MAIN = `import { app } from './app.mjs';
const [value, ...tables] = process.argv.slice(2);
await app.publish('in', ['a', 'b'].map((partitionkey) => ({ type: 't', partitionkey, data: Number(value) })));
await app.catchUp('flow');
const rows = [];
for (const table of tables)
  for await (const { key, state, partial } of app.states('flow/' + table)) rows.push(key + ' ' + state + (partial ? '?' : ''));
console.log(rows.join());
await app.stop();`;

for (const [name, threads, hasOwnThread] of [
  ['ownThread', 0, true],
  ['threads', 1, false],
] as const)
  t(`with ${name}, added tables get the past, also one that makes the definition merge`, async () => {
    const project = makeProject();
    const deploy = async (steps: string, ...args: readonly string[]): Promise<string> => {
      project.write({
        'flow.mjs': `import { definePipeline } from 'threadkeeper/streams';
export default definePipeline('flow', (from) => { ${steps} }, { threads: ${threads}, file: import.meta.url });`,
        'app.mjs': `import { defineApp } from 'threadkeeper';
import flow from './flow.mjs';
const config = { ensemble: { dataDir: './data' } };
export const app = defineApp({ handlers: [flow], log() {}, config, ownThread: ${hasOwnThread} && import.meta.url });`,
        'main.mjs': MAIN,
      });
      const options = { cwd: project.path, timeout: 90_000 };
      return (await promisify(execFile)(process.execPath, ['main.mjs', ...args], options)).stdout.trim();
    };
    try {
      await deploy(OLD, '1');
      assert.is(await deploy(OLD + SUMS, '2', 'sums'), 'a 3,b 3');
      assert.is(await deploy(OLD + SUMS + TOTAL, '4', 'sums', 'total'), 'a 7,b 7,all 14');
    } finally {
      project.remove();
    }
  });

t.run();
