/** `consume`, and the stop of `consumer`, in each role. The Kafka broker is another runtime's Kafka port. */

import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { bufferCount, concatMap, firstValueFrom, retry, take, tap, toArray } from 'rxjs';
import { defineApp, type Runtime, start } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/consume');

type Reader = Pick<Runtime, 'consume' | 'consumer' | 'lock' | 'publish' | 'stop'>;

let folder: TemporaryDirectory;
let broker: Runtime;
let ports: readonly number[];
let topic = '';
let runs = 0;
let opened: Pick<Runtime, 'stop'>[] = [];
let warnings: string[] = [];

const log = (level: string, text: string): void => void (level === 'warn' && warnings.push(text));
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const orders = (count: number) => range(count).map((data) => ({ type: 'order', partitionkey: `${data % 8}`, data }));
const sorted = (values: readonly unknown[]): number[] => values.map(Number).sort((a, b) => a - b);
const ofConsumers = (): string[] => warnings.filter((text) => /^consumer .* (ack|aborts|open|second)/.test(text));

function configOf(ensemble: object = {}) {
  const propagator = { use: 'log', options: { partitions: 4 } };
  const topics = { [topic]: { propagator }, audit: { propagator: 'log' } };
  return { ensemble: { dataDir: folder.path, replicas: 1, clientPort: null, ...ensemble }, topics };
}

function track<Opened extends Pick<Runtime, 'stop'>>(one: Opened): Opened {
  opened.unshift(one);
  return one;
}

const startWorker = async () =>
  track(await start({ config: configOf({ clientPort: 0, ui: { port: ports[1] } }), log }));
const remoteApp = () => track(defineApp({ remote: { url: `http://127.0.0.1:${ports[1]}` }, log, signals: false }));

/** Each prepares what the role needs, and returns a function that opens a process in that role. */
const ROLES: Readonly<Record<string, () => Promise<() => Promise<Reader>>>> = {
  start: async () => startWorker,
  'an app': async () => async () => track(defineApp({ config: configOf(), log, signals: false })),
  'a guest': async () => {
    const join = async () => track(await joinRuntime({ config: configOf(), log }));
    await join();
    return join;
  },
  'a remote app': async () => {
    await startWorker();
    return async () => remoteApp();
  },
  Kafka: async () => async () => {
    const kafka = { use: 'kafka', options: { brokers: `127.0.0.1:${ports[0]}`, partitions: 4 } };
    const topics = { [topic]: { propagator: kafka }, audit: { propagator: kafka } };
    return track(await start({ config: { ensemble: { connect: broker.connectString }, topics }, log }));
  },
};

function gate(): { readonly passed: Promise<void>; open(): void } {
  let open = (): void => {};
  return { passed: new Promise<void>((resolve) => (open = resolve)), open };
}

/** What the group has not committed, of these events. A marker behind each key's events shows where they end. */
async function restOf(reader: Reader): Promise<number[]> {
  await reader.publish(
    topic,
    orders(8).map((one) => ({ ...one, data: -1 })),
  );
  const seen: unknown[] = [];
  reader.consume(topic, { group: 'g' }, ({ data }) => seen.push(data)).subscribe();
  await eventually(() => seen.filter((data) => data === -1).length === 8);
  return sorted(seen).slice(8);
}

t.before(async () => {
  ports = await findFreePorts(2);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort: ports[0], kafkaInitialRebalanceDelayMs: 0 };
  broker = await start({ config: { ensemble }, log: () => {} });
});

t.before.each(() => {
  [folder, topic, opened, warnings] = [makeTemporaryDirectory('consume'), `orders-${++runs}`, [], []];
});

t.after.each(async () => {
  for (const one of opened) await one.stop();
  folder.remove();
});

t.after(() => broker.close());

for (const [role, prepare] of Object.entries(ROLES)) {
  t(
    `with ${role}, consume gets a failed event again, and a stop commits running work that calls the runtime`,
    async () => {
      const open = await prepare();
      const reader = await open();
      await reader.publish(topic, orders(400));
      const [done, failing, stopping] = [[] as number[], new Set<unknown>([17]), gate()];
      let blocked = 0;
      const work = async ({ data }: { readonly data?: unknown }) => {
        if (failing.delete(data)) throw new Error('the database is away');
        if (failing.size === 0 && done.length >= 300) {
          blocked += 1;
          await stopping.passed;
          await reader.publish('audit', { type: 'saved' });
        }
        done.push(Number(data));
      };
      const ended = reader
        .consume(topic, { group: 'g', concurrency: 3 }, work)
        .pipe(retry(1))
        .forEach(() => {});
      await eventually(() => blocked >= 1);
      const stopped = reader.stop();
      setTimeout(stopping.open, 50);
      assert.is(await stopped, true);
      await ended;
      for (const key of range(8)) {
        const ofKey = done.filter((data) => data % 8 === key);
        assert.equal(ofKey, sorted(ofKey));
      }
      assert.equal(sorted([...done, ...(await restOf(await open()))]), range(400));
      assert.match(warnings.join('\n'), /consumer g of topic \S+ has failed at the event at .*: the database is away/);
      assert.equal(ofConsumers(), []);
    },
  );

  t(`with ${role}, a stop flushes a consumer's buffer, and waits for its acks`, async () => {
    const open = await prepare();
    const reader = await open();
    await reader.publish(topic, orders(30));
    const consumer = await reader.consumer(topic, { group: 'g', ack: 'manual' });
    let got = 0;
    const ended = consumer.deliveries$
      .pipe(
        tap(() => ++got),
        bufferCount(100),
        concatMap((all) => all),
        concatMap(({ ack }) => nextTurn().then(ack)),
      )
      .forEach(() => {});
    await eventually(() => got === 30);
    assert.is(await reader.stop(), true);
    await ended;
    assert.equal([await restOf(await open()), ofConsumers()], [[], []]);
  });
}

for (const role of ['start', 'a remote app', 'Kafka'])
  t(`with ${role}, a member that joins gets its partitions after the running work of consume`, async () => {
    const open = await ROLES[role]?.();
    assert.ok(open);
    const first = await open();
    await first.publish(topic, orders(80));
    const [started, joined] = [[] as unknown[], gate()];
    const work = ({ data }: { readonly data?: unknown }) => started.push(data) && joined.passed;
    first.consume(topic, { group: 'g', concurrency: 8 }, work).subscribe();
    await eventually(() => started.length === 8);
    const second = role === 'Kafka' ? await open() : role === 'start' ? remoteApp() : (opened.at(-1) as Runtime);
    const seconds: unknown[] = [];
    second.consume(topic, { group: 'g' }, ({ data }) => seconds.push(data)).subscribe();
    // Only a member that took a partition too early could end this wait sooner.
    await eventually(() => seconds.length > 0, { withinMs: role === 'Kafka' ? 4000 : 500 }).catch(() => {});
    joined.open();
    await eventually(() => started.length + seconds.length >= 80);
    assert.equal([sorted([...started, ...seconds]), ofConsumers()], [range(80), []]);
  });

for (const kind of ['consume', 'a loop'])
  t(`a worker's restart waits for ${kind} in another process, which continues and repeats nothing`, async () => {
    const worker = await startWorker();
    const web = remoteApp();
    await web.publish(topic, orders(100));
    const [started, stopping] = [[] as unknown[], gate()];
    const work = async ({ data }: { readonly data?: unknown }) => {
      if (started.push(data) !== 10) return;
      await stopping.passed;
      await web.publish('audit', { type: 'saved' });
    };
    const loop = async () => {
      for await (const { event, ack } of await web.consumer(topic, { group: 'g', ack: 'manual' }))
        await work(event).then(ack);
    };
    const ended = kind === 'consume' ? web.consume(topic, { group: 'g' }, work).forEach(() => {}) : loop();
    await eventually(() => started.length === 10);
    const stopped = worker.stop();
    setTimeout(stopping.open, 50);
    assert.is(await stopped, true);
    await startWorker();
    await eventually(() => new Set(started).size === 100);
    await web.stop();
    await ended;
    assert.equal([sorted(started), ofConsumers()], [range(100), []]);
  });

t('after stopTimeoutMs, a stop aborts the work and says so, and the group gets its event again', async () => {
  const worker = await startWorker();
  await worker.publish(topic, orders(1));
  const signals: AbortSignal[] = [];
  const hang = (_: unknown, { signal }: { signal: AbortSignal }) => new Promise(() => signals.push(signal));
  const ended = worker.consume(topic, { group: 'g', stopTimeoutMs: 20 }, hang).forEach(() => {});
  await (await worker.consumer(topic, { group: 'other', stopTimeoutMs: 20, ack: 'manual' })).pull();
  await eventually(() => signals.length === 1);
  assert.is(await worker.stop(), false);
  await ended;
  assert.is(signals[0]?.aborted, true);
  assert.match(warnings.join('\n'), /consumer g .* aborts its work on the event at offset 0 .*\(stopTimeoutMs\)/);
  assert.match(warnings.join('\n'), /consumer other .* has 1 delivery open after 20 ms \(stopTimeoutMs\)/);
  assert.equal(await restOf(await startWorker()), [0]);
});

t(
  'a remote consume whose partitions are taken by a seek aborts its work, and drops what it has read ahead',
  async () => {
    const worker = await startWorker();
    await worker.publish(topic, orders(50));
    const started: unknown[] = [];
    const work = ({ data }: { readonly data?: unknown }, { signal }: { signal: AbortSignal }) =>
      started.push(data) === 1 && new Promise((_, reject) => signal.addEventListener('abort', reject));
    remoteApp().consume(topic, { group: 'g' }, work).subscribe();
    await eventually(() => started.length === 1);
    await (await worker.eventLog()).seek(topic, 'g', 'end');
    await eventually(() => warnings.some((text) => text.includes('aborts its work')));
    await worker.publish(topic, { type: 'order', data: 'new' });
    await eventually(() => started.includes('new'));
    assert.equal(started.slice(1), ['new']);
  },
);

for (const role of ['start', 'a remote app'])
  t(`with ${role}, an ack after a seek or a close warns, and does not reject`, async () => {
    const reader = await (await ROLES[role]?.())?.();
    assert.ok(reader);
    await reader.publish(topic, orders(1));
    for (const end of ['seek', 'close'] as const) {
      const consumer = await reader.consumer(topic, { group: end, ack: 'manual' });
      const { ack } = await firstValueFrom(consumer.deliveries$);
      await (end === 'seek' ? consumer.seek('start') : consumer.close());
      await ack();
    }
    assert.match(ofConsumers()[0] ?? '', /^consumer seek .* could not commit an ack.*the group has seeked/);
    assert.match(ofConsumers()[1] ?? '', /^consumer close .* could not commit an ack.*the consumer has closed/);
  });

t("a retry after the app's stop completes, so that the process can end", async () => {
  const app = track(defineApp({ config: configOf(), log, signals: false }));
  await app.publish(topic, orders(1));
  const failing$ = app.consume(topic, { group: 'g' }, () => Promise.reject(new Error('away')));
  assert.equal(await firstValueFrom(failing$.pipe(retry({ delay: () => app.stop() }), take(1), toArray())), []);
});

for (const role of ['start', 'an app', 'a guest'])
  t(`with ${role}, a stop that ends the locks of consume's work completes it, and keeps those events`, async () => {
    const open = await ROLES[role]?.();
    assert.ok(open);
    const reader = await open();
    await reader.publish(topic, orders(2));
    const counts = { asked: 0, held: 0 };
    const work = () => {
      counts.asked += 1;
      return reader.lock('/lock', ({ signal }) => pause(600_000, ++counts.held, { signal }));
    };
    const ended = reader.consume(topic, { group: 'g', concurrency: 2 }, work).forEach(() => {});
    await eventually(() => counts.asked === 2 && counts.held === 1);
    assert.equal(await Promise.all([reader.stop(), ended]), [true, undefined]);
    assert.match(warnings.join('\n'), /consumer g .* has failed at the event at .*: the app is stopping/);
    assert.equal(await restOf(await open()), [0, 1]);
  });

t.run();
