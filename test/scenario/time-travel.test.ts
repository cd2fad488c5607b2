/**
 * Time travel against a real ensemble on disk: what clients read of the past, who may, how far it reaches, and the same by
 * its files alone, without a server.
 */

import { CompactedError, EnsembleError } from '../../core/kit/errors.ts';
import { formatZxid } from '../../core/kit/zxid.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { type Acl, type ObservableClient, Permission } from '../../runtime/client/index.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/time travel');
let ensemble: TestEnsemble;
let client: ObservableClient;
let root = '';
let placeCount = 0;

t.before(async () => {
  ensemble = await startTestEnsemble({ replicas: 3, inMemory: false });
});
t.before.each(async () => {
  client = ensemble.client();
  root = `/place${placeCount++}`;
  await client.create(root);
});
t.after.each(() => client.close());
t.after(() => ensemble.close());

function text(data: Buffer | null): string {
  return data?.toString() ?? 'null';
}

const DIGEST_ONLY: readonly Acl[] = [{ perms: Permission.all, scheme: 'auth', id: '' }];
const WORLD_READ: Acl = { perms: Permission.read, scheme: 'world', id: 'anyone' };

async function codeOf(promise: Promise<unknown>): Promise<string> {
  const error = await assert.rejects(promise, EnsembleError);
  return error instanceof EnsembleError ? error.code : '';
}

t('data, children and existence are read as they were, by zxid and by time, from every replica', async () => {
  const created = await client.create2(`${root}/a`, 'one');
  const second = await client.setData(`${root}/a`, 'two');
  await client.create(`${root}/b`);
  await client.setData(`${root}/a`, 'three');
  for (const replica of [1, 2, 3]) {
    const reader = ensemble.client({ replica });
    await reader.sync('/');
    const first = reader.at(created.stat.czxid);
    assert.equal(await first.getData(`${root}/a`), { data: Buffer.from('one'), stat: created.stat });
    assert.is(text((await reader.at(second.mzxid).getData(`${root}/a`)).data), 'two');
    assert.equal((await first.getChildren(root)).children, ['a']);
    assert.is(await first.exists(`${root}/b`), null);
    assert.is(await codeOf(first.getData(`${root}/b`)), 'NO_NODE');
    const then = reader.at(new Date(second.mtime));
    assert.ok((await then.zxid()) >= second.mzxid);
    assert.is(await reader.at(new Date(created.stat.ctime - 3_600_000)).exists(root), null);
    await reader.close();
  }
});

t(
  'the difference of two moments names each znode once, with who changed it last; the present is the end by default',
  async () => {
    const { stat: start } = await client.create2(`${root}/kept`, 'x');
    await client.setData(`${root}/kept`, 'y');
    await client.create(`${root}/made`);
    await client.create(`${root}/gone`);
    await client.delete(`${root}/gone`);
    await client.delete(`${root}/kept`);
    await client.create(`${root}/kept`, 'z');
    const changes = await client.diff(start.czxid, undefined, { path: root });
    assert.equal(
      changes.map(({ path, type, by }) => [path, type, by.op]),
      [
        [`${root}/kept`, 'recreated', 'create'],
        [`${root}/made`, 'created', 'create'],
      ],
    );
    assert.ok(
      changes.every(({ by }) => by.session.hi === client.sessionId?.hi && by.session.lo === client.sessionId.lo),
    );
    const upTo = changes[1]?.by.zxid ?? 0;
    const early = await client.diff(start.czxid, upTo, { path: root });
    assert.equal(
      early.map(({ path, type }) => [path, type]),
      [
        [`${root}/kept`, 'changed'],
        [`${root}/made`, 'created'],
      ],
    );
    assert.is(await codeOf(client.diff(upTo, start.czxid)), 'BAD_ARGUMENTS');
  },
);

t('a difference of thousands of znodes comes in pages, and whole', async () => {
  const { stat: start } = await client.create2(`${root}/many`);
  const names = Array.from({ length: 2500 }, (_, index) => `n${String(index).padStart(5, '0')}`);
  for (let at = 0; at < names.length; at += 500) {
    await Promise.all(names.slice(at, at + 500).map((name) => client.create(`${root}/many/${name}`)));
  }
  const changes = await client.diff(start.czxid, undefined, { path: `${root}/many` });
  assert.equal(
    changes.map(({ path }) => path),
    names.map((name) => `${root}/many/${name}`),
  );
});

t('blame names who made a znode what it is, also one that is gone, with its session', async () => {
  const other = ensemble.client();
  await client.create(`${root}/a`, 'one');
  const changed = await other.setData(`${root}/a`, 'two');
  await other.create(`${root}/a/child`);
  await client.sync(root);
  const found = await client.blame(`${root}/a`);
  assert.equal([found.changed?.zxid, found.changed?.op], [changed.mzxid, 'setData']);
  assert.equal(found.changed?.session, other.sessionId);
  assert.equal(found.created?.session, client.sessionId);
  assert.equal([found.children?.name, found.children?.change], ['child', 'created']);
  await other.create(`${root}/e`, null, { mode: 'ephemeral' });
  const { sessionId } = other;
  await other.close();
  await client.sync(root);
  const gone = await client.blame(`${root}/e`);
  assert.equal([gone.exists, gone.deleted?.op, gone.deleted?.session], [false, 'closeSession', sessionId]);
  const never = await client.blame(`${root}/never`);
  assert.equal([never.exists, never.created, never.deleted], [false, null, null]);
});

t(
  'who may not read a znode now may not read its past, and who might not then does not by its being opened',
  async () => {
    const owner = ensemble.client();
    await owner.addAuth('digest', 'owner:secret');
    const { stat: open } = await owner.create2(`${root}/closed-later`, 'public');
    const closed = await owner.setAcl(`${root}/closed-later`, DIGEST_ONLY);
    assert.is(closed.aversion, 1);
    const { stat: secret } = await owner.create2(`${root}/opened-later`, 'secret', { acl: DIGEST_ONLY });
    await owner.setData(`${root}/opened-later`, 'published');
    const opened = await owner.setAcl(`${root}/opened-later`, [...DIGEST_ONLY, WORLD_READ]);
    const { stat: gone } = await owner.create2(`${root}/gone`, 'secret', { acl: DIGEST_ONLY });
    await owner.delete(`${root}/gone`);
    await client.sync('/');
    assert.is(await codeOf(client.at(open.czxid).getData(`${root}/closed-later`)), 'NO_AUTH');
    assert.is(await codeOf(client.at(secret.czxid).getData(`${root}/opened-later`)), 'NO_AUTH');
    assert.is(await codeOf(client.at(gone.czxid).getData(`${root}/gone`)), 'NO_AUTH');
    assert.is(await codeOf(client.blame(`${root}/closed-later`)), 'NO_AUTH');
    assert.is(await codeOf(client.blame(`${root}/gone`)), 'NO_AUTH');
    const told = await client.diff(open.czxid - 1, undefined, { path: root });
    assert.equal(
      told.map(({ path }) => path),
      [`${root}/opened-later`],
    );
    assert.is(opened.aversion, 1);
    for (const [path, zxid, data] of [
      ['closed-later', open.czxid, 'public'],
      ['opened-later', secret.czxid, 'secret'],
    ] as const) {
      assert.is(text((await owner.at(zxid).getData(`${root}/${path}`)).data), data);
    }
    assert.equal(await owner.at(gone.czxid).exists(`${root}/gone`), gone);
    await owner.close();
  },
);

t('the data of a deleted znode is shown to nobody, also after its path is created again', async () => {
  const path = `${root}/secret`;
  const { stat } = await client.create2(path, 'first');
  const { mzxid } = await client.setData(path, 'second');
  const codes = () => Promise.all([stat.czxid, mzxid].map((zxid) => codeOf(client.at(zxid).getData(path))));
  await client.delete(path);
  assert.equal(await codes(), ['NO_NODE', 'NO_NODE']);
  const again = await client.create2(path, 'third');
  await client.setData(path, 'fourth');
  assert.equal(await codes(), ['NO_NODE', 'NO_NODE']);
  await assert.rejects(client.at(mzxid).getData(path), /has been deleted since/);
  assert.equal(await client.at(stat.czxid).exists(path), stat);
  assert.is(text((await client.at(again.stat.czxid).getData(path)).data), 'third');
});

t('below a chroot paths are those of the client', async () => {
  const below = ensemble.client({ chroot: root });
  const { stat } = await below.create2('/a', 'x');
  await below.setData('/a', 'y');
  assert.is(text((await below.at(stat.czxid).getData('/a')).data), 'x');
  assert.equal(
    (await below.diff(stat.czxid)).map(({ path }) => path),
    ['/a'],
  );
  assert.is((await below.blame('/a')).path, '/a');
  await below.close();
});

t('nothing waits for a question about the past: other requests overtake it', async () => {
  const order: string[] = [];
  const past = client
    .at(1)
    .exists('/')
    .then(() => order.push('past'));
  const present = Array.from({ length: 20 }, (_, index) => client.exists(root).then(() => order.push(`read ${index}`)));
  await Promise.all([past, ...present]);
  assert.is(order.indexOf('read 0') < order.indexOf('past'), true, order.join(', '));
});

t('a future zxid, an invalid time and an aborted request are refused by name', async () => {
  const present = (await client.exists(root))?.czxid ?? 0;
  const error = await assert.rejects(client.at(present + 1_000_000).getData('/'), EnsembleError);
  assert.match(String(error), 'is in the future, the last one is 0x');
  assert.match(
    String(await assert.rejects(client.at(-1).getData('/'), EnsembleError)),
    '-1 is not a zxid; pass a time as a Date',
  );
  assert.is(await codeOf(client.at(new Date(Number.NaN)).getData('/')), 'BAD_ARGUMENTS');
  assert.is(await codeOf(client.at(1).getData('no/path')), 'BAD_ARGUMENTS');
  const given = new AbortController();
  const asked = client.at(present).getData('/', { signal: given.signal });
  given.abort(new Error('given up'));
  assert.match(String(await assert.rejects(asked)), 'given up');
});

t(
  'the past ends with the oldest snapshot kept: what lies before is COMPACTED, with the oldest zxid that can be had',
  async () => {
    const small = await startTestEnsemble({ replicas: 1, inMemory: false, snapCount: 20, autopurgeSnapRetainCount: 3 });
    try {
      const writer = small.client();
      await writer.create('/a');
      for (let round = 0; round < 40; round++) {
        await Promise.all(Array.from({ length: 10 }, () => writer.setData('/a', String(round))));
      }
      const error = await assert.rejects(writer.at(3).getData('/a'), CompactedError);
      assert.ok(error instanceof CompactedError && error.oldestZxid > 3 && error.oldestTime !== null);
      const { stat } = await writer.at(error.oldestZxid).getData('/a');
      assert.is(stat.mzxid, error.oldestZxid);
      assert.is(await codeOf(writer.at(new Date(0)).getData('/a')), 'COMPACTED');
      const created = (await writer.blame('/a')).created;
      assert.equal(
        [created?.zxid, created?.session, created?.op],
        [stat.czxid, null, null],
        'the Stat remembers no more',
      );
    } finally {
      await small.close();
    }
  },
);

t('an ensemble in memory says that it keeps no history, and what to do', async () => {
  const memory = await startTestEnsemble({ replicas: 1 });
  try {
    const reader = memory.client();
    await reader.connected();
    assert.is(reader.supports('history'), false);
    const error = await assert.rejects(reader.at(1).getData('/'), EnsembleError);
    assert.match(String(error), 'connect to a Threadkeeper ensemble with a data directory');
    assert.is(await reader.create('/still-here'), '/still-here');
  } finally {
    await memory.close();
  }
});

t('a replica that is killed loses the questions that it was asked, and answers again when it is back', async () => {
  const reader = ensemble.client({ replica: 1 });
  await reader.connected();
  const outcome = reader.blame(root).then(
    () => 'answered',
    (error: unknown) => (error instanceof EnsembleError ? error.code : String(error)),
  );
  await ensemble.kill(1);
  assert.match(await outcome, /^(answered|CONNECTION_LOSS)$/);
  await reader.connected();
  assert.is((await reader.blame(root)).exists, true);
  await reader.close();
});

t('the same is read from the files, beside the running ensemble and for each replica', async () => {
  const { stat } = await client.create2(`${root}/a`, 'one');
  await client.setData(`${root}/a`, 'two');
  await Promise.all([1, 2, 3].map(async (replica) => ensemble.client({ replica }).sync('/')));
  const zxid = formatZxid(stat.czxid);
  const run = (...words: string[]) => typeCommand(['history', ensemble.dataDir, ...words]);
  for (const replica of [[], ['--replica', '2']]) {
    const found = await typeCommand(['history', ...replica, ensemble.dataDir, 'at', zxid, 'get', `${root}/a`]);
    assert.equal(found, { exitCode: 0, stdout: 'one\n', stderr: '' });
  }
  assert.match((await run('at', '-s', zxid, 'ls', root)).stdout, /^\[a\]\ncZxid = 0x/);
  assert.match(
    (await run('diff', zxid, root)).stdout,
    /^changed {4}\/place\d+\/a {2}data {2}setData 0x\w+ \d{4}-.*Z by 0x\w+\n$/,
  );
  assert.match((await run('blame', `${root}/a`)).stdout, /^created {3}create 0x.*\nchanged {3}setData 0x/);
  assert.match((await run()).stdout, /^oldest {2}0x0\nlast {4}0x\w+\n$/);
  const { lastZxid } = JSON.parse((await run('--json')).stdout) as { readonly lastZxid: string };
  assert.ok(Number(lastZxid) > stat.czxid);
});

t('a mistake on the command line is told with what would be right, and an exit code', async () => {
  const run = (...words: string[]) => typeCommand(['history', ...words]);
  const none = await run(`${ensemble.dataDir}/nowhere`);
  assert.equal(
    [none.exitCode, /neither it nor a numbered folder has version-2/.test(none.stderr)],
    [1, true],
    none.stderr,
  );
  const unknown = await run(ensemble.dataDir, 'look');
  assert.equal([unknown.exitCode, unknown.stderr], [2, 'unknown command look: use at, blame, diff, or no command\n']);
  const moment = await run(ensemble.dataDir, 'at', 'yesterday', 'get', '/');
  assert.equal(
    [moment.exitCode, /"yesterday" is not a valid moment: give a zxid/.test(moment.stderr)],
    [2, true],
    moment.stderr,
  );
  const absent = await run(ensemble.dataDir, '--json', 'at', '1s', 'get', '/absent');
  assert.is(absent.exitCode, 1);
  assert.is((JSON.parse(absent.stderr) as { readonly error: { readonly code: string } }).error.code, 'NO_NODE');
  const help = await run(ensemble.dataDir, 'at', '-h');
  assert.match(help.stdout, /^Usage: at \[-s\] \[-b\] \[-x\] when get\|ls\|stat path/);
});

t.run();
