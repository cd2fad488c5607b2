import { EnsembleError } from '../../../../../core/kit/errors.ts';
import { startTestEnsemble, type TestEnsemble } from '../../../../../runtime/app/testing.ts';
import { connect, ObservableClient, type ZnodeCommit } from '../../../../../runtime/client/index.ts';
import { TreeMirror } from '../../../../../runtime/client/watches/tree-mirror.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/tree mirror');
let ensemble: TestEnsemble;

/** As of a server before ZooKeeper 3.6. */
class ClientOfAnOldServer extends ObservableClient {
  override addWatch(path: string): Promise<void> {
    return Promise.reject(new EnsembleError('UNIMPLEMENTED', path));
  }
}

t.before(async () => {
  ensemble = await startTestEnsemble({ replicas: 1 });
});
t.after(() => ensemble.close());

/** Every znode below the path, with its data. */
async function read(client: ObservableClient, path: string, found = new Map<string, string>()) {
  found.set(path, String((await client.getData(path)).data));
  for (const name of (await client.getChildren(path)).children) await read(client, `${path}/${name}`, found);
  return found;
}

function shown(commits: readonly ZnodeCommit[]): Map<string, string> {
  const znodes = new Map<string, string>();
  for (const { type, path, data } of commits.flatMap(({ changes }) => changes)) {
    if (type === 'deleted') znodes.delete(path);
    else znodes.set(path, String(data));
  }
  return znodes;
}

t('without lasting watches it comes to the same tree, whose root may be missing at first', async () => {
  const [client, writer] = [new ClientOfAnOldServer(ensemble.connectString), connect(ensemble.connectString)];
  const commits: ZnodeCommit[] = [];
  const errors: unknown[] = [];
  const mirror = new TreeMirror(client, '/t', {
    onCommit: (commit) => commits.push(commit),
    onEnd: (error) => errors.push(error),
  });
  await eventually(() => commits.length === 1);
  await writer.create('/t', 'root');
  for (let round = 0; round < 6; round++) {
    for (const path of ['/t/a', '/t/a/b', '/t/a/b/c', '/t/d']) await writer.create(path, `made ${round}`);
    await writer.setData('/t/a/b/c', `changed ${round}`);
    if (round === 5) break;
    // Deleted and recreated at once, often before it is read.
    for (const path of ['/t/a/b/c', '/t/a/b', '/t/a']) await writer.delete(path);
    await writer.delete('/t/d');
  }
  const expected = JSON.stringify([...(await read(writer, '/t'))].sort());
  await eventually(() => JSON.stringify([...shown(commits)].sort()) === expected);
  await writer.setData('/t/a/b/c', 'at last');
  await eventually(() => shown(commits).get('/t/a/b/c') === 'at last');
  assert.equal(errors, []);
  mirror.stop();
  await Promise.all([client.close(), writer.close()]);
});

t.run();
