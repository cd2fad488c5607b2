import { startTestEnsemble, type TestEnsemble } from '../../../../runtime/app/testing.ts';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('testing/test-ensemble');
let ensemble: TestEnsemble;

t.before(async () => {
  ensemble = await startTestEnsemble();
});
t.after.each(async () => {
  ensemble.heal();
  await ensemble.settled();
});
t.after(() => ensemble.close());

t('an expired session is gone with its ephemerals on every replica, and its client is lost', async () => {
  const watching = [1, 2, 3].map((replica) => ensemble.client({ replica }));
  for (let round = 0; round < 10; round++) {
    const client = ensemble.client();
    await client.create('/expiring', null, { mode: 'ephemeral' });
    await ensemble.expire(client);
    assert.is(client.state, 'lost');
    assert.equal(await Promise.all(watching.map((other) => other.exists('/expiring'))), [null, null, null]);
    await assert.rejects(client.exists('/'), /session/);
  }
});

t('a closed ensemble makes no client, which would retry forever', async () => {
  const closed = await startTestEnsemble({ replicas: 1 });
  await closed.close();
  assert.throws(() => closed.client(), /closed/);
});

t('expiring a session twice is an error', async () => {
  const client = ensemble.client();
  await client.exists('/');
  const { sessionId } = client;
  assert.ok(sessionId);
  await ensemble.expire(sessionId);
  await assert.rejects(ensemble.expire(sessionId), /does not know session 0x/);
});

t('a client that is cut off from its server continues its session on another one', async () => {
  const client = ensemble.client();
  await client.create('/cut', null, { mode: 'ephemeral' });
  const { server, sessionId } = client;
  assert.ok(server);
  await ensemble.cut({ client, replica: ensemble.servers.indexOf(server) + 1 });
  assert.ok(await eventually(() => client.exists('/cut').catch(() => null)));
  assert.is.not(client.server, server);
  assert.equal(client.sessionId, sessionId);
});

t('a client over the bus can be cut off too, and reconnects after heal', async () => {
  const client = ensemble.client({ carrier: 'bus' });
  await client.create('/bus', null, { mode: 'ephemeral' });
  await ensemble.cut({ client });
  assert.is(client.state, 'suspended');
  ensemble.heal({ client });
  assert.ok(await eventually(() => client.exists('/bus').catch(() => null)));
});

t('a replica that is cut off from the others stops serving until heal, and then catches up', async () => {
  const { leader } = ensemble;
  assert.ok(leader);
  const others = [1, 2, 3].filter((id) => id !== leader);
  await Promise.all(others.map((other) => ensemble.cut({ replicas: [leader, other] })));
  const client = ensemble.client({ replica: others[0] ?? 0 });
  await client.create('/while-apart');
  await eventually(() => ensemble.state.replicas.some(({ id, role }) => id === leader && !role.active));
  ensemble.heal();
  await ensemble.settled();
  const returned = ensemble.client({ replica: leader });
  await returned.sync('/');
  assert.ok(await returned.exists('/while-apart'));
});

t('unknown links are refused by name', async () => {
  await assert.rejects(ensemble.cut({ replicas: [1, 4] }), /found 1 and 4/);
  await assert.rejects(ensemble.cut({ replicas: [2, 2] }), /found 2 and 2/);
  const other = await startTestEnsemble({ replicas: 1 });
  const stranger = other.client();
  await assert.rejects(ensemble.cut({ client: stranger }), /belongs to another ensemble/);
  await other.close();
});

t.run();
