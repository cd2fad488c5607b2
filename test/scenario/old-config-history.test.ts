/** Earlier releases stored connection strings, and the URLs and headers of webhooks, in the history of configurations. */

import { join } from 'node:path';
import { znodeBytes } from '../../runtime/app/api/requests/znode-requests.ts';
import { APPLIED_PATH, HISTORY_PATH } from '../../runtime/app/config/live/config-history.ts';
import { type Configuration, start } from '../../runtime/app/index.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/old config history');
const directory = makeTemporaryDirectory('old-history');
t.after(() => directory.remove());

const FIRST = `${HISTORY_PATH}/1`;
const headers = { 'x-team': 's3cret', 'x-database': 'Server=db;Password=s3cret' };
const options = { url: 'http://127.0.0.1:1/hooks/s3cret?key=s3cret', headers };
const pipeline = { name: 'p', topic: 't', handler: { use: 'webhook', options, threads: 0 } };
const ENTRY = {
  number: 1,
  time: '2025-01-01T00:00:00.000Z',
  author: 'a',
  comment: '',
  digest: 'd',
  config: { znodes: {}, plugins: [], pipelines: { p: pipeline }, schemas: {} },
  hidden: [],
};

/** Starts on a directory that has that entry. */
async function startAfterEntry(name: string, more: Configuration['ensemble'] = {}) {
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(directory.path, name) };
  const earlier = await start({ config: { ensemble }, log: () => undefined });
  try {
    for (const path of ['/threadkeeper', '/threadkeeper/config', HISTORY_PATH]) {
      if ((await earlier.client().exists(path)) === null) await earlier.client().create(path, '');
    }
    for (const path of [FIRST, APPLIED_PATH]) await earlier.client().create(path, JSON.stringify(ENTRY));
  } finally {
    await earlier.close();
  }
  const lines: string[] = [];
  const config = { ensemble: { ...ensemble, ...more }, pipelines: [{ ...pipeline, inFlightMax: 7 }] };
  return { lines, host: await start({ config, log: (_, text) => void lines.push(text) }) };
}

t('a start removes them and says so, and a rollback takes them from the running configuration', async () => {
  const { host, lines } = await startAfterEntry('plain');
  try {
    const stored = await Promise.all([FIRST, APPLIED_PATH].map((path) => host.client().getData(path)));
    const shown = [await znodeBytes(host, FIRST), JSON.stringify(await host.liveConfig.entry(1))];
    assert.not.match([...stored.map(({ data }) => data), ...shown, ...lines].join('\n'), 's3cret');
    assert.match(lines.join('\n'), 'removed secrets from the stored configurations 1: change those passwords');
    assert.ok((await host.liveConfig.rollback(1)).changed);
    assert.equal(host.pipelines.config.pipelines[0]?.handler?.options, options);
  } finally {
    await host.close();
  }
});

t('an entry from before authentication does not become trusted by losing its secrets', async () => {
  const { host } = await startAfterEntry('secured', { saslUsers: { shop: 'pw' } });
  try {
    assert.not.match(String((await host.client().getData(FIRST)).data), 's3cret');
    await assert.rejects(host.liveConfig.rollback(1), /others could have written configuration 1/);
  } finally {
    await host.close();
  }
});

t.run();
