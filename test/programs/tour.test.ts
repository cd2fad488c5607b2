/** The demo of docs/getting-started.md: the configuration of `npm start`, with one replica, on free ports and in a temporary data directory. */

import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { resolve } from 'node:path';
import { apis } from '../../core/events/kafka/apis.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { connect } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { blocksUnder } from '../support/page-files.ts';
import { assertQuiet } from '../support/quiet.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/tour', { timeoutMs: 120_000 });

const ROOT = resolve(import.meta.dirname, '../../..');
const SLOWLY = { everyMs: 200 };
const data = makeTemporaryDirectory('tour');
t.after(() => data.remove());

function startTour(ports: { kafka: number; ui: number }): Promise<ThreadkeeperProcess> {
  const flags = {
    replicas: 1,
    'data-dir': data.path,
    'client-port': 0,
    'kafka-port': ports.kafka,
    'ui-port': ports.ui,
  };
  const args = Object.entries(flags).flatMap(([name, value]) => [`--${name}`, String(value)]);
  return startThreadkeeper(args, { cwd: ROOT });
}

async function ask({ pid }: ThreadkeeperProcess, command: string): Promise<string> {
  return (await typeCommand([...command.split(' '), '--pid', String(pid)])).stdout;
}

async function withClient<Result>(
  { connectString }: ThreadkeeperProcess,
  use: (client: ReturnType<typeof connect>) => Promise<Result>,
): Promise<Result> {
  const client = connect(connectString);
  return await use(client).finally(() => client.close());
}

async function kafkaTopics({ stdout }: ThreadkeeperProcess): Promise<readonly (string | null)[]> {
  const client = await KafkaClient.connect(`127.0.0.1:${/ kafkaPorts=(\d+)/.exec(stdout)?.[1]}`);
  const { topics } = await client.ask(apis.metadata, 9, { topics: null });
  await client.close();
  return topics.map(({ name }) => name);
}

/** Waits for a window that has begun after this call, so an earlier process cannot have stored it. */
async function assertKeptTable(demo: ThreadkeeperProcess): Promise<void> {
  const now = new Date().toISOString();
  await eventually(async () => {
    const [, start = ''] = /"start": ?"(.*?)"/.exec(await ask(demo, 'events state dashboard/areas California')) ?? [];
    return start > now;
  }, SLOWLY);
  const query = ['query', 'select * from "dashboard/areas" limit 10', '--pid', String(demo.pid)];
  assert.match((await typeCommand(query)).stdout, /^California /m);
  assert.not.match(await ask(demo, 'status --json'), /"late": ?[1-9]/);
}

/** The one that the demo prints, and those of the page. */
async function assertQueries({ pid }: ThreadkeeperProcess): Promise<void> {
  const shown =
    blocksUnder('docs/getting-started.md', 'The demo')
      .join()
      .match(/(?<=threadkeeper query ').*(?=')/g) ?? [];
  assert.ok(shown.some((statement) => statement.includes(' from quakes ')));
  for (const statement of ['select * from "quakes" limit 10', ...shown]) {
    const { stdout, stderr } = await typeCommand(['query', statement, '--pid', String(pid)]);
    assert.match(stdout, /^key .*\n\w/, stderr);
  }
}

t(
  'it has a table, kept tables, state, timers, Kafka and ZooKeeper, and starts again on its data while optional ports are taken',
  async () => {
    const first = await startTour({ kafka: 0, ui: 0 });
    try {
      await withClient(first, async (client) => {
        assert.is(String((await client.getData('/config')).data), 'initial_value');
        await client.setData('/config', 'new_value');
        await eventually(async () => (await client.exists('/examples/earthquakes/total')) !== null, SLOWLY);
      });
      await eventually(async () => /"strongest":/.test(await ask(first, 'events state regions')), SLOWLY);
      await eventually(async () => /quiet/.test(await ask(first, 'events timers regions')), SLOWLY);
      await assertKeptTable(first);
      await assertQueries(first);
      assert.ok((await kafkaTopics(first)).includes('earthquakes'));
      assert.is(await first.signal('SIGINT'), 0);
      assertQuiet(first.stderr);
    } finally {
      await first.kill9();
    }

    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const { port } = other.address() as AddressInfo;
    try {
      const second = await startTour({ kafka: port, ui: port });
      try {
        await eventually(() => second.stderr.includes(`Kafka port 127.0.0.1:${port} is in use`));
        assert.match(second.stderr, /the page cannot be served/);
        await assertKeptTable(second);
        assert.ok((await kafkaTopics(second)).includes('earthquakes'));
        assert.is(String((await withClient(second, (client) => client.getData('/config'))).data), 'new_value');
      } finally {
        await second.kill9();
      }
    } finally {
      other.close();
    }
  },
);

/** The pipelines that lead to the tables, with a file that lasts for about ten seconds. */
function shortDemo(): object {
  const { pipelines, propagator, topics } = JSON.parse(readFileSync(resolve(ROOT, 'cosmiconfig.json'), 'utf8'));
  const [{ handler: _, ...replay }] = pipelines;
  const { options } = replay.generator;
  const rows = readFileSync(resolve(ROOT, options.file), 'utf8').split('\n');
  options.file = resolve(data.path, 'short.ndjson');
  writeFileSync(options.file, rows.slice(0, 90).join('\n'));
  return { propagator, topics, pipelines: [replay, ...pipelines.slice(-2)] };
}

t('its history counts each earthquake once, if the file begins again early or after its end', async () => {
  const topology = await testTopology({ ...shortDemo(), directory: ROOT });
  const startMs = topology.clock.now();
  const assertHistory = async (windows: number) => {
    const history = (await topology.historyOf('dashboard/areas', 'Alaska')).map(propertiesOf);
    const alaskan = topology
      .events('earthquakes')
      .filter(({ event }) => event.partitionkey === 'Alaska' && event.subject !== 'again');
    assert.ok(history.length >= windows, `${history.length} windows`);
    assert.ok(topology.clock.now() - Date.parse(String(history.at(-1)?.end)) < 3000, 'the last one is recent');
    for (const { start, end, earthquakes } of history) {
      const [fromMs, toMs] = [Date.parse(String(start)) - startMs, Date.parse(String(end)) - startMs];
      const inside = alaskan.filter(({ atMs }) => atMs >= fromMs && atMs < toMs);
      assert.is(earthquakes, inside.length, String(start));
    }
  };
  try {
    await topology.advance(3000);
    // A restart would send these again.
    await topology.publish(
      'earthquakes',
      topology.events('earthquakes').map(({ event }) => ({ ...event, subject: 'again' })),
    );
    await topology.advance(3000);
    await assertHistory(3);

    await topology.advance(12_000);
    assert.match(topology.events('earthquakes').at(-1)?.event.id ?? '', /~2$/, 'the second lap');
    await assertHistory(15);
    const { notices = [], pipelines } = topology.status();
    assert.equal(notices, []);
    assert.equal(
      pipelines.flatMap(({ discarded = {} }) => Object.values(discarded).filter(Boolean)),
      [],
    );
    assert.equal(topology.lines, []);
  } finally {
    await topology.close();
  }
});

t.run();
