/** What an app does about its own topics if an administrator has created them on Apache Kafka, and about a broker's defaults. */

import { Admin } from '@platformatic/kafka';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { moveIn } from '../support/move-topic.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/kafka own topics');

const COMPACT = { 'cleanup.policy': 'compact' };
const ADD = { type: 'add', partitionkey: 'ada' };
const counter = defineHandler<undefined, number>({
  name: 'counter',
  state: true,
  create: () => ({
    handle({ type }, { state = 0 }) {
      if (type === 'fail') throw Object.assign(new Error('it fails'), { retryable: false });
      return { state: state + 1, reply: state + 1 };
    },
  }),
});

let broker: ApacheKafka;
let admin: Admin;
let runtime: Runtime | null = null;
const lines: string[] = [];

t.before(async () => {
  const config = { 'log.roll.ms': 100, 'log.initial.task.delay.ms': 0, 'log.retention.check.interval.ms': 200 };
  broker = await startApacheKafka({ config });
  admin = new Admin({ clientId: 'admin', bootstrapBrokers: [broker.address] });
});
t.after.each(stop);
t.after(async () => {
  await admin.close();
  await broker.stop();
});

async function stop(): Promise<void> {
  await runtime?.close();
  runtime = null;
  lines.length = 0;
}

const on = ({ address }: ApacheKafka) => ({ use: 'kafka', options: { brokers: address } });

async function begin(name: string, propagator: { readonly use: string } = on(broker)): Promise<Runtime> {
  await stop();
  const pipelines = [{ name, topic: name, propagator, handler: counter }];
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1 };
  runtime = await start({ config: { ensemble, pipelines }, log: (_, text) => void lines.push(text) });
  return runtime;
}

async function create(topic: string, settings: Readonly<Record<string, string>> = {}, partitions = 1): Promise<void> {
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
  await admin.createTopics({ topics: [topic], partitions, configs });
  await eventually(async () => (await admin.listTopics()).includes(topic));
  const topics = [{ name: topic, partitions: [{ partitionIndex: partitions - 1, timestamp: -1n }] }];
  await eventually(() => admin.listOffsets({ topics }));
}

async function alter(topic: string, name: string, value: string): Promise<void> {
  const resource = { resourceType: 2, resourceName: topic } as const;
  await admin.incrementalAlterConfigs({ resources: [{ ...resource, configs: [{ name, value, configOperation: 0 }] }] });
  const resources = [{ ...resource, configurationKeys: [name] }];
  await eventually(async () => (await admin.describeConfigs({ resources }))[0]?.configs[0]?.value === value);
}

/** Runs the commands at the end of a message. */
async function repair(message: string): Promise<void> {
  for (const [, tool, flags = ''] of message.matchAll(/kafka-(\w+)\.sh --bootstrap-server \S+ ([^&\n]+)/g)) {
    const main = tool === 'topics' ? 'TopicCommand' : 'ConfigCommand';
    await broker.tool(`org.apache.kafka.tools.${main}`, flags.trim().split(' '));
  }
}

async function untilReported(app: Runtime, text: RegExp): Promise<void> {
  await eventually(async () => text.test(formatStatus(await app.status())), { everyMs: 100 });
  assert.match(lines.join('\n'), text);
}

for (const [what, topic, settings, partitions, cause] of [
  ["a state topic with Kafka's defaults", 'a.state', {}, 1, /delete state, timers, jobs.* 7 days after/],
  ['a state topic with several partitions', 'b.state', COMPACT, 3, /3 partitions instead of one/],
  ["a dead-letter topic with Kafka's defaults", 'c.dead-letters', {}, 2, /delete dead letters 7 days after/],
] as const)
  t(`${what} is refused while it is empty, and the command in the message repairs it`, async () => {
    await create(topic, settings, partitions);
    const refusal = String(await begin(topic.charAt(0)).catch(String));
    assert.match(refusal, `topic ${topic} `);
    assert.match(refusal, cause);
    await repair(refusal);
    const app = await begin(topic.charAt(0));
    assert.is(await app.request(topic.charAt(0), ADD), 1);
    assert.equal((await app.status()).plugins, []);
  });

t('a limit of size is refused too, and so is the compaction of dead letters and replies', async () => {
  await create('sized.state', { 'cleanup.policy': 'compact,delete', 'retention.ms': '-1', 'retention.bytes': '9000' });
  await assert.rejects(begin('sized'), /once a partition has over 9000 bytes/);
  await create('letters.dead-letters', COMPACT);
  await assert.rejects(begin('letters'), /dead letters .* only the last one of a key/);
  await create('replies.replies', COMPACT);
  await assert.rejects(begin('replies'), /replies .* only the last one of a key/);
});

t('an app whose topics have records starts, and says what it will lose and when', async () => {
  const first = await begin('used');
  await assert.rejects(first.request('used', { ...ADD, type: 'fail' }), /it fails/);
  await first.request('used', ADD);
  await alter('used.state', 'cleanup.policy', 'compact,delete');
  await alter('used.state', 'delete.retention.ms', '60000');
  await alter('used.dead-letters', 'retention.ms', '86400000');
  const next = await begin('used');
  assert.is(await next.request('used', ADD), 2);
  await untilReported(next, /used\.state: Kafka will delete state.* 7 days after .*, from \d{4}-.*kafka-configs/);
  await untilReported(next, /used\.state: a process that was down for over 60 s can miss deletions/);
  await untilReported(next, /used\.dead-letters: Kafka will delete dead letters 24 hours after/);

  await stop();
  await alter('used.state', 'retention.ms', '1');
  const offsetAt = async (timestamp: bigint) => {
    const topics = [{ name: 'used.state', partitions: [{ partitionIndex: 0, timestamp }] }];
    return (await admin.listOffsets({ topics }))[0]?.partitions[0]?.offset;
  };
  await eventually(async () => (await offsetAt(-2n)) === (await offsetAt(-1n)), { everyMs: 100 });
  await assert.rejects(begin('used'), /used\.state .*Kafka will delete state/);
});

t('a state topic with records that has got more partitions still works, and is reported', async () => {
  await (await begin('grown')).request('grown', { ...ADD, partitionkey: 'bob' });
  await stop();
  await admin.createPartitions({ topics: [{ name: 'grown.state', count: 3, assignments: null }] });
  await eventually(async () => {
    const { topics } = await admin.metadata({ topics: ['grown.state'], forceUpdate: true });
    return topics.get('grown.state')?.partitionsCount === 3;
  });
  assert.is(await (await begin('grown')).request('grown', ADD), 1);
  const app = await begin('grown');
  assert.is(await app.request('grown', ADD), 2);
  await untilReported(app, /grown\.state: it has 3 partitions/);
});

t('a move refuses a state topic that expires', async () => {
  await create('moved.state');
  const app = await begin('moved', { use: 'log' });
  await app.request('moved', ADD);
  const move = () => moveIn(app, 'moved.state', 'to', `kafka://${broker.address}`);
  await assert.rejects(move(), /Kafka will delete state.*--add-config cleanup\.policy=compact/);
  await alter('moved.state', 'cleanup.policy', 'compact');
  assert.ok((await move()) > 0);
});

t('a move back leaves the copies of commits behind', async () => {
  await create('back.state', { ...COMPACT, 'segment.ms': '3600000' });
  await (await begin('back')).request('back', ADD);
  const app = await begin('other', { use: 'log' });
  await eventually(() => moveIn(app, 'back.state', 'from', `kafka://${broker.address}`));
  const { events } = await (await (await app.eventLog()).reader('back.state')).read(0, 0, 1 << 20);
  const keys = events.map(({ event }) => event.partitionkey).join(' ');
  assert.match(keys, 'k/0/ada');
  assert.not.match(keys, 'threadkeeper.copy');
});

t('the setting is named if a single broker cannot create its transaction log', async () => {
  const single = await startApacheKafka({ config: { 'transaction.state.log.replication.factor': 3 } });
  try {
    const app = await begin('alone', on(single));
    await app.publish('alone', ADD);
    await untilReported(app, /a transaction waits .*transaction\.state\.log\.replication\.factor/);
  } finally {
    await stop().finally(() => single.stop());
  }
});

t.run();
