/** One admin's program, against each kind of runtime. */

import {
  type CloudEvent,
  type Configuration,
  defineApp,
  NonRetryableError,
  type ReadyReport,
  type RuntimeOperations,
  start,
} from 'threadkeeper';
import { connectRuntime } from 'threadkeeper/client';
import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/runtime-operations');
const log = (): void => {};
const opened: RuntimeOperations[] = [];

function handler({ redriveof, type }: CloudEvent): void {
  if (type === 'bad' && redriveof === undefined) throw new NonRetryableError('no address');
}

const keys = defineHandler({ name: 'keys', state: true, create: () => ({ handle() {} }) });
const pipelines = [
  { name: 'mail', topic: 'mail', propagator: { use: 'log' }, handler },
  { name: 'keys', topic: 'keys', handler: keys },
];
const ensemble = { inMemory: true, replicas: 1, clientPort: 0 };
const config: Configuration = { ensemble, pipelines };

const KINDS: Readonly<Record<string, () => Promise<RuntimeOperations>>> = {
  start: () => start({ config, log }),
  joinRuntime: () => joinRuntime({ config, log }),
  defineApp: async () => defineApp({ config, log }),
  testTopology: () => testTopology({ pipelines }),
  async connectRuntime() {
    let address = '';
    const withPage = { ...config, ensemble: { ...ensemble, ui: { port: 0 } } };
    const onReady = ({ page }: ReadyReport): void => {
      address = page ?? '';
    };
    opened.push(await start({ config: withPage, log, onReady }));
    return await connectRuntime(address, { log });
  },
};

t.after.each(async () => {
  for (const runtime of opened.splice(0).reverse()) await runtime.close();
});

for (const [kind, open] of Object.entries(KINDS)) {
  t(`with ${kind}, you pause, resume, list dead letters and redrive one`, async () => {
    const runtime = await open();
    opened.push(runtime);
    const deadKeys = async () =>
      (await runtime.deadLetters('mail')).map(({ event }) => propertiesOf(event).partitionkey);
    await runtime.pause('mail');
    await runtime.publish(
      'mail',
      ['ada', 'bob'].map((partitionkey) => ({ type: 'bad', partitionkey })),
    );
    assert.match(JSON.stringify(await runtime.status()), '"state":"paused"');
    await runtime.resume('mail');
    await eventually(async () => (await deadKeys()).length === 2);
    assert.is(await runtime.redrive('mail', { filter: { key: 'ada' } }), 1);
    await eventually(async () => (await runtime.statusOf('mail')).handled === 1);
    assert.equal(await deadKeys(), ['bob']);
    for (const method of ['statusOf', 'pause', 'resume', 'redrive'] as const)
      assert.instance(await runtime[method]('missing').catch((error: unknown) => error), RangeError);
  });

  t(`with ${kind}, a wrong argument is refused, and gives no wrong list or count`, async () => {
    const runtime = await open();
    opened.push(runtime);
    await assert.rejects(collect(runtime.entries('keys', 5 as never)), /expected a .*string/);
    await assert.rejects(collect(runtime.tasks('keys', 5 as never)), /expected a .*string/);
    await assert.rejects(runtime.countStates('keys', { by: 'status', prefix: null as never }), /expected a string/);
    const filtered = { by: 'status', where: { plan: 'free' } };
    await assert.rejects(runtime.countStates('keys', filtered), /To filter, count what states lists/);
  });
}

t.run();
