import { setImmediate as nextTurn } from 'node:timers/promises';
import type { HttpLink } from '../../../../../../runtime/app/calls/link/http-link.ts';
import type { DeliveriesPiece } from '../../../../../../runtime/app/calls/link/messages.ts';
import { RemoteMember } from '../../../../../../runtime/app/calls/remote/remote-member.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/calls/remote/remote member');

const EVENT = { specversion: '1.0', id: '1', source: '/', type: 'order' } as const;

/** A member that is sent one delivery as it joins, and then asks for handovers as `consume` does. */
async function join(first: Partial<DeliveriesPiece>, call = async (_route: string) => ({})) {
  let send = (_: Partial<DeliveriesPiece>): void => {};
  const follow = (_: string, { onPiece }: { onPiece(piece: DeliveriesPiece): void }) => {
    send = (piece) =>
      onPiece({
        member: 'm',
        partitions: [0],
        leaving: [],
        lag: 0,
        deliveries: [],
        lost: [],
        handsOver: true,
        sessionTimeoutMs: 2 ** 30,
        ...piece,
      });
    return new Promise(() => {});
  };
  const member = new RemoteMember({ follow, call } as unknown as HttpLink, 'orders', { group: 'books', ack: 'manual' });
  send({ deliveries: [{ topic: 'orders', partition: 0, offset: 0, key: null, event: EVENT }], ...first });
  member.handOverWithin(1000);
  /** For each pulled delivery, whether it may start. */
  const pulled: boolean[] = [];
  void member.pull(1).then((some) => pulled.push(...(some ?? []).map((one) => member.isOut(one))));
  await nextTurn();
  return { member, send, pulled };
}

for (const lost of [[], [0]])
  t(`nothing starts before handovers are confirmed, while ${lost.length} events go to another member`, async () => {
    const { send, pulled } = await join({ handsOver: false });
    assert.equal(pulled, []);
    send({ handsOver: true, lost });
    await nextTurn();
    assert.equal(pulled, [lost.length === 0]);
  });

t('it does not wait if its request for handovers fails', async () => {
  assert.equal((await join({ handsOver: false }, () => Promise.reject(new Error('refused')))).pulled, [true]);
});

t('its first heartbeat precedes its request for handovers, and its reports follow', async () => {
  const routes: string[] = [];
  const { member, send } = await join({}, async (route) => ({ value: routes.push(route) }));
  send({ deliveries: [{ topic: 'orders', partition: 0, offset: 1, key: null, event: EVENT }] });
  for (const delivery of (await member.pull(1)) ?? []) member.reportHoldUp(delivery, { events: 1, forMs: 0 });
  await nextTurn();
  assert.equal(routes, ['runtime.heartbeat', 'runtime.handOver', 'runtime.holdUp']);
});

t.run();
