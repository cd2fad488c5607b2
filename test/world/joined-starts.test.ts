/** What starts cost that come together, and what their results cost. The counts depend on timing, so this needs a simulated clock. */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { CloudEvent, Plugin } from '../../core/hooks/index.ts';
import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { Thread } from './machine/contracts.ts';
import { simulate } from './simulate.ts';

const t = suite('world/joined starts');

type Method = (this: Record<string, unknown>, ...args: never[]) => unknown;

/** Each simulated thread has its own classes, so there is nothing to restore. */
function methodsOf(thread: Thread, file: string, name: string): Record<string, Method> {
  const found = thread.load<Record<string, { prototype: Record<string, Method> }>>(`runtime/${file}.js`)[name];
  assert.ok(found);
  return found.prototype;
}

function counterOf(methods: Record<string, Method>, names: readonly string[]): { calls: number } {
  const counter = { calls: 0 };
  for (const name of names) {
    const original = methods[name];
    assert.ok(original, name);
    methods[name] = function (...args) {
      counter.calls += 1;
      return original.apply(this, args);
    };
  }
  return counter;
}

async function startApp(thread: Thread, onPublishing?: (event: CloudEvent) => CloudEvent) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const publishes = counterOf(methodsOf(thread, 'events/topics/topic-log', 'TopicLog'), ['publish', 'publishJoined']);
  const mail = workflow.defineJob({ name: 'mail', run: ({ data }) => thread.sleep(5).then(() => data) });
  const order = workflow.defineWorkflow({ name: 'order', version: 1, run: async ({ data }) => data });
  const tap: Plugin = { name: 'tap', apply: ({ hooks }) => onPublishing && hooks.publishing.tap(onPublishing) };
  const config = { plugins: [tap], propagator: { use: 'log', options: { partitions: 2 } } };
  const app = threadkeeper.defineApp({ handlers: [mail, order], signals: false, config, log() {} });
  await app.start();
  const stored: CloudEvent[] = [];
  app.events('mail').subscribe((event) => stored.push(event));
  await thread.sleep(1000);
  return { app, publishes, stored, mails: workflow.runsOf(app, mail), orders: workflow.runsOf(app, order) };
}

async function play(program: (thread: Thread) => Promise<void>): Promise<void> {
  await simulate((thread) => program(thread).then(() => true));
}

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);
const sortedData = (events: readonly CloudEvent[]) => events.map(({ data }) => Number(data)).sort((a, b) => a - b);

t('500 starts in one Promise.all take at most 10 publishes, also from another process', async () => {
  const counts = await simulate(async (thread) => {
    const owner = await startApp(thread);
    const guest = await startApp(thread.computer.spawn());
    await Promise.all([owner.app.pause('mail'), owner.app.pause('order')]);
    const counts: number[] = [];
    for (const queue of [owner.mails, owner.orders, guest.mails]) {
      owner.publishes.calls = 0;
      await Promise.all(numbers(500).map((number) => queue.start(number)));
      counts.push(owner.publishes.calls);
    }
    await thread.sleep(1000);
    assert.is(owner.stored.length, 1000);
    return counts;
  });
  assert.ok(Math.min(...counts) >= 1 && Math.max(...counts) <= 10, counts.join());
});

t('each start keeps its own context, data and error', () =>
  play(async (thread) => {
    const caller = new AsyncLocalStorage<number>();
    const { mails, stored } = await startApp(thread, (event) => {
      if (caller.getStore() === 2) throw new Error('not this one');
      return {
        ...event,
        caller: caller.getStore() ?? -1,
        ...(caller.getStore() === 7 && { data: 'x'.repeat(17 << 20) }),
      };
    });
    const data = [0];
    const start = (number: number) => caller.run(number, () => mails.start(data.fill(number)).catch(String));
    const outcomes = [
      ...(await Promise.all([0, 1, 2, 3, 4].map(start))),
      ...(await Promise.all([5, 6, 7, 8].map(start))),
    ];
    await thread.sleep(1000);
    const errors = outcomes.flatMap((outcome, at) => (typeof outcome === 'string' ? `${at}: ${outcome}` : []));
    assert.match(errors.join('\n'), /^2: .*not this one.*\n7: .*is too large: .* the log takes \d+$/);
    assert.equal(sortedData(stored), [0, 1, 3, 4, 5, 6, 8]);
    assert.ok(stored.every((event) => event.caller === Number(event.data)));
  }),
);

t('calls of one key keep their order, and those with one id are not parts of one event', () =>
  play(async (thread) => {
    const { app, mails, stored } = await startApp(thread);
    const note = (data: number) => ({ type: 'note', partitionkey: 'a', data });
    await Promise.all([
      mails.start(1, { key: 'a', id: 'same' }),
      mails.start(2, { key: 'a', id: 'same' }),
      mails.cancel('a'),
      mails.start(3, { key: 'a' }),
      mails.send('a', 'note', 4),
      app.publish('mail', [note(5), note(6)]),
      mails.start(7, { key: 'a' }),
    ]);
    await thread.sleep(1000);
    assert.is(stored.map(({ data }) => (typeof data === 'number' ? data : 'cancel')).join(), '1,2,cancel,3,4,5,6,7');
    assert.ok(stored.every(({ eventpart }) => eventpart === undefined));
  }),
);

t('a partition that refuses its starts fails no other, and each error lists only its own event', () =>
  play(async (thread) => {
    const { mails, stored, publishes } = await startApp(thread);
    const { OwnerError } = thread.load<typeof import('../../runtime/events/shared/owner-errors.ts')>(
      'runtime/events/shared/owner-errors.js',
    );
    const partitions = methodsOf(thread, 'events/topics/partition', 'Partition');
    const { enqueue } = partitions;
    partitions.enqueue = function (item: { reject(error: Error): void }) {
      if (this.topic !== 'mail' || this.index !== 0) return enqueue?.call(this, item as never);
      return item.reject(new OwnerError('PARTITION_STOPPED', 'it is stopped'));
    };
    const outcomes = await Promise.allSettled(numbers(40).map((number) => mails.start(number, { key: `${number}` })));
    await thread.sleep(1000);
    const accepted = numbers(40).filter((at) => outcomes[at]?.status === 'fulfilled');
    assert.ok(accepted.length > 1 && accepted.length < 39, `${accepted.length} were accepted`);
    assert.equal([publishes.calls, sortedData(stored)], [1, accepted]);
    for (const [at, outcome] of outcomes.entries())
      if (outcome.status === 'rejected') assert.equal(sortedData(outcome.reason.refused), [at]);
  }),
);

t('the result of a new key needs no preview, but that of a key with more events or an earlier job does', () =>
  play(async (thread) => {
    const unhandled = methodsOf(thread, 'pipelines/keys/unhandled/unhandled-events', 'UnhandledEvents');
    const previews = counterOf(unhandled, ['readNow', 'read']);
    const { app, mails } = await startApp(thread);
    const run = async (data: number, key: string) => await mails.result((await mails.start(data, { key })).key);
    await run(0, 'first');
    previews.calls = 0;
    assert.is(await run(1, 'lone'), 1);
    assert.equal(await Promise.all(numbers(8).map((number) => run(number, `${number}`))), numbers(8));
    assert.is(previews.calls, 0);

    assert.is(await run(2, 'lone'), 2);
    await app.pause('mail');
    await mails.start(3, { key: 'twice' });
    await mails.cancel('twice');
    await mails.start(4, { key: 'twice' });
    const latest = mails.result('twice');
    await app.resume('mail');
    assert.is(await latest, 4);
    assert.ok(previews.calls >= 2);
  }),
);

t.run();
