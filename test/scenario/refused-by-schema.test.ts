/** A topic gets its first schema while starts wait in it. A test topology has no records, and so does not check them again. */

import { defineHandler } from '../../core/hooks/index.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/starts that a schema refuses');
const directory = makeTemporaryDirectory('refused-by-schema');
const seen: unknown[] = [];
const job = defineJob({ name: 'job', run: ({ data }) => seen.push(data) && data });
const audit = defineHandler({
  name: 'audit',
  state: true,
  failures: true,
  create: () => ({ handle: ({ data }) => void seen.push(data), onFailure: ({ event }) => void seen.push(event?.data) }),
});
const pipelines = [job, audit].map((handler) => ({ name: handler.name, topic: 'job', handler }));
let app: Runtime;

async function deploy(config: object) {
  await app?.close();
  const ensemble = { clientPort: 0, replicas: 1, dataDir: directory.path };
  app = await start({ config: { ensemble, propagator: 'log', topics: { job: {} }, ...config }, log: () => {} });
  return runsOf(app, job);
}

t.after(async () => {
  await app.close();
  await directory.remove();
});

t('a key whose latest start is refused shows as failed, and no code of yours gets that start', async () => {
  let jobs = await deploy({ pipelines });
  await jobs.result((await jobs.start('first', { key: 'used' })).key);
  jobs = await deploy({ pipelines: [] });
  for (const [key, starts] of Object.entries({ used: [7], fresh: [7], behind: ['good', 7], fixed: [7, 'good'] }))
    for (const data of starts) await jobs.start(data, { key });
  jobs = await deploy({ pipelines, schemas: { job: { schema: { type: 'string' }, types: ['start'] } } });
  for (const key of ['used', 'fresh', 'behind']) {
    await assert.rejects(jobs.result(key), /dead letter.*schema of topic job/);
    await eventually(async () => (await jobs.get(key))?.status === 'failed');
  }
  assert.is(await jobs.result('fixed'), 'good');
  for (const { name } of pipelines) await eventually(async () => (await app.statusOf(name)).work.failed === 4);
  assert.not(seen.includes(7));
});

t.run();
