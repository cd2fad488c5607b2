/** Following through a client whose servers do what the test says: from where it asks, what it passes on, when it ends. */

import { Capability, ExtensionOp } from '../../../../../core/ensemble/jute/extensions.ts';
import {
  beginFollowedCommit,
  FollowOutcome,
  readFollowRequest,
  writeFollowedChange,
  writeFollowResponse,
} from '../../../../../core/ensemble/jute/follow.ts';
import { SpecialXid } from '../../../../../core/ensemble/jute/op-code.ts';
import { EventType } from '../../../../../core/ensemble/jute/request.ts';
import { toZxid } from '../../../../../core/kit/zxid.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import type { ZnodeCommit } from '../../../../../runtime/client/index.ts';
import {
  ScriptedClock,
  type ScriptedConnection,
  ScriptedServers,
  settle,
} from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/follows');

function start({ capabilities = Capability.follow as number } = {}) {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const client = new Client('a,b', { clock, openTransport: servers.openTransport });
  servers.last.accept({ capabilities });
  const log: string[] = [];
  const listener = {
    onCommit: ({ zxid, changes }: ZnodeCommit) =>
      void log.push(`${zxid} ${changes.map(({ type, data }) => `${type} ${data ?? ''}`).join(', ')}`),
    onEnd: (error: (Error & { code?: string; oldestZxid?: number }) | null) =>
      void log.push(`end ${error?.code ?? ''} ${error?.oldestZxid ?? ''}`.trim()),
  };
  return { servers, clock, client, log, listener };
}

/** The follow requests of a connection: number and zxid. */
function asked({ received }: ScriptedConnection): string[] {
  return received
    .filter(({ op }) => op === ExtensionOp.follow)
    .map(({ body }) => {
      const position = body.position;
      const { id, since } = readFollowRequest(body);
      body.position = position;
      return `${id} since ${since}`;
    });
}

function respond(connection: ScriptedConnection, zxid: number, outcome: number = FollowOutcome.following): void {
  const request = connection.received.findLast(({ op }) => op === ExtensionOp.follow);
  connection.reply(request?.xid ?? 0, { zxid, body: (writer) => writeFollowResponse(writer, { outcome, zxid }) });
}

function tell(connection: ScriptedConnection, zxid: number, { id = 1, data = 'x', more = false } = {}): void {
  connection.frame((writer) => {
    const countAt = beginFollowedCommit(writer, { id, zxid: toZxid(zxid), timeMs: 0, more });
    writer.patchInt(countAt, 1);
    writeFollowedChange(writer, { type: EventType.nodeDataChanged, path: '/a', version: 1, data: Buffer.from(data) });
  });
}

/** The connection is lost, and the next one accepted. */
async function reconnect({ servers, clock }: ReturnType<typeof start>): Promise<ScriptedConnection> {
  servers.last.close();
  while (servers.last.isClosed) await clock.advance(1000);
  servers.last.accept({ capabilities: Capability.follow });
  await settle();
  return servers.last;
}

t('commits are passed on as they come, and requested again from the last reported one', async () => {
  const all = start();
  const { servers, client, log, listener } = all;
  client.followCommits('/a', listener, { since: 5 });
  assert.equal(asked(servers.last), ['1 since 5']);
  tell(servers.last, 7);
  respond(servers.last, 7);
  tell(servers.last, 9);
  assert.equal(asked(await reconnect(all)), ['1 since 9']);
  tell(servers.last, 10);
  assert.equal(log, ['7 changed x', '9 changed x', '10 changed x']);
});

t('a quiet place does not fall behind: every reply moves it on, once it is live and not before', async () => {
  const all = start();
  const { servers, client, listener } = all;
  client.followCommits('/a', listener, { since: 5 });
  servers.last.reply(SpecialXid.ping, { zxid: 50 });
  assert.equal(asked(await reconnect(all)), ['1 since 5']);
  respond(servers.last, 60);
  servers.last.reply(SpecialXid.ping, { zxid: 80 });
  assert.equal(asked(await reconnect(all)), ['1 since 80']);
});

t(
  'the zxid up to which everything was reported can be read at any time: -1 before a server answers, later that of every reply',
  async () => {
    const { servers, client, listener } = start();
    let reached = (): number => Number.NaN;
    const onBegin = (ask: () => number): void => {
      reached = ask;
    };
    client.followCommits('/a', { ...listener, onBegin });
    assert.is(reached(), -1);
    respond(servers.last, 60);
    assert.is(reached(), 60);
    servers.last.reply(SpecialXid.ping, { zxid: 80 });
    assert.is(reached(), 80);
    tell(servers.last, 90);
    assert.is(reached(), 90);
    servers.last.close();
    assert.is(reached(), 90);
  },
);

t('commits of another place do not move this one on: the same commit may be under way to it', async () => {
  const all = start();
  const { servers, client, listener } = all;
  client.followCommits('/a', listener, { since: 5 });
  respond(servers.last, 10);
  client.followCommits('/', listener, { place: 'tree', since: 5 });
  respond(servers.last, 10);
  tell(servers.last, 20, { id: 1 });
  assert.equal(asked(await reconnect(all)), ['1 since 20', '2 since 10']);
  assert.is(client.lastZxid, 20);
});

t('a commit in several frames is passed on whole, and not at all when the rest is lost', async () => {
  const all = start();
  const { servers, client, log, listener } = all;
  client.followCommits('/a', listener, { since: 5 });
  respond(servers.last, 5);
  tell(servers.last, 7, { data: 'one', more: true });
  tell(servers.last, 7, { data: 'two' });
  tell(servers.last, 9, { data: 'lost', more: true });
  assert.equal(asked(await reconnect(all)), ['1 since 7']);
  tell(servers.last, 9, { data: 'whole' });
  assert.equal(log, ['7 changed one, changed two', '9 changed whole']);
});

/** The client leaves its server by itself, and the next one accepts it. */
async function moveOn({ servers }: ReturnType<typeof start>, left: ScriptedConnection): Promise<ScriptedConnection> {
  await settle();
  assert.ok(left.isClosed);
  assert.is.not(servers.last.host, left.host);
  servers.last.accept({ capabilities: Capability.follow });
  await settle();
  return servers.last;
}

t(
  'commits that one server does not remember are requested from another, once the first has answered everything',
  async () => {
    const all = start();
    const { servers, client, log, listener } = all;
    const first = servers.last;
    client.followCommits('/a', listener, { since: 5 });
    const reading = client.exists('/a');
    await settle();
    respond(first, 40, FollowOutcome.compacted);
    await settle();
    assert.not.ok(first.isClosed);
    first.reply(first.received.at(-1)?.xid ?? 0, { zxid: 41, error: -101 });
    assert.is(await reading, null);
    const second = await moveOn(all, first);
    assert.equal(asked(second), ['1 since 5']);
    tell(second, 7);
    respond(second, 41);
    assert.equal(log, ['7 changed x']);
    // It has not forgotten what it was told by now: from the same server again, it is another question.
    const third = await reconnect(all);
    assert.equal(asked(third), ['1 since 41']);
    respond(third, 60, FollowOutcome.compacted);
    assert.equal(asked(await moveOn(all, third)), ['1 since 41']);
  },
);

t('a server that is away is tried a few more times before the commits count as forgotten', async () => {
  const all = start();
  const { servers, client, log, listener } = all;
  const { host } = servers.last;
  client.followCommits('/a', listener, { since: 5 });
  for (let round = 0; round < 3; round++) {
    respond(servers.last, 40, FollowOutcome.compacted);
    await settle();
    assert.equal(log, []);
    assert.is.not(servers.last.host, host);
    assert.is((await reconnect(all)).host, host);
  }
  respond(servers.last, 40, FollowOutcome.compacted);
  assert.equal(log, ['end COMPACTED 40']);
});

t(
  'commits that no server remembers end it, with the oldest zxid; and so does a server that cannot follow',
  async () => {
    const all = start();
    const { servers, client, log, listener } = all;
    client.followCommits('/a', listener, { since: 5 });
    const first = servers.last;
    respond(first, 40, FollowOutcome.compacted);
    assert.equal(log, []);
    await moveOn(all, first);
    respond(servers.last, 50, FollowOutcome.compacted);
    assert.equal(log, ['end COMPACTED 40']);
    await settle();
    assert.not.ok(servers.last.isClosed);
    assert.equal(asked(await reconnect(all)), []);
    const other = start({ capabilities: 0 });
    other.client.followCommits('/a', other.listener);
    assert.equal(other.log, ['end UNIMPLEMENTED']);
    assert.equal(other.servers.last.ops, []);
    assert.not.ok(other.client.supports('follow'));
  },
);

t('after the end of a follow nothing is reported, not even what was under way', async () => {
  const { servers, client, log, listener } = start();
  const stop = client.followCommits('/a', listener, { since: 5 });
  stop();
  await settle();
  assert.equal(servers.last.ops, [ExtensionOp.follow, ExtensionOp.unfollow]);
  tell(servers.last, 7);
  assert.equal([client.state, log], ['connected', []]);
});

t('a connection ends if its server reports a commit twice, or nonsense', async () => {
  const twice = start();
  twice.client.followCommits('/a', twice.listener, { since: 5 });
  tell(twice.servers.last, 7);
  tell(twice.servers.last, 7);
  assert.equal([twice.client.state, twice.log], ['suspended', ['7 changed x']]);
  const nonsense = start();
  nonsense.client.followCommits('/a', nonsense.listener, { since: 5 });
  nonsense.servers.last.frame((writer) => {
    beginFollowedCommit(writer, { id: 1, zxid: toZxid(7), timeMs: 0, more: false });
    writer.patchInt(writer.length - 4, 1_000_000);
  });
  assert.is(nonsense.client.state, 'suspended');
});

t('the end of the client ends it without an error; an invalid zxid is refused', async () => {
  const { client, log, listener, servers } = start();
  assert.throws(() => client.followCommits('/a', listener, { since: -3 }), /since must be a zxid/);
  assert.throws(() => client.followCommits('a', listener), /Path must start with/);
  client.followCommits('/a', listener);
  client.detach();
  assert.equal(log, ['end']);
  assert.throws(() => client.followCommits('/a', listener), /closed/);
  assert.equal(asked(servers.last), ['1 since -1']);
});

t.run();
