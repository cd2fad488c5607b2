/** A client that follows /zookeeper/config, on Apache ZooKeeper's and on our servers: it knows one, and learns the others. */

import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { SYSTEM_CLOCK } from '../../runtime/client/session/clock.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { FAILOVER_SESSION_MS } from '../support/client-suite/place.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/client that follows the configuration');

const clients: ObservableClient[] = [];
let apache: ApacheEnsemble;

t.before(async () => {
  apache = await startApacheZooKeeper({
    serverCount: 3,
    tickTimeMs: 1000,
    config: { reconfigEnabled: 'true', skipACL: 'yes' },
  });
  await tellClientPorts(apache);
});
t.after.each(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
});
t.after(() => apache?.stop());

/** Chance keeps it where it is, as long as its server stays on the list. */
function follow(server: string): ObservableClient {
  const clock = { ...SYSTEM_CLOCK, random: () => 0.99 };
  const client = connect(server, { sessionTimeoutMs: FAILOVER_SESSION_MS, followsConfig: true, clock });
  clients.push(client);
  return client;
}

/** Gives every server of the configuration the client part that its line lacks. */
async function tellClientPorts({ connectString, servers }: ApacheEnsemble): Promise<void> {
  const admin = connect(connectString);
  const { text } = await admin.getConfig();
  const members = servers.map(({ clientPort }, index) => {
    const line = text.split('\n').find((candidate) => candidate.startsWith(`server.${index + 1}=`)) ?? '';
    return `${line.split(';')[0]};127.0.0.1:${clientPort}`;
  });
  await admin.reconfig({ members });
  await admin.close();
}

async function indexOfFollower(ensemble: ApacheEnsemble): Promise<number> {
  const modes = await Promise.all(ensemble.servers.map((_, index) => ensemble.mode(index)));
  return modes.indexOf('follower');
}

t('when the one server that it was given dies, its session goes on at another of Apache ZooKeeper', async () => {
  // A follower: the death of Apache's leader can take longer on a busy machine than the session lives.
  const given = await indexOfFollower(apache);
  const address = apache.connectString.split(',').at(given) ?? '';
  const client = follow(address);
  await client.create('/e', null, { mode: 'ephemeral' });
  const id = client.sessionId;
  await eventually(async () => (await client.getConfig()).text.split(';').length === 4);
  // Behind the client's own reading of it, which the event before that answer has caused.
  await client.exists('/e');
  await apache.kill9(given);
  await eventually(() => client.state === 'reconnected' && client.server !== address);
  assert.equal((await client.exists('/e'))?.ephemeralOwner, id);
  await apache.restart(given);
});

t('when a server leaves the ensemble, its clients go to those that stay, without losing an answer', async () => {
  const leaving = await indexOfFollower(apache);
  const addresses = apache.connectString.split(',');
  const client = follow(addresses.at(leaving) ?? '');
  await client.create('/e', null, { mode: 'ephemeral' });
  const stay = connect(addresses.toSpliced(leaving, 1).join(','));
  clients.push(stay);
  await stay.reconfig({ leaving: [leaving + 1] });
  await eventually(() => client.server !== null && client.server !== addresses[leaving]);
  assert.ok(await client.exists('/e'));
  assert.is(client.state, 'reconnected');
});

t('from one of our replicas it learns of the others', async () => {
  const ensemble = await startTestEnsemble();
  try {
    const [first = ''] = ensemble.servers;
    const client = follow(first);
    await client.create('/e', null, { mode: 'ephemeral' });
    const id = client.sessionId;
    await ensemble.kill(1);
    await eventually(() => client.server !== null && client.server !== first);
    assert.equal((await client.exists('/e'))?.ephemeralOwner, id);
  } finally {
    await ensemble.close();
  }
});

t.run();
