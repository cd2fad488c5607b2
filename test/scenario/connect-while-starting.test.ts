/** The page's port opens before the pipelines run. */

import { start } from 'threadkeeper';
import { connectRuntime, RuntimeConnectionError } from 'threadkeeper/client';
import { defineHandler } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/connect while starting');

t('while the pipelines start, the process counts as away, so no call bypasses them', async () => {
  const port = await findFreePortRun(1);
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  const slow = {
    use: defineHandler({ name: 'slow', create: () => released.then(() => ({ handle: () => {} })) }),
    threads: 0,
  };
  const ensemble = { inMemory: true, replicas: 1, clientPort: 0, ui: { port } };
  const starting = start({
    config: { ensemble, pipelines: [{ name: 'p', topic: 'clicks', handler: slow }] },
    log: () => {},
  });
  const connect = (connectTimeoutMs: number) => connectRuntime(`http://127.0.0.1:${port}`, { connectTimeoutMs });
  const publishing = connect(120_000).then((remote) =>
    remote.publish('clicks', { type: 'click' }).finally(() => remote.close()),
  );
  const isStarting = (error: unknown) =>
    error instanceof RuntimeConnectionError && /have not started/.test(error.message);
  try {
    await eventually(() => connect(0).then((remote) => remote.close().then(() => false), isStarting));
    release();
    await publishing;
    assert.is((await starting).pipelines.status().topics[0]?.published, 1);
  } finally {
    release();
    await (await starting).close();
  }
});

t.run();
