import { JuteWriter } from '../../../../../core/kit/jute-writer.ts';
import type { TransportListener } from '../../../../../runtime/client/connection/transport.ts';
import { gatedTransport } from '../../../../../runtime/client/local/gated-transport.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('local/gated transport');

const GREETING = chunk(['greeting', 999]);

/** Frames with their zxids, as a replica writes them in one turn. */
function chunk(...frames: readonly (readonly [name: string, zxid: number])[]): Uint8Array {
  const writer = new JuteWriter();
  for (const [name, zxid] of frames) {
    const start = writer.reserve(4);
    writer.writeInt(1);
    writer.writeLong(zxid);
    writer.writeInt(0);
    writer.writeString(name);
    writer.patchInt(start, writer.length - start - 4);
  }
  return writer.copy();
}

function open() {
  const log: string[] = [];
  let shown = 0;
  let waiting: { zxid: number; proceed: () => void }[] = [];
  const gate = {
    hasShown: (zxid: number) => zxid <= shown,
    whenShown: (zxid: number, proceed: () => void) => void waiting.push({ zxid, proceed }),
  };
  const inner: TransportListener[] = [];
  const closed: string[] = [];
  const transport = gatedTransport((_, listener) => {
    inner.push(listener);
    return { tellsEnd: true, write: () => undefined, close: () => void closed.push('closed') };
  }, gate)(
    { host: 'replica', port: 1 },
    {
      onOpen: () => void log.push('open'),
      onChunk: (bytes) => void log.push(`chunk of ${bytes.length}`),
      onClose: ({ message }) => void log.push(message),
    },
  );
  const show = (zxid: number): void => {
    shown = zxid;
    const due = waiting.filter((each) => each.zxid <= zxid);
    waiting = waiting.filter((each) => each.zxid > zxid);
    for (const { proceed } of due) proceed();
  };
  const [listener] = inner;
  if (listener === undefined) throw new Error('nothing was opened');
  return { log, show, listener, transport, closed };
}

t('the greeting passes at once, whatever its bytes are; all else when the tree shows the highest zxid in it', () => {
  const { log, show, listener } = open();
  listener.onOpen();
  listener.onChunk(GREETING);
  const size = GREETING.length;
  const two = chunk(['greeting', 4], ['greeting', 5]);
  listener.onChunk(two);
  assert.equal(log, ['open', `chunk of ${size}`]);
  show(4);
  assert.is(log.length, 2);
  show(5);
  assert.equal(log.slice(2), [`chunk of ${size * 2}`]);
});

t('what the tree shows already passes in the same call, and nothing overtakes what waits', () => {
  const { log, show, listener } = open();
  listener.onChunk(GREETING);
  show(10);
  listener.onChunk(chunk(['a', 10]));
  assert.is(log.length, 2);
  listener.onChunk(chunk(['later', 12]));
  listener.onChunk(chunk(['b', 3]));
  assert.is(log.length, 2);
  show(12);
  assert.equal(log.slice(2), [`chunk of ${chunk(['later', 0]).length}`, `chunk of ${chunk(['b', 0]).length}`]);
});

t('an end is told behind what was told before it, and not at all to who has closed', () => {
  const { log, show, listener, transport, closed } = open();
  assert.ok(transport.tellsEnd);
  listener.onChunk(GREETING);
  listener.onChunk(chunk(['a', 7]));
  listener.onClose(new Error('gone'));
  assert.is(log.length, 1);
  show(7);
  assert.equal(log.slice(2), ['gone']);
  const other = open();
  other.listener.onChunk(GREETING);
  other.listener.onChunk(chunk(['a', 7]));
  other.transport.close();
  other.show(7);
  assert.equal([other.log.length, other.closed], [1, ['closed']]);
  assert.equal(closed, []);
});

t('a tree that does not come along costs the connection, not the memory', () => {
  const { log, listener, closed } = open();
  listener.onChunk(GREETING);
  const large = new Uint8Array(1 << 20);
  large.set(chunk(['a', 7]));
  for (let count = 0; count <= 64; count++) listener.onChunk(large);
  assert.equal(log.at(-1), 'the observer of this thread falls behind');
  assert.equal(closed, ['closed']);
});

t.run();
