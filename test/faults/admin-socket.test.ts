/** The local socket of a running process in the hands of somebody who means it no good: everybody else is served as before. */

import { once } from 'node:events';
import net from 'node:net';
import { ADMIN_LINE_MAX } from '../../runtime/kit/admin/admin-protocol.ts';
import { listSockets } from '../../runtime/kit/admin/admin-sockets.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const faults = suite('faults/admin socket');

let running: ThreadkeeperProcess;
faults.before(async () => {
  running = await startThreadkeeper(['--in-memory', '--client-port', '0', '--replicas', '1']);
});
faults.after(async () => {
  await running.kill9();
});

function port(): number {
  return running.clientPorts[0] ?? 0;
}

async function connect(): Promise<net.Socket> {
  const socket = net.connect(listSockets().find(({ pid }) => pid === running.pid)?.path ?? '');
  socket.on('error', () => {});
  await once(socket, 'connect');
  return socket;
}

async function isServed(): Promise<boolean> {
  const { exitCode, stdout } = await typeCommand(['events', 'topics', '--client-port', String(port())]);
  return exitCode === 0 && stdout.startsWith('topic');
}

faults('a line that never ends is cut off at its bound, with a reply', async () => {
  const socket = await connect();
  let reply = '';
  socket.setEncoding('utf8').on('data', (text: string) => {
    reply += text;
  });
  for (let sent = 0; sent <= ADMIN_LINE_MAX; sent += 1 << 20) socket.write('x'.repeat(1 << 20));
  await new Promise((resolve) => socket.once('close', resolve));
  assert.match(reply, `the line is longer than ${ADMIN_LINE_MAX} bytes`);
  assert.ok(await isServed());
});

faults('a client that keeps sending after that is disconnected', async () => {
  const socket = await connect();
  let isOpen = true;
  socket.once('close', () => {
    isOpen = false;
  });
  const piece = 'x'.repeat(1 << 20);
  const send = (error?: Error | null): void => {
    if (!error && isOpen) socket.write(piece, send);
  };
  send();
  await eventually(() => !isOpen);
  assert.ok(socket.bytesWritten < 16 * ADMIN_LINE_MAX, `${socket.bytesWritten} bytes were taken`);
});

faults('garbage, half requests and askers that leave in the middle of a stream cost nobody anything', async () => {
  const ask = (request: string, params: object): string => `${JSON.stringify({ id: 1, request, params })}\n`;
  for (let round = 0; round < 20; round++) {
    const garbage = await connect();
    garbage.write(`${'{'.repeat(10_000)}\n{"id":1,"request":"__proto__"}\n[1,2]\n`);
    await once(garbage, 'data');
    garbage.destroy();
    const half = await connect();
    half.end('{"id":1,"request":"stat');
    const stream = await connect();
    stream.write(ask('events.tail', { topic: 'demo', from: 'end', follow: true }));
    stream.destroy();
  }
  assert.ok(await isServed());
});

faults('what is asked with wrong parameters is refused in words, request by request', async () => {
  const socket = await connect();
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk;
  });
  const wrong = [
    ['events.tail', { topic: '../x', last: 1 }, 'there is no topic ../x'],
    ['events.tail', { topic: 'x', last: 10_001 }, 'last: expected a whole number of 0 to 10000'],
    ['events.tail', { topic: 'x', from: { offset: -1 } }, 'from: expected start, end, { offset } or { timeMs }'],
    ['events.produce', { topic: 'x', events: [1] }, 'events[0]: expected an event with a type'],
    ['events.produce', { topic: 'x', events: {} }, 'events: expected a list'],
    ['events.seek', { topic: 'x', group: 'g', to: 'middle' }, 'to: expected start, end, { offset } or { timeMs }'],
    ['letters.list', { pipeline: 'p', limit: 5, filter: { key: 1 } }, 'filter.key: expected a string or null'],
    ['letters.redrive', { pipeline: 'p', perSecond: -1 }, 'perSecond: expected a number of 0.001 or more'],
    ['pipelines.drain', { pipeline: 'p', withinMs: 0 }, 'withinMs: expected a whole number of 1 to 86400000'],
    ['pipelines.pause', { pipeline: 'p', now: true }, 'found the unknown key now'],
    ['freeze', { replica: 1, ms: 1e12 }, 'ms: expected a whole number of 1 to 3600000'],
  ] as const;
  for (const [id, [request, params]] of wrong.entries()) socket.write(`${JSON.stringify({ id, request, params })}\n`);
  await eventually(() => text.split('\n').length === wrong.length + 1);
  const replies = text.trimEnd().split('\n');
  for (const [id, [request, , words]] of wrong.entries()) {
    const reply = replies.find((line) => line.startsWith(`{"id":${id},"ok":false,`)) ?? '';
    assert.match(JSON.parse(reply).error, words, request);
  }
  socket.destroy();
});

faults.run();
