import type { MessagePort } from 'node:worker_threads';
import type { PeerMessage } from '../../../../../core/ensemble/jute/quorum.ts';
import { batchOf } from '../../../../../core/ensemble/jute/txn-batch.ts';
import { type PeerId, toPeerId } from '../../../../../core/kit/ids.ts';
import { ZXID_ZERO } from '../../../../../core/kit/zxid.ts';
import { PeerLinks } from '../../../../../runtime/ensemble/replica/peer-links.ts';
import { makeLinkPorts } from '../../../../../runtime/kit/bus/link-ports.ts';
import { openPortLink } from '../../../../../runtime/kit/bus/port-link.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('replica/peer-links');
const ONE = toPeerId(1);
const TWO = toPeerId(2);
const HELLO = Buffer.alloc(0);

class Replica {
  readonly seen: string[] = [];
  readonly links = new PeerLinks({
    onMessage: (from) => void this.seen.push(`message of ${from}`),
    onUp: (peer) => void this.seen.push(`${peer} up`),
    onDown: (peer) => void this.seen.push(`${peer} down`),
    onSlow: (peer) => void this.seen.push(`${peer} slow`),
  });

  take(peer: PeerId, port: MessagePort): void {
    this.links.add(peer, openPortLink(port));
  }
}

const COMMIT: PeerMessage = { type: 'packet', stream: 1, packet: { type: 'commit', zxid: ZXID_ZERO } };
const PROPOSAL: PeerMessage = {
  type: 'packet',
  stream: 1,
  packet: { type: 'proposal', batch: batchOf(ZXID_ZERO, new Uint8Array(1)) },
};
const PING: PeerMessage = { type: 'packet', stream: 1, packet: { type: 'ping', zxid: ZXID_ZERO, sessions: [] } };

t('a link is up once the other end has answered, and before the first message', async () => {
  const [one, two] = [new Replica(), new Replica()];
  const { port1, port2 } = makeLinkPorts();
  one.take(TWO, port1);
  // The other thread is still starting.
  await new Promise((resolve) => setTimeout(resolve, 20));
  assert.equal(one.seen, []);
  two.take(ONE, port2);
  two.links.send(ONE, PING);
  two.links.flush(1);
  await eventually(() => one.seen.length === 2 && two.seen.length === 1);
  assert.equal(one.seen, ['2 up', 'message of 2']);
  assert.equal(two.seen, ['1 up']);
  one.links.close();
  await eventually(() => two.seen.at(-1) === '1 down');
});

t('the peer heard last gets proposals at once, as far as one is needed; the others with their commit', async () => {
  const { links } = new Replica();
  const posted: PeerId[] = [];
  const hear = new Map<PeerId, () => void>();
  for (const peer of [ONE, TWO]) {
    const link = openPortLink(makeLinkPorts().port1, { autoFlush: false });
    link.flush = () => void posted.push(peer);
    link.onFrames = (listener) => void hear.set(peer, () => listener(HELLO, 0, 0));
    links.add(peer, link);
  }
  const toAll = (packet: PeerMessage): readonly PeerId[] => {
    posted.length = 0;
    for (const peer of [ONE, TWO]) links.send(peer, packet);
    links.flush(1);
    return posted.toSorted();
  };
  links.flush(1);
  hear.get(TWO)?.();
  links.flush(1);
  assert.equal(toAll(PROPOSAL), [TWO]);
  assert.equal(toAll(COMMIT), [ONE, TWO]);
  hear.get(ONE)?.();
  links.flush(1);
  assert.equal(toAll(PROPOSAL), [ONE]);
  // Without a commit the other one gets it all the same, and the next ones at once.
  await eventually(() => posted.includes(TWO));
  assert.equal(toAll(PROPOSAL), [ONE, TWO]);
  links.close();
});

t('the end of a link that never came up is not reported', async () => {
  const one = new Replica();
  const { port1, port2 } = makeLinkPorts();
  one.take(TWO, port1);
  port2.close();
  await eventually(() => one.links.get(TWO) === undefined);
  assert.equal(one.seen, []);
});

t('when a peer reads too slowly, the link goes down, and only the sending end asks for a new one', async () => {
  const [one, two] = [new Replica(), new Replica()];
  const { port1, port2 } = makeLinkPorts();
  one.links.add(TWO, openPortLink(port1, { queueBytesMax: 1000 }));
  two.take(ONE, port2);
  await eventually(() => one.seen.length === 1 && two.seen.length === 1);
  two.links.get(ONE)?.pause();
  for (let count = 0; count < 100; count++) one.links.send(TWO, PING);
  await eventually(() => one.seen.length === 3 && two.seen.includes('1 down'));
  assert.equal(one.seen, ['2 up', '2 down', '2 slow']);
  assert.equal(two.seen.includes('1 slow'), false);
});

t('a new link to a peer replaces the old one, whose end is reported once', async () => {
  const [one, two, successor] = [new Replica(), new Replica(), new Replica()];
  const first = makeLinkPorts();
  one.take(TWO, first.port1);
  two.take(ONE, first.port2);
  await eventually(() => one.seen.length === 1);
  const second = makeLinkPorts();
  one.take(TWO, second.port1);
  successor.take(ONE, second.port2);
  await eventually(() => one.seen.length === 3);
  assert.equal(one.seen, ['2 up', '2 down', '2 up']);
  one.links.close();
  await eventually(() => successor.seen.at(-1) === '1 down');
});

t.run();
