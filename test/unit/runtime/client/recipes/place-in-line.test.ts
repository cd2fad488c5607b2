import { OpCode } from '../../../../../core/ensemble/jute/op-code.ts';
import { EventType } from '../../../../../core/ensemble/jute/request.ts';
import { writeStat } from '../../../../../core/ensemble/jute/stat.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import { PendingWork } from '../../../../../runtime/client/recipes/pending-work.ts';
import { tryTurn, waitForTurn } from '../../../../../runtime/client/recipes/place-in-line.ts';
import { makeStat, ScriptedClock, ScriptedServers, settle } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const CZXID = 77;
const OTHER = '_c_other-lock-0000000001';

const t = suite('recipes/place in line');

function start() {
  const servers = new ScriptedServers();
  const client = new Client('a', { clock: new ScriptedClock(), openTransport: servers.openTransport });
  servers.last.accept();
  const line = { parent: '/line', name: 'lock-', pending: new PendingWork() };
  return { servers, client, line };
}

/** The requests that came since the last call. */
function incoming(servers: ScriptedServers): () => Promise<ScriptedServers['last']['received']> {
  let seen = 0;
  return async () => {
    await settle();
    const all = servers.last.received;
    const fresh = all.slice(seen);
    seen = all.length;
    return fresh;
  };
}

/** Answers create, and then exists and getChildren: own znode behind `before`. @returns its path */
async function takePlace(
  servers: ScriptedServers,
  next: () => Promise<ScriptedServers['last']['received']>,
  before: readonly string[],
): Promise<string> {
  const [create] = await next();
  assert.is(create?.op, OpCode.create);
  const path = `${create?.body.readString()}0000000002`;
  servers.last.reply(create?.xid ?? 0, { body: (writer) => writer.writeString(path) });
  const [exists, children] = await next();
  assert.equal([exists?.op, children?.op], [OpCode.exists, OpCode.getChildren2]);
  servers.last.reply(exists?.xid ?? 0, { body: (writer) => writeStat(writer, makeStat({ czxid: CZXID })) });
  const names = [...before, path.slice('/line/'.length)];
  servers.last.reply(children?.xid ?? 0, {
    body: (writer) => {
      writer.writeInt(names.length);
      for (const name of names) writer.writeString(name);
      writeStat(writer, makeStat());
    },
  });
  return path;
}

t('the first contender holds after two round trips, with the czxid of its znode as the token', async () => {
  const { servers, client, line } = start();
  const next = incoming(servers);
  const turn = waitForTurn(client, line);
  const path = await takePlace(servers, next, []);
  const hold = await turn;
  assert.ok(hold.isHeld);
  assert.is(hold.token.zxid, CZXID);
  assert.equal(hold.token.check(), { type: 'check', path, version: -1 });
  assert.equal(await next(), []);
});

t('a waiter watches only its predecessor, and checks again when that one is gone', async () => {
  const { servers, client, line } = start();
  const next = incoming(servers);
  const turn = waitForTurn(client, line);
  await takePlace(servers, next, ['_c_first-lock-0000000000', OTHER]);
  const [exists, ...others] = await next();
  assert.is(exists?.op, OpCode.exists);
  assert.is(exists?.body.readString(), `/line/${OTHER}`);
  assert.equal(others, []);
  servers.last.reply(exists?.xid ?? 0, { body: (writer) => writeStat(writer, makeStat()) });
  assert.equal(await next(), []);
  servers.last.event(EventType.nodeDeleted, `/line/${OTHER}`);
  assert.equal(
    (await next()).map(({ op }) => op),
    [OpCode.getChildren2],
  );
  client.detach();
  await assert.rejects(turn, /expired/);
});

t(
  'a znode that is removed right behind the answer that shows it first is not held: to the end of the line',
  async () => {
    const { servers, client, line } = start();
    const next = incoming(servers);
    const turn = waitForTurn(client, line);
    const path = await takePlace(servers, next, []);
    servers.last.event(EventType.nodeDeleted, path);
    assert.equal(
      (await next()).map(({ op }) => op),
      [OpCode.create],
    );
    client.detach();
    await assert.rejects(turn, /expired/);
  },
);

t('a try that is not first in line removes its znode', async () => {
  const { servers, client, line } = start();
  const next = incoming(servers);
  const turn = tryTurn(client, line);
  const path = await takePlace(servers, next, [OTHER]);
  const [remove] = await next();
  assert.is(remove?.op, OpCode.delete);
  assert.is(remove?.body.readString(), path);
  servers.last.reply(remove?.xid ?? 0);
  assert.is(await turn, null);
});

t.run();
