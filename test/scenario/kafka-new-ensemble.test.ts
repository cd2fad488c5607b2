/** A new ensemble has no record of the topics that pipelines have created on Kafka. Our own Kafka port is the broker. */

import { defineHandler } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/kafka with a new ensemble');
const PATIENT = { everyMs: 50 };
const OWN = { clientPort: 0, replicas: 1, inMemory: true };
const failing = defineHandler({
  name: 'failing',
  create: () => ({ handle: () => Promise.reject(new Error('no')) }),
});
let broker: Runtime;
let app: Runtime;
let ensembles = 0;

t.before.each(async () => {
  const ensemble = { ...OWN, kafkaPort: 0, kafkaInitialRebalanceDelayMs: 0 };
  broker = await start({ config: { ensemble }, log: () => {} });
});
t.after.each(async () => {
  await app.close();
  await broker.close();
});

async function startAnew(kind: 'own' | 'shared'): Promise<void> {
  await app?.stop();
  const brokers = `127.0.0.1:${(await broker.status()).replicas[0]?.kafkaPort}`;
  const config = {
    ensemble: kind === 'own' ? OWN : { connect: `127.0.0.1:${broker.clientPorts[0]}/app-${ensembles++}` },
    propagator: { use: 'kafka', options: { brokers, partitions: 1 } },
    pipelines: [{ name: 'work', topic: 'in', handler: { use: failing, threads: 0, retry: { attempts: 1 } } }],
  };
  app = await start({ config, log: () => {} });
}

const letterIds = async () => (await app.deadLetters('work')).map(({ event }) => (event as { id: string }).id);
const topicNames = async () => (await broker.topics()).map(({ topic }) => topic).sort();

for (const kind of ['own', 'shared'] as const) {
  t(`${kind}: it lists the open dead letters, and creates no topic by looking`, async () => {
    await startAnew(kind);
    await app.publish(
      'in',
      ['discarded', 'open'].map((id) => ({ type: 't', id, partitionkey: 'ada' })),
    );
    await eventually(async () => (await letterIds()).length === 2, PATIENT);
    await app.pipelines.redrive({ pipeline: 'work', limit: 1, discards: true });
    await startAnew(kind);
    assert.equal(await letterIds(), ['open']);
    assert.equal(await topicNames(), ['in', 'work.dead-letters']);
  });

  t(`${kind}: it finds the delayed events of a handler without state`, async () => {
    const isStored = () => app.pipelines.status().pipelines[0]?.stored === 1;
    await startAnew(kind);
    await app.publish('in', { type: 't', notbefore: new Date(Date.now() + 3_600_000).toISOString() });
    await eventually(isStored, PATIENT);
    await startAnew(kind);
    await eventually(isStored, PATIENT);
    assert.equal([await letterIds(), await topicNames()], [[], ['in', 'work.state']]);
  });
}

t.run();
