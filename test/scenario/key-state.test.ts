/** Reading the state and timers of keys from a real runtime: by its methods, through reloads and restarts, and after a seek. */

import { defineHandler } from '../../core/hooks/define.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/key state');

const open: Runtime[] = [];
const { error } = console;
t.after.each(async () => {
  console.error = error;
  for (const runtime of open.splice(0)) await runtime.close();
});

const counter = defineHandler<undefined, number>({
  name: 'counter',
  state: true,
  create: () => ({
    handle: ({ type, data }, { state = 0 }) => {
      if (type === 'remind') return { timers: { call: { afterMs: Number(data) } } };
      return { state: type === 'forget' ? null : state + 1 };
    },
    onTimer: () => {},
  }),
});

const pipelineOf = (settings: object = {}) => {
  const propagator = { use: 'log', options: { partitions: 3 } };
  return { name: 'visits', topic: 'in', propagator, handler: { use: counter, threads: 0, ...settings } };
};

async function startCounter(dataDir?: string) {
  const ensemble = { clientPort: 0, replicas: 1, ...(dataDir === undefined ? { inMemory: true } : { dataDir }) };
  const runtime = await start({ config: { ensemble, pipelines: [pipelineOf()] } });
  open.push(runtime);
  const send = async (type: string, partitionkey: string, more: object = {}): Promise<void> => {
    await runtime.publish('in', [{ type, partitionkey, ...more }]);
    await runtime.pipelines.drain('visits');
    await runtime.pipelines.resume('visits');
  };
  return { runtime, send };
}

t('stateOf$ emits the present state and each change, across a reload, and completes with its pipeline', async () => {
  const { runtime, send } = await startCounter();
  await send('visit', 'ada');
  const seen: unknown[] = [];
  runtime.stateOf$('visits', 'ada').subscribe({ next: (state) => seen.push(state), complete: () => seen.push('end') });
  await send('visit', 'bob');
  await send('remind', 'ada', { data: 3_600_000 });
  await send('visit', 'ada');
  const { config } = runtime.pipelines;
  const pipelines = config.pipelines.map((one) => ({
    ...one,
    handler: one.handler && { ...one.handler, concurrency: 7 },
  }));
  await runtime.pipelines.reload({ wanted: { ...config, pipelines } });
  await send('visit', 'ada');
  await send('forget', 'ada');
  await runtime.pipelines.reload({ wanted: { ...config, pipelines: [] } });
  assert.equal(seen, [1, 2, 3, undefined, 'end']);
  await assert.rejects(() => runtime.stateOf('visits', 'ada'), /there is no pipeline visits/);
});

t('right after a restart, stateOf has the state and the timers are listed by due time', async () => {
  const directory = makeTemporaryDirectory('key-state');
  const first = await startCounter(directory.path);
  await first.send('visit', 'ada');
  for (const hours of [5, 2, 6, 1, 4, 3]) await first.send('remind', `k${hours}`, { data: hours * 3_600_000 });
  await first.runtime.close();
  const { runtime } = await startCounter(directory.path);
  assert.equal(await Promise.all(['ada', 'k1'].map((key) => runtime.stateOf('visits', key))), [1, undefined]);
  const timers = await runtime.pipelines.keysOf('visits').timers({ key: null, limit: 2 });
  assert.equal(
    timers.map(({ key }) => key),
    ['k1', 'k2'],
  );
  await runtime.close();
  directory.remove();
});

t('a seek clears the delayed events, says so, and keeps state and timers', async () => {
  const { runtime, send } = await startCounter();
  const lines: string[] = [];
  console.error = (text) => void lines.push(String(text));
  const status = () => runtime.pipelines.status().pipelines[0];
  await send('visit', 'ada');
  await send('remind', 'ada', { data: 3_600_000 });
  await send('visit', 'ada', { notbefore: new Date(Date.now() + 3_600_000).toISOString() });
  await eventually(() => status()?.stored === 1);
  await (await runtime.eventLog()).seek('in', 'visits', 'end');
  await eventually(() => lines.some((line) => /a seek in partition \d has cleared 1 delayed/.test(line)));
  assert.is(await runtime.stateOf('visits', 'ada'), 1);
  assert.equal([status()?.delayed, status()?.stored, status()?.timers], [0, 0, 1]);
  await send('visit', 'ada');
  assert.is(await runtime.stateOf('visits', 'ada'), 2);
});

t('a seek clears many delayed events a page at a time, and keeps those that are published meanwhile', async () => {
  const { runtime, send } = await startCounter();
  const lines: string[] = [];
  console.error = (text) => void lines.push(String(text));
  const status = () => runtime.pipelines.status().pipelines[0];
  const notbefore = new Date(Date.now() + 3_600_000).toISOString();
  const delay = (count: number) =>
    runtime.publish('in', new Array(count).fill({ type: 'visit', partitionkey: 'ada', notbefore }));
  await delay(3500);
  await eventually(() => status()?.stored === 3500);
  await (await runtime.eventLog()).seek('in', 'visits', 'end');
  await eventually(() => lines.some((line) => /has cleared at least 1000 delayed/.test(line)));
  await delay(1200);
  await send('visit', 'ada');
  await eventually(() => status()?.delayed === 1200 && status()?.stored === 1200);
});

t.run();
