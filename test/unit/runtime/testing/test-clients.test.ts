import { VirtualClock } from '../../../../runtime/app/testing.ts';
import type { Transport, TransportListener } from '../../../../runtime/client/connection/transport.ts';
import { monotonicMs } from '../../../../runtime/kit/clock.ts';
import { ClientCuts, heldClientClock } from '../../../../runtime/testing/test-clients.ts';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/test-clients');
const SERVER = { host: '127.0.0.1', port: 2181 };
const OTHER = { host: '127.0.0.1', port: 2182 };

/** Transports that record their calls. */
function makeCuts() {
  const notes: string[] = [];
  const cuts = new ClientCuts(
    (server): Transport => ({
      write: (bytes) => void notes.push(`${server.port} writes ${bytes.length}`),
      close: () => void notes.push(`${server.port} closes`),
    }),
  );
  const listener: TransportListener = {
    onOpen: () => void notes.push('open'),
    onChunk: () => void notes.push('chunk'),
    onClose: (cause) => void notes.push(cause.message),
  };
  return { cuts, listener, notes };
}

t('a cut closes the transports to that server, and notifies their listener once', () => {
  const { cuts, listener, notes } = makeCuts();
  cuts.openTransport(SERVER, listener).write(new Uint8Array(3));
  cuts.openTransport(OTHER, listener);
  cuts.cut([SERVER.port]);
  cuts.cut([SERVER.port]);
  assert.equal(notes, ['2181 writes 3', '2181 closes', 'the link to 127.0.0.1:2181 is cut']);
});

t('no transport opens until the server is healed', async () => {
  const { cuts, listener, notes } = makeCuts();
  cuts.cut([SERVER.port]);
  cuts.openTransport(SERVER, listener);
  assert.equal(notes, [], 'not before the transport is returned');
  await eventually(() => notes.length === 1);
  assert.match(notes[0] ?? '', /is cut/);
  cuts.heal([SERVER.port]);
  cuts.openTransport(SERVER, listener).write(new Uint8Array(1));
  assert.is(notes[1], '2181 writes 1');
});

t('a refused transport that is closed immediately does not notify its listener', async () => {
  const { cuts, listener, notes } = makeCuts();
  cuts.cut([SERVER.port]);
  cuts.openTransport(SERVER, listener).close();
  await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
  assert.equal(notes, []);
});

/** Time since the last answer of a server, on the client's clock. */
function silentMs(clock: ReturnType<typeof heldClientClock>, lastHeardMs: number): number {
  const heardMs = clock.heardMs?.(lastHeardMs) ?? lastHeardMs;
  return clock.nowMs() - heardMs;
}

const HOUR_MS = 3_600_000;

t('the time without an answer is that of the virtual clock', async () => {
  const virtual = new VirtualClock(0);
  const clock = heldClientClock(virtual);
  const heardMs = monotonicMs() - 10 * HOUR_MS;
  const ms = silentMs(clock, heardMs);
  // The clock of the machine moves on between two calls.
  assert.ok(ms >= 0 && ms < HOUR_MS, String(ms));
  await virtual.advance(2 * HOUR_MS);
  assert.ok(silentMs(clock, heardMs) >= 2 * HOUR_MS);
  assert.ok(silentMs(clock, heardMs + 1) < HOUR_MS, 'a server has answered meanwhile');
});

t.run();
