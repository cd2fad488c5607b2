/** Each call of a handle has the same result in each place where an app runs. */

import { join } from 'node:path';
import { defineJob } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/index.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';
import { CALLS, HANDLERS, handlesOf } from './handle-calls.ts';

const t = suite('scenario/a handle in each place', { timeoutMs: 180_000 });

const opened: { close(): Promise<void> }[] = [];
let site: KafkaSite;
let places: Awaited<ReturnType<typeof openPlaces>>;

async function openPlaces() {
  const [port = 0] = await findFreePorts(1);
  const quiet = { env: {}, log() {} };
  const config = { ensemble: { dataDir: join(site.path, 'data'), replicas: 1, clientPort: null, ui: { port } } };
  const owner = defineApp({ handlers: HANDLERS, config, signals: false, ...quiet });
  opened.push(owner);
  await owner.start();
  const guest = await joinRuntime({ config, pipelines: false, ...quiet });
  const remote = defineApp({ remote: { url: `http://127.0.0.1:${port}` }, signals: false, ...quiet });
  opened.push(guest, remote);

  const worker = await site.startApp('first', { handlers: HANDLERS });
  await site.startApp('second', { handlers: HANDLERS });
  const other = await site.startApp('other', { handlers: [defineJob({ name: 'other', run() {} })] });
  const web = await site.startApp('web', { handlers: HANDLERS, pipelines: false });
  for (const { name } of HANDLERS) await site.untilShared(worker, name, 2);
  return { owner, guest, remote, worker, other, web };
}

const PLACES = [
  ['owner', 'the owner of a data directory'],
  ['guest', 'a web process on the data directory'],
  ['remote', 'a remote app'],
  ['worker', 'a worker on Kafka'],
  ['other', 'a worker on Kafka without the job'],
  ['web', 'a web process on Kafka'],
] as const;

t.before(async () => {
  site = await openKafkaSite(2);
  opened.push(site);
  places = await openPlaces();
});

t.after(async () => {
  for (const one of opened.reverse()) await one.close();
});

t('the table has every member of a handle', () => {
  const members = new Set<string>();
  for (let one = handlesOf(unchecked({ peek() {} })).flows; one !== Object.prototype; one = Object.getPrototypeOf(one))
    for (const name of Object.getOwnPropertyNames(one)) members.add(name);
  members.delete('constructor');
  assert.equal(Object.keys(CALLS).sort(), [...members].sort());
});

for (const [place, description] of PLACES)
  for (const [name, { make, returns }] of Object.entries(CALLS))
    t(`${name} works in ${description}`, async () => {
      assert.equal(await make(handlesOf(places[place]), `${place}/${name}/`), returns);
    });

t.run();
