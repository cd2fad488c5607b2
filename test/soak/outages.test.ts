// timeout: 600s
/**
 * Apache ZooKeeper is away, then Apache Kafka, then both, each until the log says so: the process goes on, and each event has counted
 * once. `npm run soak -- interop` makes outages of a minute.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { type ApacheKafka, SHORT_SESSION, startApacheKafka } from '../support/apache-kafka.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { IS_LONG_RUN } from '../support/long-run.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('soak/outages', { timeoutMs: IS_LONG_RUN ? 900_000 : 500_000 });

const OUTAGE_MS = IS_LONG_RUN ? 60_000 : 0;
/** More than there is time for. */
const MANY = 100_000_000;

let zookeeper: ApacheEnsemble;
let kafka: ApacheKafka;
let runtime: Runtime | null = null;
const lines: string[] = [];
const { error: tell } = console;

t.before(async () => {
  // Plugins log there.
  console.error = (line: string) => void lines.push(line);
  [zookeeper, kafka] = await Promise.all([startApacheZooKeeper(), startApacheKafka({ config: SHORT_SESSION })]);
});
t.after(async () => {
  await runtime?.close();
  await Promise.all([zookeeper.stop(), kafka.stop()]);
  console.error = tell;
});

async function begin(): Promise<Runtime> {
  const propagator = { use: 'kafka', options: { brokers: kafka.address, partitions: 3 } };
  const generator = { use: testPlugin('counting-generator'), options: { count: MANY, keys: 7, pauseMs: 20 } };
  runtime = await start({
    config: {
      ensemble: { connect: zookeeper.connectString },
      pipelines: [
        {
          name: 'relay',
          topic: 'in',
          propagator,
          generator,
          handler: { use: testPlugin('relay-handler'), threads: 0 },
        },
        { name: 'out', topic: 'out', propagator },
      ],
    },
    log: (_level, text) => void lines.push(text),
  });
  return runtime;
}

t('while ZooKeeper, Kafka or both are away, pipelines wait; then each event counts once', async () => {
  const run = await begin();
  const handled = () => run.pipelines.status().pipelines.find(({ name }) => name === 'relay')?.handled ?? 0;
  const more = async (): Promise<void> => {
    const before = handled();
    await eventually(() => handled() > before);
  };
  const withoutZooKeeper = { end: () => zookeeper.kill9(0), restart: () => zookeeper.restart(0), says: 'the ensemble' };
  const withoutKafka = { end: () => kafka.kill(), restart: () => kafka.restart(), says: 'Kafka' };
  for (const away of [[withoutZooKeeper], [withoutKafka], [withoutZooKeeper, withoutKafka]]) {
    await more();
    lines.length = 0;
    await Promise.all(away.map(({ end }) => end()));
    const said = away[0]?.says ?? '';
    await eventually(() => lines.some((line) => line.includes(`waits for ${said} at `)));
    await delay(OUTAGE_MS);
    await Promise.all(away.map(({ restart }) => restart()));
  }
  await more();
  const client = run.client();
  const read = async (path: string) => JSON.parse((await client.getData(path)).data?.toString() ?? 'null');
  // A broker that was killed gives some partitions to the member of before until its session ends.
  await eventually(async () => {
    assert.ok(await run.pipelines.drain('relay', { withinMs: 60_000 }));
    const count = await read('/threadkeeper/pipelines/relay/checkpoint');
    const relayed = await read('/relayed');
    if (isDeepStrictEqual(relayed, { count, sum: (count * (count - 1)) / 2 })) return true;
    assert.ok(relayed.count < count, `${relayed.count} of ${count} events were counted`);
    await run.pipelines.resume('relay');
    return false;
  });
});

t.run();
