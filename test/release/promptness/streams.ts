/** Live streams of several stages. Their input ends halfway, so the last results depend on `idleMs`. */

import { ofType } from './readers.ts';
import { resultsOf, type Stage } from './stage.ts';

const IDLE = { idleMs: 1000 };
const tumbling = (sizeMs: number) => ({ use: 'window', options: { tumbling: { sizeMs }, ...IDLE } });
const topicsOf = (...readers: readonly string[]) => Object.fromEntries(readers.map((name) => [resultsOf(name), {}]));

/** Every other order is paid. */
async function shop(stage: Stage): Promise<void> {
  await stage.live(6, async (beat) => {
    const partitionkey = `user-${beat % 3}`;
    await stage.topology.publish('orders', { type: 'order', partitionkey, data: beat });
    if (beat % 2 === 0) await stage.topology.publish('payments', { type: 'payment', partitionkey, data: beat });
  });
  await stage.live(10);
}

export async function playWindowsOfWindows(stage: Stage): Promise<void> {
  const seconds = [tumbling(1000), { use: 'map', options: { time: 'data.start' } }];
  const pipelines = [
    { name: 'seconds', topic: 'orders', operators: seconds, to: resultsOf('seconds') },
    { name: 'next', topic: resultsOf('seconds'), operators: [tumbling(3000)], to: resultsOf('in-the-next-pipeline') },
    { name: 'both', topic: 'orders', operators: [...seconds, tumbling(3000)], to: resultsOf('in-one-pipeline') },
  ];
  await stage.start({
    pipelines,
    topics: { payments: {}, ...topicsOf('seconds', 'in-the-next-pipeline', 'in-one-pipeline') },
  });
  await shop(stage);
}

export async function playMergedJoin(stage: Stage): Promise<void> {
  const generator = { use: 'merge', options: { inputs: [{ topic: 'orders' }, { topic: 'payments' }] } };
  const join = { left: ofType('order'), right: ofType('payment'), withinMs: 500, unmatched: 'left', ...IDLE };
  const pipelines = [
    { name: 'pairs', topic: 'merged', generator, operators: [{ use: 'join', options: join }], to: resultsOf('pairs') },
    { name: 'counts', topic: 'merged', operators: [tumbling(1000)], to: resultsOf('counts') },
  ];
  await stage.start({ pipelines, topics: { orders: {}, payments: {}, ...topicsOf('pairs', 'counts') } });
  await shop(stage);
}

export async function playDefinitions(stage: Stage): Promise<void> {
  const { definePipeline } = await stage.streams();
  const count = { count: { by: 'count' } } as const;
  const sales = definePipeline('sales', (from) => {
    const [orders, payments] = [from('orders', { ...IDLE, outOfOrderMs: 300 }), from('payments')];
    const pairs = orders.join(payments, { withinMs: 500, unmatched: 'left' }).to(resultsOf('pairs'));
    pairs
      .keyBy(() => 'all')
      .window({ tumbling: { sizeMs: 2000 } })
      .aggregate(count)
      .to(resultsOf('counted-pairs'));
    orders.lookup(from('prices')).to(resultsOf('priced'));
    orders
      .combineLatest(payments)
      .map(({ left }) => left ?? 'none')
      .to(resultsOf('latest'));
  });
  const visits = definePipeline('visits', (from) =>
    from('orders', IDLE)
      .window({ session: { gapMs: 1500 } })
      .aggregate(count)
      .to(resultsOf('sessions')),
  );
  const topics = topicsOf('pairs', 'counted-pairs', 'priced', 'latest', 'sessions');
  await stage.start({ handlers: [sales, visits], topics });
  await shop(stage);
}
