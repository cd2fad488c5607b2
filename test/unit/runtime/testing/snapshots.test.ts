import { startTestEnsemble, type TestEnsemble } from '../../../../runtime/app/testing.ts';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('testing/snapshots');
let started: TestEnsemble[] = [];

t.after.each(async () => {
  await Promise.all(started.map((ensemble) => ensemble.close()));
  started = [];
});

async function start(replicas: number): Promise<TestEnsemble> {
  const ensemble = await startTestEnsemble({ replicas });
  started.push(ensemble);
  return ensemble;
}

for (const replicas of [1, 3]) {
  t(`an ensemble of ${replicas} restores its snapshot, including Stats, on the same ports`, async () => {
    const ensemble = await start(replicas);
    const client = ensemble.client();
    await client.create('/kept', 'one');
    await client.setData('/kept', 'two');
    const before = await client.getData('/kept');
    const snapshot = await ensemble.snapshot();
    const { connectString } = ensemble;
    for (let round = 0; round < 3; round++) {
      const writer = ensemble.client();
      await writer.delete('/kept');
      await writer.create('/extra');
      await ensemble.restore(snapshot);
      const reader = ensemble.client();
      assert.equal(await reader.getData('/kept'), before);
      assert.is(await reader.exists('/extra'), null);
      await reader.create(`/another-${round}`);
    }
    assert.is(ensemble.connectString, connectString);
  });
}

t('after a restore, sessions of the snapshot continue with their ephemerals, and later ones have expired', async () => {
  const ensemble = await start(3);
  const early = ensemble.client();
  await early.create('/early', null, { mode: 'ephemeral' });
  const snapshot = await ensemble.snapshot();
  const late = ensemble.client();
  await late.create('/late', null, { mode: 'ephemeral' });
  await ensemble.restore(snapshot);
  assert.ok(await eventually(() => early.exists('/early').catch(() => null)));
  await eventually(() => late.state === 'lost');
  assert.is(await early.exists('/late'), null);
});

t('a fork is another ensemble with the same tree, and later changes are separate', async () => {
  const ensemble = await start(1);
  const client = ensemble.client();
  await client.create('/shared', 'x');
  const fork = await ensemble.fork();
  started.push(fork);
  assert.is.not(fork.connectString, ensemble.connectString);
  const other = fork.client();
  assert.equal(await other.getData('/shared'), await client.getData('/shared'));
  await other.create('/only-there');
  assert.is(await client.exists('/only-there'), null);
});

t('an ensemble on disk can be forked into memory, but cannot restore a snapshot', async () => {
  const ensemble = await startTestEnsemble({ replicas: 1, inMemory: false });
  started.push(ensemble);
  await ensemble.client().create('/on-disk');
  const fork = await ensemble.fork();
  started.push(fork);
  assert.ok(await fork.client().exists('/on-disk'));
  await assert.rejects(ensemble.restore(await ensemble.snapshot()), /in memory/);
});

t('replicas that die after a restore fetch the restored tree', async () => {
  const ensemble = await start(3);
  await ensemble.client().create('/kept');
  await ensemble.restore(await ensemble.snapshot());
  for (const replica of [1, 2, 3]) {
    await ensemble.kill(replica);
    await ensemble.settled();
    assert.ok(await ensemble.client({ replica }).exists('/kept'));
  }
});

t('a restarted replica serves again when restart resolves', async () => {
  const ensemble = await start(3);
  await ensemble.client().create('/kept');
  const replica = await ensemble.restart('leader');
  assert.ok(await ensemble.client({ replica }).exists('/kept'));
});

t('an ensemble that reuses threads of a closed one has none of its data', async () => {
  const first = await startTestEnsemble();
  await first.client().create('/of-the-first');
  await first.close();
  const second = await start(3);
  assert.is(await second.client().exists('/of-the-first'), null);
});

t.run();
