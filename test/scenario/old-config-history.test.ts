/** Earlier releases stored the URLs and headers of webhooks in the history of configurations. */

import { adminRequests } from '../../runtime/app/api/requests/all-requests.ts';
import { znodeBytes } from '../../runtime/app/api/requests/znode-requests.ts';
import { APPLIED_PATH, HISTORY_PATH } from '../../runtime/app/config/live/config-history.ts';
import { start } from '../../runtime/app/index.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/old config history');
const directory = makeTemporaryDirectory('old-history');
t.after(() => directory.remove());

const options = { url: 'http://127.0.0.1:1/hooks/s3cret?key=s3cret', headers: { 'x-team': 's3cret' } };
const pipeline = { name: 'p', topic: 't', handler: { use: 'webhook', options, threads: 0 } };
const config = { znodes: {}, plugins: [], pipelines: { p: pipeline }, schemas: {} };
const ENTRY = {
  number: 1,
  time: '2025-01-01T00:00:00.000Z',
  author: 'a',
  comment: '',
  digest: 'd',
  config,
  hidden: [],
};

t('no request shows them, the first start names their entries, and a rollback still has them', async () => {
  const ensemble = { clientPort: 0, replicas: 1, dataDir: directory.path };
  const earlier = await start({ config: { ensemble }, log: () => undefined });
  try {
    for (const path of ['/threadkeeper', '/threadkeeper/config', HISTORY_PATH]) {
      if ((await earlier.client().exists(path)) === null) await earlier.client().create(path, '');
    }
    for (const path of [`${HISTORY_PATH}/1`, APPLIED_PATH]) {
      await earlier.client().create(path, JSON.stringify(ENTRY));
    }
  } finally {
    await earlier.close();
  }
  const lines: string[] = [];
  const host = await start({ config: { ensemble }, log: (_, text) => void lines.push(text) });
  try {
    const path = `${HISTORY_PATH}/1`;
    const shown = [(await znodeBytes(host, path)).toString()];
    for (const [name, params] of [
      ['znodes.read', { path }],
      ['config.entry', { number: 1 }],
      ['config.plan', { to: 1 }],
      ['config.apply', { to: 1 }],
      ['config.show', {}],
    ] as const) {
      const answer = adminRequests().answer(name, params, { host, signal: new AbortController().signal });
      shown.push(JSON.stringify(answer.type === 'value' ? await answer.value : null));
    }
    assert.match(shown[0] ?? '', 'http://127.0.0.1:1/(hidden)');
    assert.not.match([...shown, ...lines].join('\n'), 's3cret');
    assert.match(lines.join('\n'), 'has stored secret options, URLs or headers in configurations 1;');
    assert.equal(host.pipelines.config.pipelines[0]?.handler?.options, options);
  } finally {
    await host.close();
  }
});

t.run();
