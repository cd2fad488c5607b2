import { startTestEnsemble, type TestEnsemble } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('testing/test-clock');
let ensemble: TestEnsemble;

t.before(async () => {
  ensemble = await startTestEnsemble({ tickTimeMs: 200 });
});
t.after(() => ensemble.close());

const TIMEOUT_MS = 2000;

t("the session of a disconnected client expires by the ensemble's clock", async () => {
  const watching = ensemble.client();
  const client = ensemble.client({ sessionTimeoutMs: TIMEOUT_MS });
  await client.create('/mine', null, { mode: 'ephemeral' });
  await ensemble.cut({ client });
  await ensemble.clock.advance(TIMEOUT_MS / 2);
  await watching.sync('/');
  assert.ok(await watching.exists('/mine'), 'half of the time has passed');
  await ensemble.clock.advance(TIMEOUT_MS);
  await watching.sync('/');
  assert.is(await watching.exists('/mine'), null);
});

t('the session of a connected client stays alive, on every replica', async () => {
  const clients = [1, 2, 3].map((replica) => ensemble.client({ replica, sessionTimeoutMs: TIMEOUT_MS }));
  await Promise.all(clients.map((client, index) => client.create(`/at-${index}`, null, { mode: 'ephemeral' })));
  await ensemble.clock.advance(20 * TIMEOUT_MS);
  await Promise.all(clients.map((client) => client.sync('/')));
  for (const [index, client] of clients.entries()) assert.ok(await client.exists(`/at-${index}`));
});

t('unused containers are removed, and mtimes follow the clock', async () => {
  const client = ensemble.client();
  const beforeMs = Date.now() + ensemble.clock.aheadMs;
  await client.create('/container', null, { mode: 'container' });
  await client.create('/container/child');
  await client.delete('/container/child');
  await ensemble.clock.advance(24 * 3_600_000);
  await client.sync('/');
  assert.is(await client.exists('/container'), null);
  await client.create('/later');
  const stat = await client.exists('/later');
  assert.ok(Number(stat?.mtime) >= beforeMs + 24 * 3_600_000, String(stat?.mtime));
});

t('a restarted replica has the same time', async () => {
  const client = ensemble.client();
  // The session of a client that is still connecting would expire.
  await client.connected();
  await ensemble.clock.advance(3_600_000);
  await client.create('/before');
  const { leader } = ensemble;
  await ensemble.kill('leader');
  await ensemble.settled();
  assert.ok(leader);
  // Until the restarted replica leads.
  while (ensemble.leader !== leader) {
    await ensemble.kill('leader');
    await ensemble.settled();
  }
  const later = ensemble.client();
  await later.create('/after');
  const [before, after] = [await later.exists('/before'), await later.exists('/after')];
  assert.ok(Number(after?.ctime) >= Number(before?.ctime), `${after?.ctime} after ${before?.ctime}`);
});

t('an invalid time is refused', async () => {
  for (const ms of [-1, 0.5, Number.NaN, 40 * 24 * 3_600_000]) {
    await assert.rejects(ensemble.clock.advance(ms), new RegExp(`found ${ms}`));
  }
});

t.run();
