/** Whose groups and offsets an app uses on Kafka (E675, E676). The same tests run on our port and on Apache Kafka. */

import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import { defineHandler } from '../../core/hooks/index.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { type App, defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, type suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const PATIENCE = { withinMs: 90_000, everyMs: 100 };
const count = (total: number): number => total + 1;
const merging = definePipeline('bill', (from) =>
  from('calls')
    .keyBy(() => 'ada')
    .scan(count, 0)
    .keep(),
);
const plain = definePipeline('plain', (from) => from('calls').scan(count, 0).keep());
const balance = defineHandler({
  name: 'balance',
  topic: 'calls',
  state: true,
  create: () => ({ handle: (_, { state }) => ({ state: count(Number(state ?? 0)) }) }),
});
const calls = (length: number) => Array.from({ length }, () => ({ type: 'call', partitionkey: 'ada' }));

type Handlers = NonNullable<NonNullable<Parameters<typeof defineApp>[0]>['handlers']>;

export function testPositions(t: ReturnType<typeof suite>, brokers: string): void {
  const directory = makeTemporaryDirectory('kafka-positions');
  const admin = new Kafka({ brokers: [brokers], logLevel: logLevel.NOTHING, connectionTimeout: 30_000 }).admin();
  const closers: (() => unknown)[] = [];
  const lines: string[] = [];
  let [tests, prefix] = [0, ''];

  t.before(() => admin.connect());
  t.before.each(() => {
    prefix = `test-${++tests}.`;
    lines.length = 0;
  });
  t.after.each(async () => void (await Promise.all(closers.splice(0).map((close) => close()))));
  t.after(async () => {
    await admin.disconnect();
    directory.remove();
  });

  /** Apps of the same name have the same ensemble. */
  async function startApp(name: string, handlers: Handlers, on: 'log' | 'kafka' = 'kafka'): Promise<App> {
    const kafka = { use: 'kafka', options: { brokers, prefix, partitions: 2, sessionTimeoutMs: 6000 } };
    const config = { ensemble: { replicas: 1 }, propagator: on === 'log' ? on : kafka, topics: { calls: {} } };
    const log = (_: unknown, text: string) => void lines.push(text);
    const app = defineApp({ handlers, config, cwd: join(directory.path, prefix + name), env: {}, signals: false, log });
    closers.push(() => app.stop());
    await app.start();
    return app;
  }

  async function totalOf(app: App, pipeline: string): Promise<unknown> {
    await app.catchUp(pipeline);
    return await app.stateOf(pipeline, 'ada');
  }

  async function offsetsOf(group: string): Promise<readonly string[]> {
    const [found] = await admin.fetchOffsets({ groupId: prefix + group, topics: [`${prefix}calls`] });
    return (found?.partitions ?? []).sort((a, b) => a.partition - b.partition).map(({ offset }) => offset);
  }

  function setOffsets(group: string, partitions: { partition: number; offset: string }[]) {
    return admin.setOffsets({ groupId: prefix + group, topic: `${prefix}calls`, partitions });
  }

  async function checkStaysOut(sign: string): Promise<void> {
    const app = await startApp('app', [merging]);
    await app.publish('calls', calls(20));
    assert.is(await totalOf(app, 'bill'), 20);
    await eventually(() => lines.some((line) => line.includes(`another program uses that group (${sign}`)), PATIENCE);
    await app.stop();
  }

  /** Apache Kafka responds before its broker knows the topic. */
  async function createCalls(): Promise<void> {
    const topic = `${prefix}calls`;
    await admin.createTopics({ waitForLeaders: false, topics: [{ topic, numPartitions: 2 }] });
    await eventually(() => admin.fetchTopicOffsets(topic), PATIENCE);
  }

  t('a pipeline stays out of the group of a program with the consumer protocol, whether or not it merges', async () => {
    const topic = `${prefix}calls`;
    await createCalls();
    const { Consumer } = await import('@platformatic/kafka');
    const options = { clientId: 'other', groupId: `${prefix}bill`, bootstrapBrokers: [brokers] };
    const consumer = new Consumer({ ...options, groupProtocol: 'consumer' });
    closers.push(async () => await consumer.close(true));
    const records = await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: false, maxWaitTime: 300 });
    let got = 0;
    records.on('data', () => (got += 1)).on('error', () => {}); // its close
    await eventually(() => consumer.assignments?.[0]?.partitions.length === 2, PATIENCE);
    await checkStaysOut('');
    lines.length = 0;
    const reader = await startApp('reader', [definePipeline('bill', (from) => from('calls').to('copies'))]);
    await eventually(() => lines.some((line) => line.includes('another program uses that group')), PATIENCE);
    await reader.publish('calls', calls(20));
    await eventually(() => got >= 40, PATIENCE);
    assert.equal(await offsetsOf('bill'), ['-1', '-1']);
  });

  t('nor does it overwrite the offsets of a program that is not running', async () => {
    await createCalls();
    await setOffsets(
      'bill',
      [0, 1].map((partition) => ({ partition, offset: '0' })),
    );
    await checkStaysOut('it has offsets');
    assert.equal(await offsetsOf('bill'), ['0', '0']);
  });

  t('a pipeline with state and no position is blocked, also after a restart, and both ways out work', async () => {
    const first = await startApp('first', [plain, balance]);
    await first.publish('calls', calls(20));
    assert.equal([await totalOf(first, 'plain'), await totalOf(first, 'balance')], [20, 20]);
    await first.stop();
    await admin.deleteGroups([`${prefix}plain`, `${prefix}balance`]);
    await (await startApp('second', [plain, balance])).stop();

    const second = await startApp('second', [plain, balance]);
    // A start does not wait for the look at the state topic.
    const held = async () => {
      const { findings = [] } = await second.status();
      const own = findings.filter((one) => JSON.stringify(one).includes('it is blocked: it has state, but neither'));
      return own.map(({ pipeline }) => pipeline).sort();
    };
    await eventually(async () => (await held()).join() === 'balance,plain', PATIENCE);
    assert.match(lines.join('\n'), `--group ${prefix}balance --topic ${prefix}calls --reset-offsets`);
    await assert.rejects(second.catchUp('balance'), /is blocked/);

    await second.reprocess('plain');
    await setOffsets('balance', await admin.fetchTopicOffsets(`${prefix}calls`));
    await second.publish('calls', calls(5));
    const totals = () => Promise.all([totalOf(second, 'plain'), totalOf(second, 'balance')]);
    assert.equal(await eventually(totals, PATIENCE), [25, 25]);
  });

  t('after a move, a consumer continues where it was, although Kafka has lost its offsets', async () => {
    const before = await startApp('app', [merging], 'log');
    await before.publish('calls', { type: 'old', partitionkey: 'ada' });
    await before.publish('calls', { type: 'new', partitionkey: 'ada' });
    const consumer = await before.consumer('calls', { group: 'mail', ack: 'manual' });
    // The event at which the loop ends is not done.
    for await (const { event, ack } of consumer) {
      if (event.type === 'new') break;
      await ack();
    }
    await consumer.close();
    assert.is(await totalOf(before, 'bill'), 2);
    const move = ['events', 'move', '--all', '--to', `kafka://${brokers}?prefix=${prefix}`];
    const { exitCode, stderr } = await typeCommand(move, { cwd: join(directory.path, `${prefix}app`) });
    assert.is(exitCode, 0, stderr);
    await before.stop();
    await admin.deleteGroups([`${prefix}mail`]);

    const after = await startApp('app', [merging]);
    const types: string[] = [];
    await firstValueFrom(after.consume('calls', { group: 'mail' }, ({ type }) => void types.push(type)));
    assert.equal(types, ['new']);
    // The move has created the definition's group, so it is ours.
    await after.publish('calls', calls(1));
    await eventually(async () => (await offsetsOf('bill')).includes('3'), PATIENCE);
  });
}
