/** `watch` in a handler's context: on the main thread, on the pool and in a test topology. */

import type { WatchedZnode } from '../../core/hooks/tree-access.ts';
import { EnsembleError } from '../../core/kit/errors.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { Observable } from '../../runtime/kit/rxjs.ts';
import { HandlerWatches } from '../../runtime/pipelines/base/handler/watches.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';
import { testTopology } from '../../runtime/testing/test-topology.ts';
import { VirtualClock } from '../../runtime/testing/virtual-clock.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/handler watch');
let runtime: Runtime | null = null;
t.after.each(async () => await runtime?.close());

const pipelinesOf = (settings: object) => [
  { name: 'p', topic: 'in', handler: { use: testPlugin('watching-handler'), retry: { delayMs: 1 }, ...settings } },
];

for (const threads of [0, 1]) {
  t(`with ${threads} threads, the first event sees the znode, and later ones its changes`, async () => {
    const ensemble = { inMemory: true, clientPort: 0, replicas: 1 };
    const config = { ensemble, znodes: { '/flag': 'on' }, pipelines: pipelinesOf({ threads }) };
    const running = await start({ config, log: () => {} });
    runtime = running;
    const flag = (type = 'ask') => running.request('in', { type });
    assert.is(await flag(), 'on');
    const client = running.client();
    await client.setData('/flag', 'off');
    await eventually(async () => (await flag()) === 'off');
    if (threads > 0) assert.is(await flag('exit'), 'off');
    await client.delete('/flag');
    await eventually(async () => (await flag()) === 'absent');
  });
}

t('in a test topology it follows the znodes of the test, and an invalid path fails the start', async () => {
  const znodes = new MapZnodes();
  const topology = await testTopology({ znodes, pipelines: pipelinesOf({}) });
  const seen = [await topology.request('in', { type: 'ask' })];
  znodes.put('/flag', 'on');
  seen.push(await topology.request('in', { type: 'ask' }));
  await znodes.commit([{ type: 'set', path: '/flag', data: Buffer.from('off'), version: -1 }]);
  seen.push(await topology.request('in', { type: 'ask' }));
  await topology.close();
  assert.equal(seen, ['absent', 'on', 'off']);
  const pipelines = pipelinesOf({ options: { path: 'flag' } });
  await assert.rejects(() => testTopology({ pipelines }), /cannot watch "flag": a path must start with \//);
});

t('a lost session is logged and waited out, but a znode that cannot be read fails the load', async () => {
  const [clock, lines, seen] = [new VirtualClock(), [] as string[], [] as string[]];
  const log = { info: () => {}, warn: (text: string) => lines.push(text) };
  const loadAfter = (...errors: Error[]) => {
    const source = (path: string) =>
      new Observable<WatchedZnode>((subscriber) => {
        if (errors.length > 0) subscriber.error(errors.shift());
        else subscriber.next({ type: 'absent', path, data: null, stat: null });
      });
    return new HandlerWatches(source, { log, clock }).load((watch) =>
      watch('/a').subscribe(({ type }) => seen.push(type)),
    );
  };
  const loading = loadAfter(new EnsembleError('SESSION_EXPIRED'), new EnsembleError('SESSION_EXPIRED'));
  await clock.advance(2000);
  await loading;
  assert.equal([seen, lines.length], [['absent'], 1]);
  await assert.rejects(() => loadAfter(new EnsembleError('NO_AUTH', '/a')), /cannot watch \/a: .*ACL/);
});

t.run();
