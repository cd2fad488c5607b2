/** Readers in the runtime's own process, while a reload renames their pipeline. */

import { start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/renamed-readers');
const ensemble = { inMemory: true, replicas: 1, clientPort: 0 };
const handler = defineHandler({
  name: 'echo',
  tasks: true,
  create: () => ({
    handle: ({ data }) => ({ state: data, tasks: { echo: { data } } }),
    runTask: ({ data }, { write }) => write(data),
  }),
});
const broken = defineHandler({
  name: 'broken',
  create() {
    throw new Error('a bug');
  },
});

t('a stream and a state continue through a failed rename and a rename, and end with the pipeline', async () => {
  const config = { ensemble, propagator: 'log', pipelines: [{ name: 'old', topic: 'in', handler }] };
  const runtime = await start({ config, log() {} });
  const reload = (...pipelines: object[]) => runtime.liveConfig.apply({ content: { ...config, pipelines } });
  const [chunks, states]: [unknown[], unknown[]] = [[], []];
  const readers = [
    runtime.stream('old', 'ada').subscribe(({ data }) => chunks.push(data)),
    runtime.stateOf$('old', 'ada').subscribe((state) => states.push(state)),
  ];
  const echo = async (data: number): Promise<void> => {
    assert.ok(readers.every(({ closed }) => !closed));
    await runtime.request('in', { type: 'say', partitionkey: 'ada', data });
    await eventually(() => chunks.length >= 2 * data && states.at(-1) === data);
  };
  const renamed = { name: 'new', formerly: 'old', topic: 'in', handler };
  try {
    await assert.rejects(reload(renamed, { name: 'other', topic: 'other', handler: broken }), /a bug/);
    await echo(1);
    await reload(renamed);
    await echo(2);
    await reload();
    assert.equal(chunks, [1, 'done', 2, 'done']);
    assert.ok(readers.every(({ closed }) => closed));
  } finally {
    await runtime.close();
  }
});

t.run();
