/** `threadkeeper events move` for a pipeline with waiting events, to Apache Kafka and back, in the steps that the command prints. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RuntimeStatus } from '../../runtime/app/assembly/runtime.ts';
import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { askAdmin } from '../support/ask-admin.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('interop/events move: waiting events');

const DELAYED = 6;
const LOG = { use: 'log', options: { partitions: 2 } };

const place = makeTemporaryDirectory('move-waiting');
let kafka: Awaited<ReturnType<typeof sharedApacheKafka>>;
let running: ThreadkeeperProcess | undefined;
/** Of the pipeline and its topic. */
let name = '';
let published = 0;

t.before(async () => {
  kafka = await sharedApacheKafka();
});
t.after(async () => {
  await running?.signal('SIGTERM');
  place.remove();
});

const port = (): number => running?.clientPorts[0] ?? 0;
const onKafka = () => ({ use: 'kafka', options: { brokers: kafka.address } });

async function begin(pipeline: string): Promise<void> {
  [name, published] = [pipeline, 0];
  await restart(LOG);
  await delayMore();
}

async function restart(propagator: unknown, ...flags: readonly string[]): Promise<void> {
  if (running !== undefined) assert.is(await running.signal('SIGTERM'), 0, running.stderr);
  const file = join(place.path, 'rc.json');
  const handler = { use: 'log', threads: 0, options: { text: 'handled {id}' } };
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(place.path, 'data') };
  writeFileSync(
    file,
    JSON.stringify({ ensemble, strict: false, pipelines: [{ name, topic: name, propagator, handler }] }),
  );
  running = await startThreadkeeper([file, ...flags]);
}

async function move(topic: string, flag: '--to' | '--from'): Promise<string> {
  const args = ['events', 'move', topic, flag, `kafka://${kafka.address}`, '--client-port', String(port())];
  const { exitCode, stdout, stderr } = await runThreadkeeper(args);
  assert.is(exitCode, 0, stdout + stderr);
  return stdout;
}

async function delayMore(): Promise<void> {
  const notbefore = new Date(Date.now() + 3_600_000).toISOString();
  const events = Array.from({ length: DELAYED }, (_, n) => ({ type: 'due', partitionkey: `k${n}`, notbefore }));
  await askAdmin(port(), 'events.produce', { topic: name, events });
  published += DELAYED;
  await assertAllWait();
}

async function assertAllWait(): Promise<void> {
  const hasCleared = (): boolean => /has cleared/.test(running?.stderr ?? '');
  await eventually(async () => {
    const { pipelines } = (await askAdmin(port(), 'status')) as RuntimeStatus;
    return pipelines?.pipelines[0]?.stored === published || hasCleared();
  });
  assert.not.ok(hasCleared(), running?.stderr);
}

t('the command names the topic that holds them, and they still wait after each move', async () => {
  await begin('there-and-back');
  assert.match(await move(name, '--to'), /^also move there-and-back\.state, /m);
  assert.not.match(await move(`${name}.state`, '--to'), /also move/);

  await restart(onKafka());
  await delayMore();

  await restart(LOG, '--no-pipelines');
  assert.match(await move(name, '--from'), /^also move there-and-back\.state, /m);
  await move(`${name}.state`, '--from');
  await restart(LOG);
  await delayMore();
});

t('they still wait after a move that was given up once and then repeated', async () => {
  await begin('second-try');
  for (const topic of [name, `${name}.state`]) await move(topic, '--to');
  await restart(onKafka());
  await assertAllWait();

  await restart(LOG, '--no-pipelines');
  await askAdmin(port(), 'events.abortMove');
  await restart(LOG);
  await delayMore();
  for (const topic of [name, `${name}.state`]) await move(topic, '--to');
  await restart(onKafka());
  await assertAllWait();
});

t.run();
