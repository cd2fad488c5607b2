/** A framework keeps a visitor's cookies in an `AsyncLocalStorage`. No handler may see them. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/async-context');
const visitor = new AsyncLocalStorage<string>();

for (const entry of ['start', 'defineApp'] as const) {
  for (const propagator of ['memory', 'log']) {
    t(
      `with ${entry} and ${propagator}, a handler has the context of neither the import, the start nor the call`,
      async () => {
        const library = await visitor.run('importer', () => import('threadkeeper'));
        const { defineHandler } = await import('threadkeeper/plugin');
        const seen: unknown[] = [];
        const look = (): void => void seen.push(visitor.getStore());
        const handler = defineHandler({
          name: 'jobs',
          create() {
            look();
            return { handle: look, close: look };
          },
        });
        const ensemble = { inMemory: true, replicas: 1, clientPort: null };
        const config = { ensemble, propagator, pipelines: [{ name: 'jobs', topic: 'jobs', handler }] };
        const runtime = await visitor.run('ada', async () => library[entry]({ config, log() {} }));
        await visitor.run('bob', async () => {
          await runtime.request('jobs', { type: 'job' });
          await runtime.request('jobs', { type: 'job' });
          await runtime.close();
          assert.is(visitor.getStore(), 'bob');
        });
        assert.equal(seen, [undefined, undefined, undefined, undefined]);
      },
    );
  }
}

t.run();
