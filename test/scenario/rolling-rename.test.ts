/** Old and new versions share a data directory while a deploy renames their pipeline. */

import { type Configuration, defineApp } from 'threadkeeper';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { unknownPipelineIn } from '../../core/events/results/unknown-pipeline.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from '../support/eventually.ts';
import { type JoinedRuntime, joinRuntime } from '../support/join-runtime.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/rolling rename');
const directory = makeTemporaryDirectory('rolling-rename');
const joined: JoinedRuntime[] = [];

t.after(async () => {
  await Promise.all(joined.map((runtime) => runtime.stop()));
  directory.remove();
});

async function deploy(names: { readonly name: string; readonly formerly?: string }) {
  const config: Configuration = {
    ensemble: { clientPort: 0, replicas: 1, dataDir: directory.path },
    propagator: 'log',
    pipelines: [{ ...names, topic: 'in', handler: { use: testPlugin('counting-handler'), threads: 0 } }],
  };
  const runtime = await joinRuntime({ config, connectTimeoutMs: 3_600_000, log: () => {} });
  joined.push(runtime);
  const seen: unknown[] = [];
  const see = (value: unknown): void => void seen.push(value);
  runtime.stateOf$(names.name, 'ada').subscribe({ next: see, error: see });
  const use = async (state: number): Promise<void> => {
    const pipeline = names.name;
    await runtime.setState(pipeline, 'ada', { state });
    assert.is(await runtime.request('in', { type: 'visit', partitionkey: 'ada' }, { pipeline }), state + 1);
    assert.is(await runtime.stateOf(pipeline, 'ada'), state + 1);
    assert.is((await runtime.erase('ada', { pipelines: [pipeline], dryRun: true })).pipelines.length, 1);
    assert.equal([await runtime.deadLetters(pipeline), await runtime.cancel(pipeline, { key: 'bob' })], [[], 0]);
    await eventually(() => seen.at(-1) === state + 1);
    for (const call of [
      () => runtime.stateOf('other', 'ada'),
      () => runtime.statusOf('other'),
      () => runtime.request('in', { type: 'visit' }, { pipeline: 'other' }),
    ]) {
      const error = await assert.rejects(call(), RangeError);
      assert.equal([propertiesOf(error).code, unknownPipelineIn(error)], ['UNKNOWN_PIPELINE', 'other']);
      assert.match(error.message, /^there is no pipeline other |^pipeline other does not handle topic /);
    }
  };
  return { runtime, use };
}

t('each version uses its own name: before the takeover, after it, and after a rollback', async () => {
  const owner = await deploy({ name: 'visits' });
  const old = await deploy({ name: 'visits' });
  const next = await deploy({ name: 'views', formerly: 'visits' });
  await next.use(10);
  await owner.runtime.stop();
  await next.use(20);
  await old.use(30);
  const late = await deploy({ name: 'views', formerly: 'visits' });
  await deploy({ name: 'visits' });
  await next.runtime.stop();
  await late.use(40);
  await old.use(50);
});

t('a cancel under the new name reaches a worker that comes back with the old one', async () => {
  const flowOf = (name: string) =>
    defineWorkflow({ name, topic: 'in', version: 1, run: (_, { waitFor }) => waitFor('go') });
  const [order, purchase] = [flowOf('order'), flowOf('purchase')];
  const ensemble = { clientPort: 0, replicas: 1, dataDir: `${directory.path}/cancel` };
  const config = { ensemble, pipelines: [{ name: 'purchase', formerly: 'order' }] };
  const web = defineApp({ handlers: [purchase], config, pipelines: false, signals: false, log: () => {} });
  try {
    await runsOf(web, purchase).start(1, { key: 'k' });
    await runsOf(web, purchase).cancel('k');
  } finally {
    await web.stop();
  }
  const pipelines = [{ name: 'order', topic: 'in', handler: order }];
  const worker = await joinRuntime({ config: { ensemble, propagator: 'log', pipelines }, log: () => {} });
  joined.push(worker);
  await runsOf(worker, order).send('k', 'go');
  await assert.rejects(runsOf(worker, order).result('k'), /is cancelled/);
});

t.run();
