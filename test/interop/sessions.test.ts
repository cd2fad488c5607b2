/**
 * One table of handshakes, re-attachments and ends of sessions, played to Apache ZooKeeper and to us: what each connection
 * is told, frame by frame, and when it is hung up on.
 */

import { zookeeperPassword } from '../../core/ensemble/server/sessions/session-credentials.ts';
import { parseSessionId } from '../../core/kit/ids.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { RawTalk } from '../support/raw-talk.ts';
import { assert, suite } from '../support/suite.ts';

const TICK_MS = 1000;

interface Row {
  readonly claim: string;
  /** @param ports  the server's, or one of each server of an ensemble. @returns what was seen */
  play(ports: readonly number[]): Promise<readonly string[]>;
}

let opened: RawTalk[] = [];

function note(talk: RawTalk): RawTalk {
  opened.push(talk);
  return talk;
}

const begin = async (...parameters: Parameters<typeof RawTalk.begin>): Promise<RawTalk> =>
  note(await RawTalk.begin(...parameters));
const session = async (...parameters: Parameters<typeof RawTalk.session>): Promise<RawTalk> =>
  note(await RawTalk.session(...parameters));
const again = async (talk: RawTalk, ...parameters: Parameters<RawTalk['again']>): Promise<RawTalk> =>
  note(await talk.again(...parameters));

/** A connection that is served: what it says last must be its answer to a ping. */
async function isAlive(talk: RawTalk): Promise<string> {
  talk.send({ op: 'ping' });
  return (await talk.hear(1)).join(' ');
}

/** While Apache's server is still ending a session, it may close that session's new connection unanswered. A client then reconnects. */
async function comeBack(talk: RawTalk, port: number): Promise<readonly string[]> {
  for (let left = 20; ; left -= 1) {
    const lines = await (await again(talk, port)).hearAll();
    if (left === 0 || lines.join() !== 'closed') return lines;
  }
}

const LONG = 2 ** 31 - 1;
const UNKNOWN = parseSessionId('0x1000123456789ab');
const CONNECT = '00000000 0000000000000000 00002710 0000000000000000 00000010 00000000000000000000000000000000';

function bytes(hex: string): Buffer {
  return Buffer.from(hex.replaceAll(' ', ''), 'hex');
}

const ONE_SERVER: readonly Row[] = [
  {
    claim: 'timeouts are granted within the bounds',
    async play([port = 0]) {
      const granted: string[] = [];
      for (const timeoutMs of [10_000, 0, -5, 1, 1999, 2000, 2001, 20_000, 20_001, LONG, -LONG]) {
        granted.push((await (await begin(port, { timeoutMs })).hear(1)).join());
      }
      return granted;
    },
  },
  {
    claim: 'the answer has the readOnly byte if and only if the request had it',
    async play([port = 0]) {
      const sizes: string[] = [];
      for (const readOnly of [null, false, true]) {
        const talk = await begin(port, { readOnly });
        const [greeting] = await talk.hear(1);
        const frame = talk.connection.frames[0];
        // Before this byte comes the password, of which any may be 0.
        sizes.push(`${greeting}: ${frame?.length} bytes, ends with ${frame?.subarray(36).join()}`);
      }
      return sizes;
    },
  },
  {
    claim: 'a new session may come with any password, a request with more than it needs',
    async play([port = 0]) {
      const told: string[] = [];
      for (const hex of [
        `${CONNECT} 00`,
        `${CONNECT} 00 0102030405`,
        '00000000 0000000000000000 00002710 0000000000000000 ffffffff 00',
        '00000000 0000000000000000 00002710 0000000000000000 00000003 010203 00',
        '00000007 0000000000000000 00002710 0000000000000000 00000010 0102030405060708090a0b0c0d0e0f10 00',
      ]) {
        const talk = note(await RawTalk.open(port));
        talk.sendPayload(bytes(hex));
        told.push((await talk.hear(1)).join());
      }
      return told;
    },
  },
  {
    claim: 'what is no handshake ends the connection without a word',
    async play([port = 0]) {
      const told: string[] = [];
      for (const hex of ['00', '00000001 0000000b', CONNECT.slice(0, 40), '']) {
        const talk = note(await RawTalk.open(port));
        talk.sendPayload(bytes(hex));
        told.push((await talk.hearAll()).join());
      }
      return told;
    },
  },
  {
    claim: 'a second handshake on a connection is an unknown operation',
    async play([port = 0]) {
      const talk = await session(port);
      talk.sendPayload(bytes(`${CONNECT} 00`));
      await talk.connection.closed;
      return [String(talk.connection.frames.length), talk.connection.frames[1]?.toString('hex').slice(-8) ?? ''];
    },
  },
  {
    claim: 'requests may follow the handshake at once',
    async play([port = 0]) {
      const talk = await begin(port);
      talk.send({ op: 'ping' }, { op: 'exists', path: '/none' }, { op: 'closeSession' });
      return await talk.hearAll();
    },
  },
  {
    claim: 'whoever has seen a later state is hung up on, with a session or without, and nobody else is',
    async play([port = 0]) {
      const first = await session(port);
      const ahead = await begin(port, { lastZxidSeen: 2 ** 50 });
      const returning = await again(first, port, { lastZxidSeen: 2 ** 50 });
      return [...(await ahead.hearAll()), ...(await returning.hearAll()), await isAlive(first)];
    },
  },
  {
    claim: 'a re-attach is granted, may change the timeout, and ends the connection before it',
    async play([port = 0]) {
      const first = await session(port);
      const second = await again(first, port, { timeoutMs: 5000 });
      const lines = [...(await second.hear(1)), ...(await first.hearAll())];
      assert.equal(second.conversation.session, first.conversation.session);
      return [...lines, await isAlive(second)];
    },
  },
  {
    claim: 'a wrong password is refused, and costs the good connection its life, not the session',
    async play([port = 0]) {
      const lines: string[] = [];
      const { session: id, password } = (await session(port)).conversation;
      const wrong = Uint8Array.from(password, (byte, at) => (at === 15 ? byte ^ 1 : byte));
      for (const claimed of [wrong, new Uint8Array(16), password.subarray(0, 15), new Uint8Array(0)]) {
        const good = await session(port, { session: id, password });
        const thief = await begin(port, { session: id, password: claimed });
        lines.push(...(await thief.hearAll()), ...(await good.hearAll()));
      }
      return [...lines, await isAlive(await session(port, { session: id, password }))];
    },
  },
  {
    claim: 'a session that never was is refused, its password right or wrong',
    async play([port = 0]) {
      const right = await begin(port, { session: UNKNOWN, password: zookeeperPassword(UNKNOWN) });
      // Heard out first: who claims the same session takes it from this connection before it is refused.
      const told = await right.hearAll();
      const wrong = await begin(port, { session: UNKNOWN });
      return [...told, ...(await wrong.hearAll())];
    },
  },
  {
    claim: 'the end of a session is answered, then hung up on; who comes back is refused',
    async play([port = 0]) {
      const talk = await session(port);
      talk.send({ op: 'create', path: '/end', flags: 1 }, { op: 'closeSession' });
      const lines = await talk.hearAll();
      const watcher = await session(port);
      watcher.send({ op: 'exists', path: '/end' });
      return [...lines, ...(await watcher.hear(1)), ...(await comeBack(talk, port))];
    },
  },
  {
    claim: 'a session that is not heard of ends: its connection without a word, and who comes back is refused',
    async play([port = 0]) {
      const talk = await session(port, { timeoutMs: 2000 });
      talk.send({ op: 'create', path: '/silent', flags: 1 });
      const lines = [...(await talk.hear(1)), ...(await talk.hearAll())];
      return [...lines, ...(await comeBack(talk, port))];
    },
  },
];

const ENSEMBLE: readonly Row[] = [
  {
    claim: 'a session may go on at another server, and writes there',
    async play([one = 0, two = 0]) {
      const first = await session(one);
      first.send({ op: 'create', path: '/moved', flags: 1 });
      const lines = await first.hear(1);
      const second = await again(first, two);
      lines.push(...(await second.hear(1)));
      second.send({ op: 'setData', path: '/moved' }, { op: 'delete', path: '/moved' });
      lines.push(...(await second.hear(2)).map((line) => line.replace(/ \{.*/, '')));
      // What a write on the connection left behind comes to is no row here: Apache's servers do not always hang up on it.
      return [...lines, await isAlive(second)];
    },
  },
  {
    claim: 'reads are served on the connection that the session left',
    async play([one = 0, two = 0]) {
      const first = await session(one);
      const second = await again(first, two);
      const lines = await second.hear(1);
      first.send({ op: 'exists', path: '/none' });
      return [...lines, ...(await first.hear(1)), await isAlive(first)];
    },
  },
  {
    claim: 'a wrong password at another server is refused, and the connection here is none of its business',
    async play([one = 0, two = 0]) {
      const first = await session(one);
      const thief = await again(first, two, { password: new Uint8Array(16) });
      return [...(await thief.hearAll()), await isAlive(first)];
    },
  },
  {
    claim: 'a session that is closed at another server ends its connection here',
    async play([one = 0, two = 0]) {
      const first = await session(one);
      const second = await again(first, two);
      await second.hear(1);
      second.send({ op: 'closeSession' });
      return [...(await second.hearAll()), ...(await first.hearAll())];
    },
  },
  {
    claim: 'every server refuses a session that never was',
    async play(ports) {
      const told: string[] = [];
      for (const port of ports) {
        const talk = await begin(port, { session: UNKNOWN, password: zookeeperPassword(UNKNOWN) });
        told.push(...(await talk.hearAll()));
      }
      return told;
    },
  },
];

function ourPorts({ servers }: TestEnsemble): number[] {
  return servers.map((server) => Number(server.split(':')[1]));
}

function compare(name: string, replicas: number, rows: readonly Row[]): void {
  const t = suite(`interop/sessions, ${name}`);
  let theirs: ApacheEnsemble | undefined;
  let ours: TestEnsemble | undefined;

  t.before(async () => {
    [theirs, ours] = await Promise.all([
      startApacheZooKeeper({ serverCount: replicas, heapMiB: 128, tickTimeMs: TICK_MS }),
      startTestEnsemble({
        replicas,
        tickTimeMs: TICK_MS,
        maxClientConnections: 0,
        sessionPasswords: 'zookeeper',
        heartbeatTimeoutMs: 30_000,
      }),
    ]);
  });
  t.after(async () => {
    await Promise.all([theirs?.stop(), ours?.close()]);
  });
  t.after.each(() => {
    for (const talk of opened) talk.close();
    opened = [];
  });

  for (const { claim, play } of rows) {
    t(claim, async () => {
      assert.ok(theirs !== undefined && ours !== undefined, 'the servers have not started');
      // On a busy machine, Apache's followers lose their leader now and then, and refuse clients until they have it back.
      await theirs.ready();
      // Side by side: some wait until a session has ended.
      const portsOfBoth = [ourPorts(ours), theirs.servers.map(({ clientPort }) => clientPort)];
      const [told = [], expected = []] = await Promise.all(portsOfBoth.map((ports) => play(ports)));
      assert.equal(told, expected);
      assert.ok(expected.length > 0);
    });
  }
  t.run();
}

compare('one server', 1, ONE_SERVER);
compare('an ensemble', 3, ENSEMBLE);
