/** Consumers that fail, hang or freeze, in each role. The Kafka broker is another runtime's Kafka port. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { firstValueFrom } from 'rxjs';
import { defineApp, defineTopic, type Runtime, start } from 'threadkeeper';
import { formatStatus } from '../../runtime/cli/status.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { PAYMENT } from '../support/schemas.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/stuck consumers');

const PROGRAM = fileURLToPath(new URL('../kills/frozen-consumer.js', import.meta.url));
const SESSION_MS = 5000;
const PATIENCE = { withinMs: 45_000 };
const ORDER = { type: 'order', partitionkey: 'ada' };

type Reader = Pick<Runtime, 'consume' | 'status'>;

let cleanups: (() => unknown)[] = [];
let logged = '';

function log(_level: string, text: string, stack = ''): void {
  logged += `${text}\n${stack}\n`;
}

function track<Opened extends Pick<Runtime, 'stop'>>(one: Opened): Opened {
  cleanups.unshift(() => one.stop());
  return one;
}

async function startWorker() {
  const folder = makeTemporaryDirectory('stuck');
  cleanups.unshift(() => folder.remove());
  const [port] = await findFreePorts(1);
  const config = {
    ensemble: { dataDir: folder.path, replicas: 1, maxSessionTimeoutMs: SESSION_MS, clientPort: 0, ui: { port } },
    topics: { orders: { propagator: { use: 'log', options: { partitions: 1 } } } },
  };
  return { worker: track(await start({ config, log })), config, remote: { url: `http://127.0.0.1:${port}` } };
}

/** For each role, the process that consumes, and one that is asked for the status. The topic has one order. */
async function openRoles() {
  const { worker, config, remote } = await startWorker();
  const guest = track(await joinRuntime({ config, log }));
  const web = track(defineApp({ remote, log, signals: false }));
  const [kafkaPort] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  const broker = track(await start({ config: { ensemble }, log }));
  const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } };
  const onKafka = { config: { ensemble: { connect: broker.connectString }, topics: { orders: { propagator } } }, log };
  const [first, second] = [track(await start(onKafka)), track(await start(onKafka))];
  for (const one of [worker, first]) await one.publish('orders', ORDER);
  const roles: [group: string, reader: Reader, viewer: Reader][] = [
    ['owner', worker, guest],
    ['guest', guest, web],
    ['remote', web, worker],
    ['kafka', first, second],
  ];
  return { roles, web };
}

async function stuckIn(viewer: Reader, group: string) {
  return (await viewer.status()).stuckGroups?.find((one) => one.group === group);
}

function spawnReader(options: object) {
  const child = spawn(process.execPath, [PROGRAM, JSON.stringify(options)], { stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  cleanups.unshift(() => child.kill('SIGKILL') && closed);
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  return { child, output: () => output, prints: (line: string) => eventually(() => output.includes(line), PATIENCE) };
}

function chargeCard(): never {
  throw new Error('no such customer');
}

t.after.each(async () => {
  for (const cleanup of cleanups) await cleanup();
  [cleanups, logged] = [[], ''];
});

t('in each role, the status, the page and the log name a failed event until it succeeds', async () => {
  for (const [group, reader, viewer] of (await openRoles()).roles) {
    logged = '';
    await firstValueFrom(reader.consume('orders', { group }, chargeCard)).catch(() => {});
    const status = await viewer.status();
    const expected = {
      group,
      topic: 'orders',
      partition: 0,
      offset: 0,
      key: 'ada',
      events: 1,
      error: 'no such customer',
    };
    assert.equal(
      status.stuckGroups?.map(({ forMs: _, ...rest }) => rest),
      [expected],
    );
    const finding = status.findings?.find(({ label }) => label === 'Consumer failing');
    for (const text of [formatStatus(status), finding?.detail ?? '', logged])
      assert.match(text, new RegExp(`consumer ${group} of topic orders .*key "ada".*no such customer`));
    assert.match(logged, /at chargeCard/);

    await firstValueFrom(reader.consume('orders', { group }, () => {}));
    await eventually(async () => (await viewer.status()).stuckGroups === undefined);
  }
});

t(
  'in each role, hanging work shows with its duration, and keeps its partition beyond the session timeout',
  async () => {
    const { roles, web } = await openRoles();
    let release = (): void => {};
    const released = new Promise<void>((resolve) => (release = resolve));
    cleanups.unshift(release);
    for (const [group, reader] of roles) reader.consume('orders', { group }, () => released).subscribe();
    const loop = (await web.consumer('orders', { group: 'loop', ack: 'manual' }))[Symbol.asyncIterator]();
    const { value: first } = await loop.next();
    void released.then(first.ack).then(() => loop.next());
    const full = await web.consumer('orders', { group: 'full', ack: 'manual', unackedMax: 1 });
    full.deliveries$.subscribe(({ ack }) => void released.then(ack));
    roles.push(['loop', web, web], ['full', web, web]);

    await eventually(() => logged.includes('consumer loop of topic orders has worked on'), PATIENCE);
    for (const [group, , viewer] of roles) {
      await eventually(async () => (await stuckIn(viewer, group)) !== undefined, PATIENCE);
      const { key, error, forMs = 0 } = (await stuckIn(viewer, group)) ?? {};
      assert.equal([key, error, forMs >= 10_000], ['ada', undefined, true]);
    }
    assert.not.match(logged, /loses its partitions/);
    release();
    for (const [group, , viewer] of roles) await eventually(async () => (await stuckIn(viewer, group)) === undefined);
  },
);

t('an invalid event shows until a seek passes it, although the group has no member', async () => {
  const { worker } = await startWorker();
  await worker.publish('orders', ORDER);
  await firstValueFrom(worker.consume(defineTopic('orders', PAYMENT), { group: 'g' }, () => {})).catch(() => {});
  assert.match((await stuckIn(worker, 'g'))?.error ?? '', /set onInvalid/);
  await (await worker.eventLog()).seek('orders', 'g', 'end');
  assert.is(await stuckIn(worker, 'g'), undefined);
});

for (const role of ['guest', 'remote app'])
  t(`a frozen ${role} loses its partition, and when it wakes up, it aborts its work and joins again`, async () => {
    const { worker, config, remote } = await startWorker();
    const { child, prints, output } = spawnReader(role === 'guest' ? { config } : { remote });
    await worker.publish('orders', { type: 'hang' });
    await prints('hang');
    child.kill('SIGSTOP');
    await eventually(() => logged.includes('consumer g of topic orders keeps its partitions only until'), PATIENCE);
    assert.match((await stuckIn(worker, 'g'))?.error ?? '', /frozen/);
    assert.is(await firstValueFrom(worker.consume('orders', { group: 'g' }, ({ type }) => type)), 'hang');
    assert.match(logged, 'consumer g of topic orders loses its partitions');

    child.kill('SIGCONT');
    await worker.publish('orders', { type: 'later' });
    await prints('later');
    assert.is(output(), 'hang\naborted\nlater\n');
    assert.is(await stuckIn(worker, 'g'), undefined);
  });

t('synchronous work on a backlog keeps its partition, although it outlasts the session timeout', async () => {
  const { worker, remote } = await startWorker();
  await worker.publish('orders', [...Array.from({ length: 70 }, () => ({ type: 'block' })), { type: 'last' }]);
  await spawnReader({ remote }).prints('last');
  assert.not.match(logged, /loses its partitions/);
});

for (const members of [1, 2])
  t(`one call that blocks for longer than the session timeout finishes, in a group of ${members}`, async () => {
    const { worker, remote } = await startWorker();
    const readers = Array.from({ length: members }, () => spawnReader({ remote }));
    const group = async () => (await (await worker.eventLog()).groups()).find((one) => one.group === 'g');
    await eventually(async () => (await group())?.members === members, PATIENCE);
    await worker.publish('orders', { type: 'block', data: 1.5 * SESSION_MS });
    await eventually(async () => (await group())?.partitions[0]?.offset === 1, PATIENCE);
    assert.is(logged.includes('loses its partitions'), members > 1);
    if (members === 1) assert.is(readers[0]?.output(), 'block\n');
  });

t.run();
