/** What `start` prints when it is ready, for programs and for people. */

import { definePipeline } from '../../../../plugins/streams/index.ts';
import { loadConfig } from '../../../../runtime/app/config/load.ts';
import { readySummary } from '../../../../runtime/cli/ready-summary.ts';
import { readyLine } from '../../../../runtime/cli/start.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('cli/ready summary');

const connectString = 'localhost:12181,localhost:12182';
const ready = {
  clientPorts: [12181, 12182],
  secureClientPorts: [],
  kafkaPorts: [],
  connectString,
  page: null,
  startMs: 200,
  ms: 400,
};

t('programs get one line', () => {
  assert.is(readyLine(ready), 'ready ports=12181,12182 ms=400 replicas=2 startMs=200');
  assert.match(readyLine({ ...ready, secureClientPorts: [12281, 12282] }), / securePorts=12281,12282$/);
  assert.match(readyLine({ ...ready, kafkaPorts: [9092, 9093] }), / kafkaPorts=9092,9093$/);
  const connected = { ...ready, clientPorts: [], connectString: 'zk1:2181/app' };
  assert.is(readyLine(connected), 'ready ports= ms=400 replicas=0 startMs=200 connected=zk1:2181/app');
});

t('people get addresses, pipelines, and commands to try', async () => {
  const { config } = await loadConfig({
    cwd: '/srv',
    env: {},
    inline: {
      ensemble: { replicas: 2, clientPort: 12181, adminPort: 8081 },
      pipelines: [
        {
          name: 'billing',
          topic: 'orders',
          generator: { use: 'http', options: { port: 8080, path: '/orders' } },
          handler: { use: './bill.mjs' },
        },
        { name: 'audit', topic: 'orders', operators: [{ use: 'sample' }], to: 'some' },
      ],
    },
  });
  assert.snapshot(
    readySummary(ready, { config, hasColors: false }),
    `ready in 400 ms

  ZooKeeper  2 replicas on 127.0.0.1, ports 12181, 12182
  data       /srv/data
  admin      http://127.0.0.1:8081/commands
  pipelines  billing: http (POST http://127.0.0.1:8080/orders) → ./bill.mjs
             audit: topic orders → sample → topic some

  try        npx threadkeeper cli -server localhost:12181 ls /
             npx threadkeeper status --client-port 12181
  stop       Ctrl-C
`,
  );
});

t('with a page, people get the address of each stream that has kept tables', async () => {
  const pipelines = [
    definePipeline('copy', (from) => from('keep').to('copies')),
    definePipeline('last', (from) => from('hits').keep()),
    definePipeline('site', (from) => from('hits').keep({ name: 'now' })),
  ];
  const { config } = await loadConfig({ cwd: '/srv', env: {}, inline: { pipelines } });
  const summary = readySummary({ ...ready, page: 'http://127.0.0.1:8088/' }, { config, hasColors: false });
  assert.equal(summary.match(/.*http:.*/g), [
    '  page       http://127.0.0.1:8088/',
    '  tables     http://127.0.0.1:8088/#/pipelines?name=last',
    '             http://127.0.0.1:8088/#/pipelines?name=site',
  ]);
  assert.match(summary, `npx threadkeeper query --client-port 12181 'select * from "site/now" limit 10'`);
  assert.not.match(readySummary(ready, { config, hasColors: false }), 'tables');
});

t('the query to try is of a SQL table, if there is one', async () => {
  const pipelines = [definePipeline('site', (from) => from('hits').keep({ name: 'now' }))];
  const tables = { hits: { rows: 'all', columns: { path: 'text' } } } as const;
  const { config } = await loadConfig({ cwd: '/srv', env: {}, inline: { pipelines, tables } });
  assert.match(readySummary(ready, { config, hasColors: false }), `'select * from "hits" limit 10'`);
});

t.run();
