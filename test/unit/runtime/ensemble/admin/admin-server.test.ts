/** The local socket with requests of the test's own, and with clients that break the protocol. */

import { once } from 'node:events';
import { statSync } from 'node:fs';
import net from 'node:net';
import { json, number } from '../../../../../core/kit/fields.ts';
import { type AdminServer, openAdminServer } from '../../../../../runtime/ensemble/admin/admin-server.ts';
import { AdminClient } from '../../../../../runtime/kit/admin/admin-client.ts';
import {
  ADMIN_CONNECTIONS_MAX,
  ADMIN_LINE_MAX,
  ADMIN_REQUESTS_MAX,
} from '../../../../../runtime/kit/admin/admin-protocol.ts';
import { AdminRequests, answered, streamed } from '../../../../../runtime/kit/admin/admin-requests.ts';
import { socketPathOf } from '../../../../../runtime/kit/admin/admin-sockets.ts';
import { askAdmin } from '../../../../support/ask-admin.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const admin = suite('admin/admin-server');

/** Not a real port, but it gives this process a socket name of its own. */
const NAME = 1_000_000 + process.pid;
/** A piece of the endless answer. */
const PIECE = 'x'.repeat(64 << 10);

/** Counts what the requests below do. */
class Host {
  pulled = 0;
  cancelled = 0;
  waiting = 0;
}

let host = new Host();
let server: AdminServer;

const REQUESTS = new AdminRequests<Host>([
  {
    echo: answered('read', { value: json() }, ({ value }) => value),
    fail: answered('read', {}, () => {
      throw Object.assign(new Error('it failed'), { code: 'FAILED' });
    }),
    large: answered('read', {}, () => 'x'.repeat(ADMIN_LINE_MAX)),
    wait: answered('read', {}, (_, { host: own, signal }) => {
      own.waiting += 1;
      return new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => {
          own.cancelled += 1;
          reject(signal.reason);
        });
      });
    }),
    count: streamed('read', { to: number({ min: 0, max: 1000, whole: true }) }, async function* ({ to }) {
      for (let step = 1; step <= to; step++) yield step;
    }),
    break: streamed('read', {}, async function* () {
      yield 1;
      throw new Error('it broke');
    }),
    endless: streamed('read', {}, async function* (_, { host: own }) {
      try {
        for (;;) {
          own.pulled += 1;
          yield PIECE;
        }
      } finally {
        own.cancelled += 1;
      }
    }),
  },
]);

admin.before.each(async () => {
  host = new Host();
  server = await openAdminServer({ port: NAME, host: '127.0.0.1' }, async () => ({ requests: REQUESTS, host }));
});

admin.after.each(async () => {
  await server.close();
});

/** A raw connection, to break the protocol. */
async function connect(): Promise<net.Socket> {
  const socket = net.connect(server.path);
  socket.on('error', () => {});
  await once(socket, 'connect');
  return socket;
}

/** Everything that arrives until the connection is closed. */
async function allOf(socket: net.Socket): Promise<string> {
  let text = '';
  for await (const chunk of socket.setEncoding('utf8')) text += chunk;
  return text;
}

admin('only the same user can open the socket', () => {
  assert.is(statSync(server.path).mode & 0o777, 0o600);
});

admin('values arrive unchanged, and a connection can send many requests', async () => {
  const client = await AdminClient.connect(NAME);
  for (const value of [null, 0, 'a\nb', { deep: [1, 'ü'] }]) assert.equal(await client.ask('echo', { value }), value);
  client.close();
});

admin('a stream delivers its pieces in order and then ends', async () => {
  const client = await AdminClient.connect(NAME);
  const pieces: unknown[] = [];
  for await (const piece of client.stream('count', { to: 100 })) pieces.push(piece);
  assert.equal(
    pieces,
    Array.from({ length: 100 }, (_, index) => index + 1),
  );
  assert.is(await client.ask('echo', { value: 'after' }), 'after');
  client.close();
});

admin('an unfinished stream does not disturb the next request', async () => {
  const client = await AdminClient.connect(NAME);
  for await (const piece of client.stream('count', { to: 1000 })) if (piece === 3) break;
  assert.is(await client.ask('echo', { value: 'after' }), 'after');
  client.close();
});

admin('a stream that fails delivers its pieces and then the error', async () => {
  const client = await AdminClient.connect(NAME);
  const pieces: unknown[] = [];
  await assert.rejects(async () => {
    for await (const piece of client.stream('break')) pieces.push(piece);
  }, /^it broke$/);
  assert.equal(pieces, [1]);
  client.close();
});

admin('an error arrives with its message and code', async () => {
  const error = await askAdmin(NAME, 'fail').catch((reason: unknown) => reason);
  assert.ok(error instanceof Error && 'code' in error);
  assert.equal([error.message, error.code], ['it failed', 'FAILED']);
});

admin('an unknown request gets a list of the known ones; names of Object.prototype are unknown too', async () => {
  await assert.rejects(
    () => askAdmin(NAME, 'frobnicate'),
    /unknown request "frobnicate" \(known: echo, fail, .*another version/,
  );
  await assert.rejects(() => askAdmin(NAME, 'constructor'), /unknown request "constructor"/);
});

admin('wrong parameters are rejected', async () => {
  await assert.rejects(
    () => askAdmin(NAME, 'count', { to: -1 }),
    /^to: expected a whole number of 0 to 1000, found -1$/,
  );
  await assert.rejects(
    () => askAdmin(NAME, 'echo', { value: 1, other: 2 }),
    /^other: expected one of the keys value, found the unknown key other/,
  );
});

admin('an answer or request that is too long is an error, and the connection stays open', async () => {
  const client = await AdminClient.connect(NAME);
  await assert.rejects(() => client.ask('large'), /the answer has \d+ bytes, more than \d+: ask for less/);
  assert.is(await client.ask('echo', { value: 1 }), 1);
  await assert.rejects(() => client.ask('echo', { value: 'x'.repeat(ADMIN_LINE_MAX) }), /the request has \d+ bytes/);
  client.close();
});

admin('each invalid line gets an error reply', async () => {
  const socket = await connect();
  socket.write('nonsense\n[]\n{"id":-1}\n{"id":7}\n{"id":8,"request":"echo","params":[]}\n{"command":"status"}\n');
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk;
  });
  await eventually(() => text.split('\n').length === 7);
  const replies = text.trim().split('\n');
  assert.match(replies[0] ?? '', /^{"id":null,"ok":false,"error":".*not valid JSON"}$/);
  assert.match(replies[1] ?? '', /expected a JSON object/);
  assert.match(replies[2] ?? '', /id: expected a whole number from 0/);
  assert.match(replies[3] ?? '', /"error":"request: expected a name"/);
  assert.match(replies[4] ?? '', /"error":"params: expected an object"/);
  assert.match(replies[5] ?? '', /id: expected a whole number/);
  socket.destroy();
});

admin('a line that is too long or not UTF-8 gets an error reply and ends only its own connection', async () => {
  for (const [bytes, problem] of [
    [Buffer.alloc(ADMIN_LINE_MAX + 1, 'x'), /the line is longer than 16777216 bytes/],
    [Buffer.from([0xff, 0x0a]), /the line is not valid UTF-8/],
  ] as const) {
    const socket = await connect();
    socket.write(bytes);
    assert.match(await allOf(socket), problem);
    assert.is(await askAdmin(NAME, 'echo', { value: 1 }), 1);
  }
});

admin('a client can disconnect in the middle of a request', async () => {
  const socket = await connect();
  socket.end('{"id":1,"request":"ec');
  assert.is(await allOf(socket), '');
});

admin('a stream pauses while the client does not read, and ends when it disconnects', async () => {
  const socket = await connect();
  socket.write('{"id":1,"request":"endless"}\n');
  let before = -1;
  await eventually(
    () => {
      const stands = host.pulled > 0 && host.pulled === before;
      before = host.pulled;
      return stands;
    },
    { everyMs: 100 },
  );
  assert.ok(host.pulled * PIECE.length < 16 << 20, `${host.pulled} pieces were generated but not read`);
  assert.is(host.cancelled, 0);
  socket.destroy();
  await eventually(() => host.cancelled === 1);
});

admin('disconnecting cancels the requests in progress', async () => {
  const socket = await connect();
  socket.write('{"id":1,"request":"wait"}\n');
  await eventually(() => host.waiting === 1);
  socket.destroy();
  await eventually(() => host.cancelled === 1);
});

admin('the number of requests at once and of connections is limited, with an error message', async () => {
  const socket = await connect();
  for (let id = 1; id <= ADMIN_REQUESTS_MAX; id++) socket.write(`{"id":${id},"request":"wait"}\n`);
  await eventually(() => host.waiting === ADMIN_REQUESTS_MAX);
  socket.write('{"id":99,"request":"echo","params":{"value":1}}\n');
  const [reply] = await once(socket.setEncoding('utf8'), 'data');
  assert.is(reply, `{"id":99,"ok":false,"error":"too many requests at once, at most ${ADMIN_REQUESTS_MAX}"}\n`);
  const others = await Promise.all(Array.from({ length: ADMIN_CONNECTIONS_MAX - 1 }, connect));
  await assert.rejects(() => askAdmin(NAME, 'echo', { value: 1 }), /already serves 64 commands/);
  for (const one of [socket, ...others]) one.destroy();
  await eventually(async () => (await askAdmin(NAME, 'echo', { value: 1 })) === 1);
});

admin('closing the server disconnects the clients, whose requests fail', async () => {
  const asking = assert.rejects(() => askAdmin(NAME, 'wait'), /the runtime ended before it answered/);
  await eventually(() => host.waiting === 1);
  await server.close();
  await asking;
  await eventually(() => host.cancelled === 1);
});

admin('a request that a connection is reset for fails with the same words', async () => {
  const name = NAME + 1;
  // What the client has written is never read, so its end is a reset.
  const deaf = net.createServer({ pauseOnConnect: true }, (socket) => setTimeout(() => socket.destroy(), 50));
  deaf.listen(socketPathOf({ port: name, host: '127.0.0.1' }, 0));
  await once(deaf, 'listening');
  try {
    await assert.rejects(() => askAdmin(name, 'status'), /the runtime ended before it answered/);
  } finally {
    deaf.close();
  }
});

admin('two groups cannot answer the same request', () => {
  const group = { echo: answered('read', {}, () => null) };
  assert.throws(() => new AdminRequests<Host>([group, group]), /two groups answer the request echo/);
});

admin.run();
