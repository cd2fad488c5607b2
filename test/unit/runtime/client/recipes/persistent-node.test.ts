import { OpCode } from '../../../../../core/ensemble/jute/op-code.ts';
import { EventType } from '../../../../../core/ensemble/jute/request.ts';
import { writeStat } from '../../../../../core/ensemble/jute/stat.ts';
import { makeSessionId } from '../../../../../core/kit/ids.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import { PersistentNode } from '../../../../../runtime/client/recipes/persistent-node.ts';
import { makeStat, ScriptedClock, ScriptedServers, SESSION_ID, settle } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const PATH = '/mail';
const SESSION_EXPIRED = -112;
const OTHER_SESSION = makeSessionId(0x01000002, 1);

const t = suite('recipes/persistent node');

/** Clients from a function that opens new connections. The test controls each server's responses. */
function sessions() {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const clients: Client[] = [];
  const connect = (): Client => {
    const client = new Client('a', { clock, openTransport: servers.openTransport });
    clients.push(client);
    servers.last.accept();
    return client;
  };
  return { servers, clock, clients, connect };
}

/** How often a node was made, and what `created$` ended with. */
function follow(node: PersistentNode): { made: number; end: unknown } {
  const seen: { made: number; end: unknown } = { made: 0, end: undefined };
  node.created$.subscribe({
    next: () => {
      seen.made += 1;
    },
    error: (error: unknown) => {
      seen.end = error;
    },
    complete: () => {
      seen.end = 'complete';
    },
  });
  return seen;
}

async function answerLast(servers: ScriptedServers, op: number, error = 0, ephemeralOwner = SESSION_ID): Promise<void> {
  await settle();
  const request = servers.last.received.at(-1);
  assert.is(request?.op, op);
  servers.last.reply(request?.xid ?? 0, {
    error,
    body: (writer) => {
      if (error !== 0) return;
      if (op === OpCode.create || op === OpCode.sync) writer.writeString(PATH);
      if (op === OpCode.exists) writeStat(writer, makeStat({ ephemeralOwner }));
    },
  });
  await settle();
}

async function answerCreation(servers: ScriptedServers): Promise<void> {
  await answerLast(servers, OpCode.create);
  await answerLast(servers, OpCode.exists);
}

t('closing a client ends its node: late events about its ephemerals do not start another session', async () => {
  const { servers, clients, connect } = sessions();
  const node = new PersistentNode(connect, PATH);
  const seen = follow(node);
  node.start();
  await answerCreation(servers);
  assert.is(seen.made, 1);
  const closing = clients[0]?.close();
  await settle();
  // The session's end removes the znode; its watch is told before the close is answered.
  servers.last.event(EventType.nodeDeleted, PATH);
  await settle();
  await answerLast(servers, OpCode.closeSession);
  await closing;
  assert.is(seen.end, 'complete');
  assert.is(clients.length, 1);
  await node.close();
});

t('a node goes on in the next session when a write meets the end of the present one', async () => {
  const { servers, clients, connect } = sessions();
  const node = new PersistentNode(connect, PATH);
  const seen = follow(node);
  node.start();
  await answerLast(servers, OpCode.create, SESSION_EXPIRED);
  assert.is(clients[0]?.state, 'lost');
  assert.is(clients.length, 2);
  await answerCreation(servers);
  assert.is(seen.made, 1);
  const closing = node.close();
  await answerLast(servers, OpCode.delete);
  await answerLast(servers, OpCode.closeSession);
  await closing;
  assert.equal(
    clients.map(({ state }) => state),
    ['lost', 'closed'],
  );
});

t('a node that is closed while the answer to its creation is lost removes the znode if it is its own', async () => {
  for (const ephemeralOwner of [SESSION_ID, OTHER_SESSION]) {
    const { servers, clock, connect } = sessions();
    const node = new PersistentNode(connect(), PATH);
    node.start();
    await settle();
    assert.equal(servers.last.ops, [OpCode.create]);
    const closing = node.close();
    await settle();
    servers.last.close();
    await clock.advance(1);
    servers.last.accept();
    await answerLast(servers, OpCode.sync);
    await answerLast(servers, OpCode.exists, 0, ephemeralOwner);
    if (ephemeralOwner === SESSION_ID) await answerLast(servers, OpCode.delete);
    await closing;
    const removal = ephemeralOwner === SESSION_ID ? [OpCode.delete] : [];
    assert.equal(servers.last.ops, [OpCode.sync, OpCode.exists, ...removal]);
  }
});

t.run();
