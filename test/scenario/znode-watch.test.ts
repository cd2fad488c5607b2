/**
 * Changes of the tree as events, through a real ensemble and the durable log: over restarts, killed leaders and expired
 * sessions each change is one event, in order; what the history does not hold any more is told, and listed.
 */

import { join } from 'node:path';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/znode watch');

const directory = makeTemporaryDirectory('znode-watch');
let runtime: Runtime | null = null;
const lines: string[] = [];

t.after.each(async () => {
  await runtime?.close();
  runtime = null;
  lines.length = 0;
});
t.after(() => directory.remove());

interface Life {
  readonly name: string;
  readonly options?: Readonly<Record<string, unknown>>;
  readonly ensemble?: Readonly<Record<string, unknown>>;
  /** False: only the ensemble. */
  readonly pipelines?: boolean;
}

async function begin({ name, options = {}, ensemble = {}, pipelines = true }: Life): Promise<Runtime> {
  runtime = await start({
    config: {
      ensemble: { clientPort: 0, dataDir: join(directory.path, name), ...ensemble },
      pipelines: [
        {
          name: 'changes',
          topic: 'changes',
          generator: { use: 'znode-watch', options: { path: '/app', order: 'all', ...options } },
          propagator: { use: 'log' },
        },
      ],
    },
    pipelines,
    log: (_level, text) => void lines.push(text),
  });
  return runtime;
}

async function end(): Promise<void> {
  await runtime?.close();
  runtime = null;
}

/** All events of the topic, once there are at least so many. */
async function events(of: Runtime, atLeast: number): Promise<readonly CloudEvent[]> {
  const group = `check${Math.random()}`;
  const consumer = await of.consumer('changes', { group, ack: 'manual' });
  const seen: CloudEvent[] = [];
  while (seen.length < atLeast) seen.push(...((await consumer.pull()) ?? []).map(({ event }) => event));
  await consumer.close();
  return seen;
}

function text({ type, data }: CloudEvent): string {
  const { path, value = '' } = data as { path: string; value?: unknown };
  return `${type.replace('znode.', '')} ${path} ${value}`.trim();
}

function writer(of: Runtime) {
  return of.client({ retry: { type: 'untilElapsed', elapsedMsMax: 30_000 } });
}

/** Not before all vote again: two that lost their memory at once would be a majority that does not remember. */
async function killLeader(of: Runtime): Promise<void> {
  const isWhole = () =>
    of.state.replicas.every(({ isAlive, role }) => isAlive && role.active && role.state !== 'observing');
  await eventually(isWhole);
  await of.killReplica('leader');
}

async function placeIsKept(of: Runtime): Promise<void> {
  const client = of.client();
  await eventually(async () => (await client.exists('/threadkeeper/pipelines/changes/checkpoint')) !== null);
}

t('what happens while the pipeline is away is told first when it comes back, and nothing twice', async () => {
  const first = await begin({ name: 'restart' });
  await placeIsKept(first);
  await writer(first).create('/app', 'one');
  await writer(first).create('/app/a', 'two');
  await events(first, 2);
  await end();
  const between = await begin({ name: 'restart', pipelines: false });
  await writer(between).setData('/app/a', 'three');
  await writer(between).delete('/app/a');
  await end();
  const second = await begin({ name: 'restart' });
  await writer(second).create('/app/b', 'four');
  const seen = await events(second, 5);
  assert.equal(seen.map(text), [
    'created /app one',
    'created /app/a two',
    'changed /app/a three',
    'deleted /app/a',
    'created /app/b four',
  ]);
  assert.equal(
    lines.filter((line) => line.includes('znode-watch')),
    [],
  );
});

for (const [where, ensemble] of [
  ['on disks', {}],
  ['in memory, where a replica that comes back remembers nothing', { inMemory: true, dataDir: undefined }],
] as const)
  t(`leaders are killed while it watches, and each change is one event (${where})`, async () => {
    const run = await begin({ name: 'kills', ensemble });
    await placeIsKept(run);
    const client = writer(run);
    await client.create('/app', '');
    const expected = ['created /app'];
    for (let round = 0; round < 2; round += 1) {
      for (let index = 0; index < 40; index += 1) {
        const path = `/app/n${round}-${index}`;
        if (index === 20) await killLeader(run);
        // A lost answer leaves open whether it was made: asked first, so that it is made once.
        await client.create(path, String(index)).catch(async () => {
          await client.sync(path);
          if ((await client.exists(path)) === null) await client.create(path, String(index));
        });
        expected.push(`created ${path} ${index}`);
      }
    }
    const seen = await events(run, expected.length);
    assert.equal(seen.map(text), expected);
  });

t('what lies before the history is told as a gap, and all that there is now is listed', async () => {
  const ensemble = { replicas: 1, commitHistoryCount: 16 };
  const first = await begin({ name: 'gap', ensemble });
  await placeIsKept(first);
  await writer(first).create('/app', 'old');
  await events(first, 1);
  await end();
  const between = await begin({ name: 'gap', ensemble, pipelines: false });
  for (let index = 0; index < 40; index += 1) await writer(between).setData('/app', `v${index}`);
  await writer(between).create('/app/new', 'here');
  await end();
  const second = await begin({ name: 'gap', ensemble });
  const seen = await events(second, 5);
  assert.equal(seen.map(text), [
    'created /app old',
    'gap /app',
    'present /app v39',
    'present /app/new here',
    'listed /app',
  ]);
  await writer(second).setData('/app/new', 'still');
  assert.equal((await events(second, 6)).slice(5).map(text), ['changed /app/new still']);
});

t.run();
