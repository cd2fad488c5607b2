import { OpCode } from '../../../../../core/ensemble/jute/op-code.ts';
import { writeStat } from '../../../../../core/ensemble/jute/stat.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import { PendingWork } from '../../../../../runtime/client/recipes/pending-work.ts';
import { createProtected, makeGuid } from '../../../../../runtime/client/recipes/protected-create.ts';
import {
  makeStat,
  type Received,
  ScriptedClock,
  ScriptedServers,
  settle,
} from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const NO_NODE = -101;

const t = suite('recipes/protected create');

function start(signal?: AbortSignal) {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const client = new Client('a', { clock, openTransport: servers.openTransport });
  servers.last.accept();
  const pending = new PendingWork();
  const options = { parent: '/line', name: 'lock-', mode: 'ephemeralSequential', pending, signal } as const;
  const creating = createProtected(client, options);
  return { servers, clock, client, pending, creating };
}

/** The request that the client sent last, its reader at the body. */
async function last(servers: ScriptedServers): Promise<Received> {
  await settle();
  const received = servers.last.received.at(-1);
  if (received === undefined) throw new Error('nothing was asked for');
  return received;
}

async function reconnect({ servers, clock }: { servers: ScriptedServers; clock: ScriptedClock }): Promise<void> {
  servers.last.close();
  await clock.advance(1);
  servers.last.accept();
}

async function answerSync(servers: ScriptedServers): Promise<void> {
  const { op, xid } = await last(servers);
  assert.is(op, OpCode.sync);
  servers.last.reply(xid, { body: (writer) => writer.writeString('/line') });
}

async function answerChildren(servers: ScriptedServers, names: readonly string[]): Promise<void> {
  const { op, xid } = await last(servers);
  assert.is(op, OpCode.getChildren2);
  servers.last.reply(xid, {
    body: (writer) => {
      writer.writeInt(names.length);
      for (const name of names) writer.writeString(name);
      writeStat(writer, makeStat());
    },
  });
}

async function createdPath(servers: ScriptedServers): Promise<string> {
  const { op, body } = await last(servers);
  assert.is(op, OpCode.create);
  return body.readString() ?? '';
}

t('a create whose answer was lost is looked for, behind a sync, and found by its GUID', async () => {
  const { servers, clock, creating } = start();
  const path = await createdPath(servers);
  assert.match(path, /^\/line\/_c_[0-9a-f-]{36}-lock-$/);
  await reconnect({ servers, clock });
  await answerSync(servers);
  const own = `${path.slice('/line/'.length)}0000000007`;
  await answerChildren(servers, ['_c_other-lock-0000000006', own]);
  assert.is(await creating, `/line/${own}`);
  assert.equal(servers.last.ops, [OpCode.sync, OpCode.getChildren2]);
});

t('one whose request was lost is repeated, under the same GUID', async () => {
  const { servers, clock, creating } = start();
  const path = await createdPath(servers);
  await reconnect({ servers, clock });
  await answerSync(servers);
  await answerChildren(servers, ['_c_other-lock-0000000006']);
  assert.is(await createdPath(servers), path);
  const { xid } = await last(servers);
  servers.last.reply(xid, { body: (writer) => writer.writeString(`${path}0000000008`) });
  assert.is(await creating, `${path}0000000008`);
});

t('who gives up is told at once; what was applied nevertheless is removed', async () => {
  const controller = new AbortController();
  const { servers, creating, pending } = start(controller.signal);
  const path = await createdPath(servers);
  const { xid } = await last(servers);
  const reason = new Error('enough');
  controller.abort(reason);
  assert.is(await assert.rejects(creating), reason);
  servers.last.reply(xid, { body: (writer) => writer.writeString(`${path}0000000009`) });
  const removal = await last(servers);
  assert.is(removal.op, OpCode.delete);
  assert.is(removal.body.readString(), `${path}0000000009`);
  servers.last.reply(removal.xid);
  await pending.settled();
});

t('a create that is aborted after a lost response only looks up where its znode is', async () => {
  const controller = new AbortController();
  const { servers, clock, creating, pending } = start(controller.signal);
  await createdPath(servers);
  const failure = assert.rejects(creating);
  controller.abort(new Error('enough'));
  await failure;
  await reconnect({ servers, clock });
  await answerSync(servers);
  await answerChildren(servers, []);
  await pending.settled();
  assert.equal(servers.last.ops, [OpCode.sync, OpCode.getChildren2]);
});

t('missing parents are made as containers, and a parent that goes again is made again, ten times at most', async () => {
  const { servers, creating } = start();
  let isOver = false;
  const failure = assert.rejects(creating, /no znode/).then(() => {
    isOver = true;
  });
  let containers = 0;
  for (let request = await last(servers); !isOver; request = await last(servers)) {
    const { op, xid } = request;
    if (op === OpCode.createContainer) containers += 1;
    const isRefused = op === OpCode.create || op === OpCode.getChildren2;
    servers.last.reply(xid, isRefused ? { error: NO_NODE } : { body: (writer) => writer.writeString('/line') });
  }
  await failure;
  assert.is(containers, 9);
});

t('GUIDs are UUIDs of version 4, and no two are alike', () => {
  const guids = new Set(Array.from({ length: 1000 }, () => makeGuid({ random: Math.random })));
  assert.is(guids.size, 1000);
  for (const guid of guids) assert.match(guid, /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
});

t.run();
