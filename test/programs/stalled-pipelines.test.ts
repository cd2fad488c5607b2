/** A pipeline that is not moving says why: in `status`, the metrics and, where it needs help, `/readyz`. */

import { defineGenerator, defineHandler, UnavailableError } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/stalled pipelines');

let running: Runtime | null = null;
t.after.each(async () => await running?.close());

async function begin(pipeline: object) {
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, adminPort: 0 };
  const pipelines = [{ name: 'billing', topic: 'orders', ...pipeline }];
  const runtime = await start({ config: { ensemble, pipelines }, log: () => undefined });
  running = runtime;
  const [replica] = (await runtime.status()).replicas;
  const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${replica?.adminPort}${path}`);
  return {
    runtime,
    get,
    status: async () => (await typeCommand(['status', '--client-port', String(replica?.clientPort)])).stdout,
    // A busy main thread may miss its time to report on pipelines.
    until: (path: string, text: RegExp) => eventually(async () => text.test(await (await get(path)).text())),
  };
}

t(
  'a target that is away shows in status and the metrics, keeps /readyz at 200, and is forgotten once it is back',
  async () => {
    let isAway = true;
    const handle = () => {
      if (isAway) throw new UnavailableError('no database');
      return { state: 1, timers: { later: { afterMs: 3_600_000 } } };
    };
    const use = defineHandler({
      name: 'bill',
      state: true,
      concurrency: 4,
      create: () => ({ handle, onTimer: handle }),
    });
    const { runtime, get, status, until } = await begin({ handler: { use, threads: 0, retry: { maxDelayMs: 100 } } });
    await runtime.publish('orders', [{ type: 'order', partitionkey: 'ada' }]);
    await until('/metrics', /^threadkeeper_pipeline_stalled\{.*cause="target-away"\} 1$/m);
    assert.match(await status(), /\nbilling is not moving \(target-away\): .*no database/);
    await until('/readyz?verbose', /\[\+\] pipeline billing ok/);
    assert.is((await get('/readyz')).status, 200);

    isAway = false;
    await until('/metrics', /^threadkeeper_pipeline_timers\{.*\} 1$/m);
    await until('/metrics', /^threadkeeper_pipeline_stalled\{.*\} 0$/m);
    const shown = await status();
    assert.match(shown, /running +retrying +stored +keys +timers +oldest +calls +per call\n/);
    assert.match(shown, /\nbilling +0 of 4 +0 +0 +1 +1 +- +\d+ +[\d.]+ m?s\n/);
    assert.not.match(shown, /not moving/);
  },
);

t('a generator that has failed for good makes /readyz 503, and status names the cause once', async () => {
  const use = defineGenerator({
    name: 'broken',
    async *generate() {
      yield { type: 'order' };
      throw new Error('the feed is gone');
    },
  });
  const { status, until } = await begin({ generator: { use }, handler: { use: () => undefined } });
  await until('/readyz', /^not ok: pipeline billing: its generator has failed: .*the feed is gone/);
  assert.is((await status()).match(/the feed is gone/g)?.length, 1);
});

t('delayed events that find no room make /readyz 503', async () => {
  const { runtime, status, until } = await begin({
    propagator: { use: 'log' },
    inFlightMax: 4,
    handler: { use: () => undefined, setAsideMax: 1, stateMiB: 1 },
  });
  const notbefore = new Date(Date.now() + 3_600_000).toISOString();
  const events = Array.from({ length: 40 }, () => ({ type: 'order', notbefore, data: 'x'.repeat(50_000) }));
  await runtime.publish('orders', events);
  await until('/readyz', /^not ok: pipeline billing: it takes no new events.*stateMiB/);
  assert.match(await status(), /\nbilling is not moving \(no-room\): /);
});

t.run();
