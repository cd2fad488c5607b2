/** The link from a key's timeline to its event, for a topic on Kafka. */

import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { hasBrowser, Looking } from './looking.ts';

const t = suite('page/kafka event');

const closers: (() => unknown)[] = [];
t.after(async () => {
  for (const close of closers.reverse()) await close();
});

t('"View event" shows its data', async () => {
  if (!hasBrowser) return console.log('page/kafka event: there is no Chromium (apt-get install chromium)');
  const [[kafkaPort = 0, port = 0], stores] = [await findFreePorts(2), makeTemporaryDirectory('kafka-event')];
  const server = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } },
    log() {},
  });
  closers.push(
    () => stores.remove(),
    () => server.close(),
  );
  const config = {
    ensemble: { connect: server.connectString, storeDir: stores.path, ui: { port } },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 2 } },
    timeline: { keepMs: 3_600_000 },
    pipelines: [{ name: 'orders', topic: 'orders', handler: () => undefined }],
  };
  const runtime = await start({ config, log() {} });
  closers.push(() => runtime.close());
  await runtime.request('orders', { type: 'order', partitionkey: 'ada', data: 'green tea' }, { timeoutMs: 90_000 });
  const looking = await Looking.begin();
  closers.push(() => looking.end());
  const page = await looking.at(`http://127.0.0.1:${port}/#/key?key=ada`);
  await page.getByRole('link', { name: 'View event' }).click();
  await page.getByText('"data": "green tea"').waitFor();
});

t.run();
