/** Reading state in a test topology, the warnings of a topic in memory, and the redrive of timers. */

import { NonRetryableError } from '../../../../../../core/events/results/failure.ts';
import { defineHandler } from '../../../../../../core/hooks/define.ts';
import type { Runtime } from '../../../../../../runtime/app/index.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { HandlerRig, type RigOptions } from '../../../../../support/handler-rig.ts';
import { start } from '../../../../../support/start-runtime.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/state/key-states');
let runtime: Runtime | null = null;
t.after.each(async () => {
  await HandlerRig.closeAll();
  await runtime?.close();
});

const COUNTER: RigOptions<number> = {
  state: true,
  handler: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1 }) }),
};

t('with order key, the state is found by the name of the pipeline as it is written', async () => {
  const operators = [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }];
  const rig = await HandlerRig.start({ ...COUNTER, settings: { order: 'key' }, pipeline: { operators } });
  await rig.publish(['1:a', '2:a']);
  assert.equal([await rig.topology.stateOf('p', 'a'), await rig.topology.stateOf('p.handler', 'a')], [2, 2]);
  await assert.rejects(() => rig.topology.stateOf('out', 'a'), /pipeline out has no state/);
});

for (const use of ['memory', 'log']) {
  t(`over ${use}, state and delayed events ${use === 'log' ? 'need no warning' : 'are warned of once'}`, async () => {
    const rig = await HandlerRig.start({ ...COUNTER, pipeline: { propagator: { use } } });
    await rig.publish(['1:a']);
    for (const event of ['2:a', '3:b']) await rig.publish([event], rig.in(60_000));
    const lost = rig.topology.lines.flatMap((line) => /a restart loses (.*):/.exec(line)?.[1] ?? []);
    assert.equal(lost, use === 'log' ? [] : ["the handler's state and timers", 'its delayed events']);
    assert.is(await rig.topology.stateOf('p', 'a'), 1);
  });
}

t('a redrive sets a dead timer again, unless it was set or cancelled since', async () => {
  let isBroken = true;
  const fired: string[] = [];
  const use = defineHandler({
    name: 'timers',
    state: true,
    create: () => ({
      handle: ({ data }) => ({ timers: { call: data === null ? null : { afterMs: Number(data), data } } }),
      onTimer: ({ key, data }) => {
        if (isBroken) throw new NonRetryableError('broken');
        fired.push(`${key} ${data}`);
      },
    }),
  });
  const pipelines = [{ name: 'p', topic: 'in', propagator: { use: 'log' }, handler: { use, threads: 0 } }];
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1 };
  runtime = await start({ config: { ensemble, pipelines }, log: () => {} });
  const running = runtime.pipelines;
  const set = (partitionkey: string, data: number | null) =>
    running.publish('in', [{ type: 'set', partitionkey, data }]);
  for (const key of ['dead', 'moved', 'cancelled']) await set(key, 1);
  await eventually(() => running.deadLetters('p').length === 3);
  isBroken = false;
  await set('moved', 3_600_000);
  await set('cancelled', null);
  await running.redrive({ pipeline: 'p' });
  await running.drain('p');
  await eventually(() => fired.length > 0);
  await running.drain('p');
  const left = await running.keysOf('p').timers({ key: null, limit: 10 });
  assert.equal([fired, left.map(({ key, data }) => `${key} ${data}`)], [['dead 1'], ['moved 3600000']]);
});

t.run();
