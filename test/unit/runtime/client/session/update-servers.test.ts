import { OpCode } from '../../../../../core/ensemble/jute/op-code.ts';
import { EventType } from '../../../../../core/ensemble/jute/request.ts';
import { writeStat } from '../../../../../core/ensemble/jute/stat.ts';
import { ConfigError } from '../../../../../core/kit/errors.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import type { ClientOptions } from '../../../../../runtime/client/options.ts';
import { makeStat, ScriptedClock, ScriptedServers, SESSION_ID, settle } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/update-servers');

/** A client whose chance the test decides. */
function start(connectString: string, options: ClientOptions = {}) {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const luck = { chance: 0 };
  clock.random = () => luck.chance;
  const client = new Client(connectString, { ...options, clock, openTransport: servers.openTransport });
  const states: string[] = [];
  client.onState((state) => states.push(state));
  const reply = (index: number, config = ''): void => {
    servers.last.reply(servers.last.received[index]?.xid ?? 0, {
      body: (writer) => {
        if (config !== '') writer.writeBuffer(Buffer.from(config));
        writeStat(writer, makeStat());
      },
    });
  };
  return { servers, clock, client, states, luck, reply };
}

t('a client whose server is no longer on the list goes to another one, with its session', async () => {
  const { servers, clock, client, states } = start('a');
  servers.last.accept();
  client.updateServers('b');
  await clock.advance(0);
  assert.is(servers.last.host, 'b');
  servers.last.accept();
  assert.equal(servers.last.handshake?.sessionId, SESSION_ID);
  assert.equal(states, ['connected', 'suspended', 'reconnected']);
});

t('before it goes, what was asked is answered, and what is asked meanwhile waits for the next server', async () => {
  const { servers, clock, client, reply } = start('a');
  servers.last.accept();
  const asked = client.exists('/asked');
  await settle();
  client.updateServers('b');
  const waiting = client.exists('/waiting');
  await settle();
  assert.equal(servers.last.ops, [OpCode.exists]);
  assert.is(client.state, 'connected');
  reply(0);
  assert.ok(await asked);
  await clock.advance(0);
  assert.is(servers.last.host, 'b');
  servers.last.accept();
  assert.equal(servers.last.ops, [OpCode.exists]);
  reply(0);
  assert.ok(await waiting);
});

t('on a list that has grown, chance decides which clients go to a new server', async () => {
  for (const [chance, host] of [
    [0.49, 'b'],
    [0.5, 'a'],
  ] as const) {
    const { servers, clock, client, luck } = start('a');
    servers.last.accept();
    luck.chance = chance;
    client.updateServers('a,b');
    await clock.advance(0);
    assert.is(servers.last.host, host, String(chance));
    client.detach();
  }
});

t('a client that stays keeps sending, and uses the new list when it loses its server', async () => {
  const { servers, clock, client, luck } = start('a,b');
  servers.last.accept();
  const present = servers.last.host;
  luck.chance = 0.9;
  client.updateServers(`${present},c`);
  void client.exists('/x').catch(() => undefined);
  await settle();
  assert.equal(servers.last.ops, [OpCode.exists]);
  servers.last.close();
  await clock.advance(0);
  assert.is(servers.last.host, 'c');
});

t('an attempt with a server that is no longer on the list ends, and the next one begins without a pause', async () => {
  const { servers, clock, client } = start('a');
  client.updateServers('b,c');
  await clock.advance(0);
  assert.ok(servers.connections[0]?.isClosed);
  assert.ok(['b', 'c'].includes(servers.last.host));
  servers.last.accept();
  assert.is(client.state, 'connected');
});

t('during a pause the next attempt goes to the new list', async () => {
  const { servers, clock, client } = start('a');
  servers.last.close();
  await clock.advance(0);
  servers.last.close();
  client.updateServers('b');
  await clock.advance(200);
  assert.is(servers.last.host, 'b');
});

t('a second list before the client has gone counts from where it still is', async () => {
  const { servers, clock, client, reply } = start('a');
  servers.last.accept();
  void client.exists('/asked').catch(() => undefined);
  await settle();
  client.updateServers('b');
  client.updateServers('a');
  void client.exists('/more').catch(() => undefined);
  await settle();
  assert.equal(servers.last.ops, [OpCode.exists, OpCode.exists]);
  reply(0);
  await clock.advance(0);
  assert.is(client.server, 'a:2181');
});

t('a close while the client is about to go still ends the session at its server', async () => {
  const { servers, client, reply } = start('a');
  servers.last.accept();
  void client.exists('/asked').catch(() => undefined);
  await settle();
  client.updateServers('b');
  void client.close();
  await settle();
  assert.equal(servers.last.ops, [OpCode.exists, OpCode.closeSession]);
  reply(0);
  reply(1);
  await settle();
  assert.is(client.state, 'closed');
  client.updateServers('c');
});

t('a chroot cannot change: only none, or the same one, is accepted', () => {
  const { client } = start('a/app');
  assert.throws(() => client.updateServers('b/other'), ConfigError);
  assert.throws(() => client.updateServers(''), ConfigError);
  client.updateServers('b/app');
  client.updateServers('b');
  client.detach();
});

t('the ensemble itself is followed: its configuration is read, watched, and read again at each change', async () => {
  const { servers, clock, client, reply } = start('a/app', { followsConfig: true });
  servers.last.accept();
  await settle();
  assert.equal(servers.last.ops, [OpCode.getData]);
  assert.is(servers.last.received[0]?.body.readString(), '/zookeeper/config');
  reply(0, 'server.1=a:1:2:participant;0.0.0.0:2181\nversion=1');
  await clock.advance(0);
  assert.is(client.server, 'a:2181');
  servers.last.event(EventType.nodeDataChanged, '/zookeeper/config');
  await settle();
  assert.equal(servers.last.ops, [OpCode.getData, OpCode.getData]);
  reply(1, 'server.2=b:1:2:participant;[::]:2182\nversion=2');
  await settle();
  await clock.advance(0);
  assert.is(servers.last.host, 'b');
  servers.last.accept();
  assert.is(client.server, 'b:2182');
  // The watch on the second reading is told to the new server.
  assert.equal(servers.last.ops, [OpCode.setWatches]);
});

t('who was sent to a relay stays there, and learns where else to go when it is lost', async () => {
  const { servers, clock, client, reply } = start('relay', { followsConfig: true });
  servers.last.accept();
  await settle();
  reply(0, 'server.1=a:1:2:participant;a:2181\nserver.2=b:1:2:participant;b:2181\nversion=1');
  await clock.advance(0);
  assert.is(client.server, 'relay:2181');
  assert.is(servers.connections.length, 1);
  servers.last.close();
  const tried = new Set<string>();
  for (let attempt = 0; attempt < 3; attempt++) {
    await clock.advance(100);
    tried.add(servers.last.host);
    servers.last.close('out of reach');
  }
  assert.equal([...tried].toSorted(), ['a', 'b', 'relay']);
});

t('a configuration that names no client address, or cannot be read, changes nothing', async () => {
  const { servers, clock, client, reply } = start('a', { followsConfig: true });
  servers.last.accept();
  await settle();
  servers.last.reply(servers.last.received[0]?.xid ?? 0, { error: -102 });
  await settle();
  assert.is(client.server, 'a:2181');
  servers.last.close();
  await clock.advance(0);
  servers.last.accept();
  await settle();
  assert.equal(servers.last.ops, [OpCode.getData], 'asked again with the next connection');
  reply(0, 'server.1=b:1:2\nversion=1');
  await clock.advance(0);
  assert.is(client.server, 'a:2181');
});

t.run();
