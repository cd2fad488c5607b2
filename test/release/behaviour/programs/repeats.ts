/** Events with repeated ids on their way to a run: published, sent, passed on by a handler or an operator, or split. */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { Scene } from '../scene.ts';

const ROUTES = ['ledger', 'ledger', 'forward', 'tee', 'split', 'send'] as const;

const toLedger = (events: readonly CloudEvent[]) => ({ events: events.map((event) => ({ topic: 'ledger', event })) });
const PIPELINES = Object.entries({
  forward: { handler: (event: CloudEvent) => toLedger([event]) },
  split: {
    handler: (event: CloudEvent) => toLedger(['x', 'y'].map((part) => ({ ...event, data: `${event.data}${part}` }))),
  },
  tee: { operators: [{ use: 'tee', options: { to: ['ledger'] } }], handler() {} },
}).map(([name, steps]) => ({ name, topic: name, ...steps }));

export async function playRepeats(scene: Scene): Promise<void> {
  const { dice, trace } = scene;
  const ledger = ledgerOf(scene);
  const runs = () => scene.build.workflow.runsOf(scene.topology, ledger);
  await scene.restart({ handlers: [ledger], pipelines: PIPELINES });
  for (const [at, route] of ROUTES.entries()) {
    const key = `${route}-${at}`;
    await runs().start(null, { key });
    for (let round = 0; round < 3; round += 1) {
      const payments = drawPayments(scene, (scene.seed + at) % 2 === 1);
      const events = payments.map((data) => ({ id: data.slice(0, 2), type: 'paid', partitionkey: key, data }));
      trace.note(key, route === 'send' ? 'send' : 'publish', ...events.map(({ data }) => data));
      if (route === 'send') for (const { id, data } of events) await runs().send(key, 'paid', data, { id });
      else await scene.topology.publish(route, events);
      await scene.topology.advance(1000);
      if (dice.chance(0.1)) await scene.restart();
    }
    await scene.readRun(runs(), key);
  }
}

/** Each is `id:amount`. Those with the same id are either exact copies, or differ in their amounts. */
function drawPayments({ dice }: Scene, hasCopies: boolean): string[] {
  const ids = Array.from({ length: dice.between(1, 4) }, () => `p${dice.below(3)}`);
  return hasCopies ? ids.map((id) => `${id}:1`) : [...new Set(ids.map((id) => `${id}:${dice.between(1, 2)}`))];
}

function ledgerOf({ build, trace, seed }: Scene) {
  return build.workflow.defineWorkflow({
    name: 'ledger',
    ...(seed % 4 === 0 ? {} : { version: 1 }),
    async run(_, { key, step, waitFor }) {
      for (;;) {
        const { data } = await waitFor('paid');
        await step('book', () => trace.note(key, 'book', data));
      }
    },
  });
}
