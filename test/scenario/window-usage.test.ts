/** A monthly meter in a running app, with most of its state on disk: a restart, a look inside, a bad zone and an erase. */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { filesWith } from '../support/marked-files.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { readVisible } from '../support/topic-progress.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/window-usage', { timeoutMs: 120_000 });

const aggregates = { users: { by: 'distinct', of: 'data.user' }, p95: { by: 'percentile', of: 'data.ms', p: 95 } };
const options = { months: { timezone: { part: 'data.zone' } }, early: true, aggregates };
const pipelines = [{ name: 'usage', topic: 'calls', operators: [{ use: 'window', options }], to: 'months' }];
const directory = makeTemporaryDirectory('window-usage');
let runtime: Runtime | undefined;

function calls(customer: string, zone: string, [from, below]: readonly [number, number], month = '03') {
  return Array.from({ length: below - from }, (_, n) => ({
    type: 'call',
    partitionkey: customer,
    time: `2024-${month}-15T00:00:00Z`,
    data: { zone, user: `<${customer}-user-${from + n}>`, ms: from + n },
  }));
}

async function restartWith(events: ReturnType<typeof calls>): Promise<Runtime> {
  await runtime?.stop();
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines };
  runtime = await start({ config, cwd: directory.path, env: {}, log() {} });
  await runtime.publish('calls', events);
  await runtime.catchUp('usage');
  return runtime;
}

t.before(() => {
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '2000';
});

t.after(async () => {
  await runtime?.close();
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  directory.remove();
});

t('it counts each user once through restarts, and forgets an erased customer', async () => {
  await restartWith([...calls('acme', 'Europe/Berlin', [0, 300]), ...calls('gone', 'Asia/Tokyo', [0, 50])]);
  const app = await restartWith([
    ...calls('acme', 'Europe/Berlin', [200, 500]),
    ...calls('acme', 'Berlin', [900, 901]),
  ]);
  const typed = async (...words: readonly string[]) =>
    (await typeCommand([...words, '--json', '--client-port', `${app.clientPorts[0]}`])).stdout;
  assert.equal(JSON.parse(await typed('events', 'state', 'usage', 'acme'))[0].value, { users: 500, p95: 469 });
  assert.match(await typed('events', 'dlq', 'list', 'usage'), /data.zone is \\"Berlin\\", not an IANA time zone/);
  await app.erase('gone', { topics: ['months'] });
  assert.equal(filesWith(directory.path, 'gone-user'), []);
  assert.ok(filesWith(directory.path, 'acme-user').length > 0);

  const results: CloudEvent[] = [];
  await readVisible(await restartWith(calls('acme', 'UTC', [0, 1], '05')), 'months', ({ event }) =>
    results.push(event),
  );
  const finals = results.map(({ data }) => propertiesOf(data)).filter(({ final }) => final);
  const span = { start: '2024-02-29T23:00:00.000Z', end: '2024-03-31T22:00:00.000Z' };
  assert.equal(finals, [{ key: 'acme', ...span, users: 500, p95: 469, final: true }]);
  assert.is(new Set(results.filter(({ partitionkey }) => partitionkey === 'acme').map(({ id }) => id)).size, 602);
});

t.run();
