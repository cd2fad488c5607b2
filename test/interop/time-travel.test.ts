/**
 * Time travel and Apache ZooKeeper: its servers are not asked what they do not know, and the files that one of them writes
 * hold a past that can be read like that of ours.
 */

import { EnsembleError } from '../../core/kit/errors.ts';
import { FilePast, findHistory } from '../../runtime/cli/history.ts';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { HistoryReader } from '../../runtime/ensemble/storage/history-reader.ts';
import { nodeFileSystem } from '../../runtime/kit/files/file-system.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { assert, suite } from '../support/suite.ts';
import { readTree } from '../support/tree-text.ts';

const t = suite('interop/time travel');

let apache: ApacheEnsemble;
let client: ObservableClient;

t.before(async () => {
  // Snapshots in quick succession, while writes go on.
  apache = await startApacheZooKeeper({ systemProperties: { 'zookeeper.snapCount': 30 } });
  client = connect(apache.connectString);
});
t.after(async () => {
  await client.close();
  await apache.stop();
});

t('a server of Apache ZooKeeper is not asked, and the session goes on', async () => {
  await client.connected();
  assert.is(client.supports('history'), false);
  for (const asked of [client.at(1).getData('/'), client.diff(1), client.blame('/'), client.at(new Date()).zxid()]) {
    const error = await assert.rejects(asked, EnsembleError);
    assert.match(String(error), 'threadkeeper history DIR');
    assert.is(error instanceof EnsembleError && error.code, 'UNIMPLEMENTED');
  }
  assert.is(client.state, 'connected');
  assert.is(await client.create('/goes-on'), '/goes-on');
});

t('every state that clients have seen is read back from its files, across its snapshots', async () => {
  const states = new Map<number, string>();
  await client.create('/t');
  for (let step = 0; step < 120; step++) {
    const name = `/t/n${step % 11}`;
    const present = await client.exists(name);
    if (present === null) await client.create(name, `made ${step}`);
    else if (step % 3 === 0) await client.delete(name);
    else await client.setData(name, `set ${step}`);
    const other = await client.create2('/last', String(step), { mode: 'ephemeral' });
    states.set(other.stat.czxid, await readTree(client, '/t'));
    await client.delete('/last');
  }
  const place = findHistory({ directory: apache.servers[0]?.dataDir ?? '' });
  const past = new FilePast(new HistoryReader({ fileSystem: nodeFileSystem, place }));
  for (const [zxid, text] of states) {
    const view = past.at(zxid);
    assert.equal(await readTree(view, '/t'), text, `as of ${zxid}`);
  }
  const [first = 0] = states.keys();
  const changes = await past.diff(first, undefined, { path: '/t' });
  assert.ok(changes.length > 5 && changes.every(({ by }) => by.session.hi === client.sessionId?.hi));
  const blame = await past.blame('/last');
  assert.equal([blame.exists, blame.deleted?.op, blame.deleted?.session], [false, 'delete', client.sessionId]);
});

t.run();
