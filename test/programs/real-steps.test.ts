/**
 * The manual's tests of jobs and workflows, with a query to a real server before each job, step and undo. `REPEATS=50` repeats them.
 *
 * Calls such as `start` and `cancel` do not wait for real work, so each gets the `advance(0)` that docs/testing.md#how-a-topology-differs-from-production advises, unless the clock moves next.
 */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { defineJob, defineWorkflow, type ProvidedContext, type StepOptions } from 'threadkeeper/workflow';
import { runExample } from '../support/doc-examples/run-example.ts';
import { manualPages, readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/real-steps');
const REPEATS = Number(process.env.REPEATS ?? 2);
const PAGES = manualPages().filter((path) => /\/(job|workflow|schedules|runs)/.test(path));
const RESPONSE_MS = 5;
const server = createServer((socket) => setTimeout(() => socket.end('ok'), RESPONSE_MS));
let queries = 0;

t.before(async () => void (await once(server.listen(0, '127.0.0.1'), 'listening')));
t.after(async () => void (await once(server.close(), 'close')));

function afterQuery<Args extends unknown[]>(act: (...args: Args) => unknown) {
  return async (...args: Args): Promise<unknown> => {
    queries += 1;
    await once(connect((server.address() as AddressInfo).port, '127.0.0.1').resume(), 'close');
    return await act(...args);
  };
}

function withQueries(context: ProvidedContext): object {
  const step = (name: string, action: () => unknown, options: StepOptions = {}) =>
    context.step(name, afterQuery(action), options.undo ? { ...options, undo: afterQuery(options.undo) } : options);
  return { ...context, step };
}

interface Definition {
  readonly name: string;
  run(event: unknown, context: object): Promise<unknown>;
}

const names = {
  queryingJob: (job: Definition) => defineJob({ ...job, run: afterQuery(job.run) }),
  queryingWorkflow: (flow: Definition) =>
    defineWorkflow({ ...flow, run: (event, context) => flow.run(event, withQueries(context)) }),
};

for (const file of PAGES) {
  const { text } = readPage(file);
  for (const { index, 1: shown = '' } of text.matchAll(/^```js\n([\s\S]*?)^```$/gm)) {
    if (!shown.includes('testTopology(') || !/defineJob\(|\bstep\(/.test(shown)) continue;
    const line = text.slice(0, index).split('\n').length + 1;
    const code = shown
      .replace(/define(Job|Workflow)\(/g, 'querying$1(')
      .replace(
        /^(\S.*\.(?:start|send|cancel|retry)\(.*\);)(?!.*\n.*\.(?:advance|result)\()/gm,
        '$1 await topology.advance(0);',
      );
    t(`${file}:${line}: the program passes ${REPEATS} times, with the same number of queries`, async () => {
      const counts = new Set<number>();
      for (let round = 0; round < REPEATS; round += 1) {
        queries = 0;
        await runExample({ file, line, code }, { names, address: '' });
        counts.add(queries);
      }
      assert.ok(counts.size === 1 && !counts.has(0), `queries: ${[...counts]}`);
    });
  }
}

t.run();
