/** Correct use of typed topics, compiled with everything else. `types.test.ts` puts one mistake at a time into it. */
import { defineTopic, type Runtime } from 'threadkeeper';
import type { RemoteRuntime } from 'threadkeeper/client';
import { defineHandler, type ReplyInitOf, type StandardSchema, type Task, type TaskOutcome } from 'threadkeeper/plugin';

type Order = { kind: 'placed'; items: string[]; at: string } | { kind: 'paid' };
type ParsedOrder = { kind: 'placed'; items: string[]; at: Date } | { kind: 'paid' };

declare const Order: StandardSchema<Order, ParsedOrder>;
declare const Receipt: StandardSchema<{ price: number }>;
declare const Mail: StandardSchema<{ to: string; tone: 'kind' | 'firm'; lines: string[] }>;
declare const Audit: StandardSchema<unknown, { count: number }>;
declare const Customer: StandardSchema<{ open: number; tags: string[] }>;

const orders = defineTopic('orders', Order, { reply: Receipt });
const mail = defineTopic('mail', Mail);
const audit = defineTopic('audit', Audit);

export const customers = defineHandler({
  name: 'customers',
  topic: orders,
  state: Customer,
  create: (_options, { log }) => ({
    async handle(event, { state = { open: 0, tags: [] } }) {
      if (event.data.kind === 'paid') return { state: null, timers: { unpaid: null } };
      log.info(event.data.at.toISOString());
      if (state.open > 9) return { events: [{ topic: audit, event: { type: 'many', data: { count: 10 } } }] };
      return {
        state: { open: state.open + 1, tags: ['new'] },
        reply: { price: 3 },
        events: [
          { topic: mail, event: { type: 'thanks', data: { to: 'ada', tone: 'kind', lines: ['hello'] } } },
          { topic: audit, event: { type: 'seen', data: { count: 1 } } },
          { topic: 'plain', event: { type: 'anything', data: 7 } },
        ],
      };
    },
    onTimer({ key }) {
      return { events: [{ topic: mail, event: { type: 'reminder', data: { to: key, tone: 'firm', lines: [] } } }] };
    },
  }),
});

export const batches = defineHandler({
  name: 'batches',
  topic: mail,
  create: async () => ({
    handleBatch: (events) => ({
      events: events.map(({ data }) => ({ topic: audit, event: { type: 'sent', data: { count: data.lines.length } } })),
    }),
  }),
});

export const silent = defineHandler({
  name: 'silent',
  create: (_options, { log }) => ({ handle: (event) => log.info(event.type), onTimer: async () => {} }),
});

export async function program(runtime: Runtime): Promise<void> {
  await runtime.publish(orders, { type: 'order', data: { kind: 'placed', items: ['tea'], at: 'today' } });
  await runtime.publish(orders, [{ type: 'order', partitionkey: 'ada', data: { kind: 'paid' } }]);
  await runtime.publish('plain', { type: 'anything' });
  (await runtime.stateOf<{ open: number }>('customers', 'ada'))?.open.toFixed();
  (await runtime.request(orders, { type: 'ask', data: { kind: 'paid' } })).price.toFixed();
  runtime.events(mail).subscribe(({ data }) => data.to.trim());
  const manual = await runtime.consumer(audit, { group: 'report', ack: 'manual' });
  manual.deliveries$.subscribe(({ event, ack }) => event.data.count > 0 && ack());
  for await (const { event } of await runtime.consumer(mail, { group: 'post', ack: 'manual' })) event.data.tone.trim();
}

/** Compiles only while both have the same signatures. */
export function remotely(
  remote: RemoteRuntime,
): Pick<Runtime, 'publish' | 'request' | 'events' | 'consumer' | 'stateOf' | 'stateOf$'> {
  return remote;
}

defineHandler({
  name: 'loader',
  tasks: true,
  create: () => ({
    handle: ({ type }) =>
      type === 'stop' ? { tasks: { load: null } } : { tasks: { [type]: { data: { urls: ['a'] } } } },
    async runTask({ data }: Task<{ urls: string[] }>, { attempt }) {
      return data.urls.length + attempt;
    },
    onTask: ({ data, result, error }) => ({ state: error ? error.isUncertain : result.toFixed(data.urls.length) }),
  }),
});
defineHandler({
  name: 'asking',
  tasks: true,
  create: () => ({
    handle: () => ({ tasks: { ask: { request: { topic: orders, event: { type: 'pay', data: { kind: 'paid' } } } } } }),
    onTask: ({ result }: TaskOutcome<ReplyInitOf<typeof orders>>) => ({ state: result?.price.toString() }),
  }),
});
defineHandler({ name: 'a', tasks: true, create: () => ({ handle: (_, { key }) => ({ state: key.length }) }) });
defineHandler({ name: 'b', entries: true, create: () => ({ handle: (_, { key }) => ({ state: key.length }) }) });
defineHandler({ name: 'c', labels: true, create: () => ({ handle: (_, { key }) => ({ state: key.length }) }) });
defineHandler({ name: 'chores', create: () => ({ handle: () => ({ reply: 1, tasks: ['wash', 'dry'] }) }) });
