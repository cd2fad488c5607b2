/** What 200 subscribers cost, in counts: one connection, one fetch and one decoding, and a copy for each. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ClientRequest } from 'node:http';
import { mock } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { filter, firstValueFrom, map, type Observable, Subscription, takeUntil, toArray, withLatestFrom } from 'rxjs';
import type { Runtime } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { type JoinedRuntime, joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/subscriber costs');

const SUBSCRIBERS = 200;
/** They subscribe in so many groups, each after the one before has begun. */
const GROUPS = 5;
const JSON_PASSES_MAX = 210;
const directory = makeTemporaryDirectory('subscriber-costs');
const device = defineHandler({ name: 'device', state: true, create: () => ({ handle: () => {} }) });
const mail = defineJob({ name: 'mail', run: () => {} });
const requests: ClientRequest[] = [];
const onRequest = (message: unknown) => requests.push(unchecked<{ request: ClientRequest }>(message).request);
let subscriptions = new Subscription();
let owner: JoinedRuntime;
let guest: JoinedRuntime;
let runtime: Runtime;
let names = 0;

t.before(async () => {
  const config = {
    ensemble: { clientPort: 0, replicas: 1, dataDir: directory.path },
    propagator: 'log',
    // With `dedupeMs`, the runtime's own subscribers read the log too.
    topics: { prices: { propagator: { use: 'log', options: { dedupeMs: 60_000 } } }, hints: { propagator: 'memory' } },
    pipelines: [
      { name: 'devices', topic: 'devices', handler: { use: device, threads: 0 } },
      { name: 'mail', topic: 'mail', handler: { use: mail, threads: 0 } },
    ],
  };
  const options = { config, log: () => {}, connectTimeoutMs: 3_600_000 };
  [owner, guest] = [await joinRuntime(options), await joinRuntime(options)];
  runtime = unchecked<{ owned: Runtime }>(owner).owned;
  subscribe('http.client.request.start', onRequest);
});

t.after.each(() => {
  mock.restoreAll();
  subscriptions.unsubscribe();
  subscriptions = new Subscription();
});

t.after(async () => {
  unsubscribe('http.client.request.start', onRequest);
  await guest?.stop();
  await owner?.stop();
  directory.remove();
});

function connectionsTo(route: string): number {
  return requests.filter(({ path, destroyed }) => path === `/api/runtime.${route}` && !destroyed).length;
}

interface Subject {
  readonly items$: Observable<unknown>;
  /** Makes it emit one item that contains the name. */
  change(name: string): Promise<unknown>;
}

function eventsAt(place: Pick<Runtime, 'events' | 'publish'>, topic: string): Subject {
  return { items$: place.events(topic), change: (name) => place.publish(topic, { type: 'price', data: { name } }) };
}

function listen(items$: Observable<unknown>): unknown[] {
  const items: unknown[] = [];
  subscriptions.add(items$.subscribe((item) => items.push(item)));
  return items;
}

/** Tests that count JSON must not count this file's own. */
const { stringify } = JSON;

async function changeFor(lists: readonly unknown[][], { change }: Subject, name = `<${++names}>`): Promise<void> {
  await change(name);
  await eventually(() => lists.every((items) => stringify([items.at(-1)]).includes(name)));
}

async function subscribeAll(subject: Subject): Promise<unknown[][]> {
  const lists: unknown[][] = [];
  while (lists.length < SUBSCRIBERS) {
    lists.push(...Array.from({ length: SUBSCRIBERS / GROUPS }, () => listen(subject.items$)));
    await changeFor(lists, subject);
  }
  return lists;
}

for (const [role, placeOf] of Object.entries({ owner: () => owner, guest: () => guest, runtime: () => runtime })) {
  t(`for 200 subscribers in the ${role}, an event is fetched and decoded once`, async () => {
    const subject = eventsAt(placeOf(), 'prices');
    const lists = await subscribeAll(subject);
    const { partitions } = await (await runtime.eventLog()).openTopic('prices');
    // The owner learns only later that a guest has closed a connection.
    await eventually(async () => {
      mock.restoreAll();
      const reads = partitions.map((partition) => mock.method(partition, 'read'));
      const decode = mock.method(runtime.pipelines, 'decode');
      await changeFor(lists, subject);
      return reads.flatMap((read) => read.mock.calls).length === 1 && decode.mock.callCount() === 1;
    });
    const [parses, writes] = [mock.method(JSON, 'parse'), mock.method(JSON, 'stringify')];
    await changeFor(lists, subject, 'counted');
    const texts = [
      ...parses.mock.calls.map((call) => call.arguments[0]),
      ...writes.mock.calls.map((call) => call.result),
    ];
    const passes = texts.filter((text) => String(text).includes('counted')).length;
    assert.ok(passes > 0 && passes <= JSON_PASSES_MAX, `${passes} passes`);
    assert.is(new Set(lists.map((items) => unchecked<{ data: object }>(items.at(-1)).data)).size, SUBSCRIBERS);
  });
}

const setState = (name: string) => guest.setState('devices', 'lamp', { state: { name } });
const SUBJECTS: readonly (readonly [title: string, route: string, open: () => Subject])[] = [
  ['events in the log', 'events', () => eventsAt(guest, 'prices')],
  ['events in memory', 'events', () => eventsAt(guest, 'hints')],
  ['stateOf$', 'stateChanges', () => ({ items$: guest.stateOf$('devices', 'lamp'), change: setState })],
  ['states$', 'stateUpdates', () => ({ items$: guest.states$('devices'), change: setState })],
  [
    'changes$',
    'peekChanges',
    () => ({ items$: runsOf(guest, mail).changes$, change: (key) => runsOf(guest, mail).start(1, { key }) }),
  ],
];

for (const [title, route, open] of SUBJECTS) {
  t(`a guest has one connection for 200 subscribers of ${title}, and each gets its own copy once`, async () => {
    const subject = open();
    const lists = await subscribeAll(subject);
    await eventually(() => connectionsTo(route) === 1);
    for (const items of lists) items.length = 0;
    await changeFor(lists, subject);
    assert.equal([lists.flat().length, new Set(lists.flat()).size], [SUBSCRIBERS, SUBSCRIBERS]);
    subscriptions.unsubscribe();
    assert.is(connectionsTo(route), 0);
  });
}

for (const topic of ['prices', 'hints']) {
  t(`while ${topic} flow, each subscriber gets exactly the events after its subscription`, async () => {
    const numbers = Array.from({ length: 20 }, (_, n) => n);
    const lists: unknown[][] = [];
    for (const data of numbers) {
      lists.push(listen(guest.events(topic)));
      await guest.publish(topic, { type: 'price', partitionkey: 'tea', data });
    }
    const seen = () => lists.map((items) => items.map((event) => unchecked<{ data: number }>(event).data));
    await eventually(() => seen().every((data) => data.at(-1) === numbers.at(-1)));
    assert.equal(
      seen(),
      numbers.map((first) => numbers.slice(first)),
    );
  });
}

for (const [role, placeOf] of Object.entries({ owner: () => owner, guest: () => guest, runtime: () => runtime })) {
  for (const topic of ['prices', 'hints']) {
    const price = (data: unknown) => ({ type: 'price', partitionkey: 'tea', data });

    t(`beside another subscriber of ${topic} in the ${role}, a new one gets no earlier event`, async () => {
      const place = placeOf();
      listen(place.events(topic));
      for (let round = 0; round < 5; round += 1) {
        await place.publish(
          topic,
          Array.from({ length: 600 }, () => price('old')),
        );
        const first = firstValueFrom(place.events(topic));
        await place.publish(topic, price(round));
        assert.is((await first).data, round);
      }
    });

    t(`two subscriptions of ${topic} in the ${role} get each event before either gets the next`, async () => {
      const numbers$ = placeOf()
        .events(topic)
        .pipe(map(({ data }) => Number(data)));
      const only = (wanted: (n: number) => boolean) => numbers$.pipe(filter(wanted));
      const pairs$ = only((n) => n % 2 === 1).pipe(withLatestFrom(only((n) => n % 2 === 0)));
      const pairs = firstValueFrom(pairs$.pipe(takeUntil(only((n) => n === 4)), toArray()));
      await placeOf().publish(topic, [0, 1, 2, 3, 4, 5].map(price));
      assert.equal((await pairs).join(' '), '1,0 3,2');
    });
  }
}

t(
  'a further subscriber begins with the current state, and not with the last one of the shared connection',
  async () => {
    listen(guest.stateOf$('devices', 'lamp'));
    listen(guest.states$('devices'));
    await nextTurn();
    for (const state of [1, 2, 3]) {
      await runtime.setState('devices', 'lamp', { state });
      const firsts = [firstValueFrom(guest.stateOf$('devices', 'lamp')), firstValueFrom(guest.states$('devices'))];
      assert.equal(await Promise.all(firsts), [state, { key: 'lamp', state }]);
    }
  },
);

t.run();
