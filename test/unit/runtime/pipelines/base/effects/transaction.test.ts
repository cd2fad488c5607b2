import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ZnodeEffect } from '../../../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { FencedError } from '../../../../../../core/events/results/failure.ts';
import type { ZnodeOp } from '../../../../../../core/events/results/znode-op.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { joinOps, openPart } from '../../../../../../runtime/pipelines/base/effects/transaction.ts';
import { TransactionWriter } from '../../../../../../runtime/pipelines/base/effects/transaction-writer.ts';
import { completeSubscription } from '../../../../../../runtime/pipelines/base/plugins/complete-propagator.ts';
import { Topic } from '../../../../../../runtime/pipelines/base/topics/topic.ts';
import { type ModelSubscription, ModelTopic } from '../../../../../../runtime/testing/model-topic.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const transaction = suite('runtime/pipeline/transaction');

const log = { info: () => {}, warn: () => {} };
const clock = {
  now: () => 0,
  elapsedMs: () => 0,
  wait: (_ms: number, signal: AbortSignal) =>
    new Promise<void>((resolve, reject) => setImmediate(() => (signal.aborted ? reject(signal.reason) : resolve()))),
};
const seams = { clock, random: () => 0.5, log };
const { signal } = new AbortController();

interface World {
  readonly znodes: MapZnodes;
  readonly from: ModelTopic;
  readonly to: ModelTopic;
  readonly out: Topic;
  readonly subscription: ModelSubscription;
  readonly writer: TransactionWriter;
}

function open(znodes = new MapZnodes(), frameBytesMax = 100_000): World {
  const from = new ModelTopic({ topic: 'from', znodes });
  const to = new ModelTopic({ topic: 'to', znodes, batchMax: 10 });
  const subscription = from.subscribe('p');
  const writer = new TransactionWriter({
    znodes,
    pipeline: 'p',
    run: 'run',
    frameBytesMax,
    seams,
    subscription: completeSubscription(subscription),
  });
  return { znodes, from, to, out: new Topic('to', to), subscription, writer };
}

function event(id: number): CloudEvent {
  return { specversion: '1.0', id: String(id), source: '/t', type: 't' };
}

function add(value: number, path = '/count'): readonly ZnodeEffect[] {
  return [{ type: 'combine', path, fields: { count: { by: 'sum', value } } }];
}

/** Handles the next delivery: counts it and forwards it in one transaction. */
async function handleNext({ subscription, writer, out }: World, effects = add(1)): Promise<void> {
  const settles = (await subscription.pull(1)) ?? [];
  await writer.apply(effects, { settles, publishes: [{ topic: out, events: settles.map((one) => one.event) }] });
}

const idsOf = ({ to }: World): readonly string[] => (to.disk[0] ?? []).map(({ id }) => id);

transaction('znodes, emitted events and the offset are one transaction', async () => {
  const world = open();
  await world.from.publish([event(1)], signal);
  const before = world.znodes.commits;
  await handleNext(world);
  assert.is(world.znodes.commits, before + 1);
  assert.equal([world.znodes.json('/count'), idsOf(world)], [{ count: 1 }, ['1']]);
  assert.equal(world.znodes.json('/model/groups/p/from/0'), { offset: 1, beyond: [] });
  assert.equal(world.to.parts, { pending: 0, committed: 1, aborted: 0 });
  assert.is(world.out.published, 1);
});

transaction('if the transaction is refused, none of them changes, and the propagators are informed', async () => {
  const world = open();
  world.znodes.put('/count', 'no json');
  await world.from.publish([event(1)], signal);
  await assert.rejects(handleNext(world), /does not hold JSON/);
  assert.equal([idsOf(world), world.znodes.text('/model/groups/p/from/0')], [[], null]);
  assert.is(world.from.parts.pending + world.to.parts.pending, 0);
  assert.is(world.out.published, 0);
});

transaction('transactions that arrive together take turns', async () => {
  const world = open();
  await world.from.publish(
    Array.from({ length: 40 }, (_, id) => event(id)),
    signal,
  );
  await Promise.all(Array.from({ length: 40 }, () => handleNext(world)));
  assert.is(idsOf(world).length, 40);
  assert.is(world.to.parts.aborted, 0);
});

transaction('a refused transaction does not affect those that wait behind it', async () => {
  const world = open();
  world.znodes.put('/broken', 'no json');
  await world.from.publish([1, 2, 3, 4].map(event), signal);
  const fates = await Promise.allSettled([
    handleNext(world),
    handleNext(world),
    handleNext(world, add(1, '/broken')),
    handleNext(world),
  ]);
  assert.equal(
    fates.map(({ status }) => status),
    ['fulfilled', 'fulfilled', 'rejected', 'fulfilled'],
  );
  assert.equal([world.znodes.json('/count'), idsOf(world)], [{ count: 3 }, ['1', '2', '4']]);
  assert.equal(world.znodes.json('/model/groups/p/from/0'), { offset: 2, beyond: [3] });
});

transaction('an outdated part is aborted, and a new one is requested', async () => {
  const world = open();
  await world.from.publish([event(1)], signal);
  let disturbed = 0;
  world.znodes.beforeCommit = () => {
    if (disturbed < 2) world.to.disturb();
    disturbed += 1;
  };
  await handleNext(world);
  assert.equal([world.znodes.json('/count'), idsOf(world)], [{ count: 1 }, ['1']]);
  assert.equal(world.to.parts, { pending: 0, committed: 1, aborted: 2 });
});

transaction("a concurrent change of a handler's znode does not cost the prepared part", async () => {
  const world = open();
  await world.from.publish([event(1), event(2)], signal);
  await handleNext(world);
  let intruded = false;
  world.znodes.beforeCommit = () => {
    if (!intruded) world.znodes.put('/count', '{"count":100}');
    intruded = true;
  };
  await handleNext(world);
  assert.equal(world.znodes.json('/count'), { count: 101 });
  assert.equal(world.to.parts, { pending: 0, committed: 2, aborted: 0 });
});

transaction('fenced deliveries are not applied', async () => {
  const world = open();
  await world.from.publish([event(1)], signal);
  world.subscription.fenced = true;
  await assert.rejects(handleNext(world), FencedError);
  assert.equal([world.znodes.text('/count'), idsOf(world)], [null, []]);
  assert.is(world.to.parts.aborted, 1);
});

transaction('a batch too large for one request is refused, and nothing of it stays prepared', async () => {
  const world = open(new MapZnodes(), 2000);
  await world.from.publish([event(1)], signal);
  await assert.rejects(handleNext(world, [{ type: 'put', path: '/large', data: 'x'.repeat(5000) }]), /more than 2000/);
  assert.equal([idsOf(world), world.to.parts.pending], [[], 0]);
});

transaction('after a lost answer, a refusal waits until it is certain that nothing was applied', async () => {
  const world = open();
  await world.from.publish([event(1)], signal);
  // The first request is lost; before the retry, another writer makes the znode invalid.
  let lost: readonly ZnodeOp[] = [];
  world.znodes.interfere((ops) => {
    if (world.znodes.commits !== 2) return 'none';
    lost = ops;
    return 'request lost';
  });
  const handling = handleNext(world);
  while (world.znodes.commits < 2) await nextTurn();
  world.znodes.put('/count', 'no json');
  await assert.rejects(handling, /does not hold JSON/);
  assert.is(world.to.parts.aborted, 1);
  assert.is(await world.znodes.commit(lost), 'conflict', 'should it arrive after all, it is refused');
});

transaction('closing while the outcome is unknown neither commits nor aborts the part', async () => {
  const world = open();
  await world.from.publish([event(1)], signal);
  world.znodes.faultOf = () => 'request lost';
  const handling = handleNext(world);
  while (world.znodes.commits < 3) await nextTurn();
  world.writer.close();
  await assert.rejects(handling, /was closed/);
  assert.equal(world.to.parts, { pending: 1, committed: 0, aborted: 0 });
});

transaction('in random runs with failures, every event has all three effects once, or none', async () => {
  for (const seed of seedsToPlay(15)) await runSeed(seed);
});

async function runSeed(seed: number): Promise<void> {
  let state = seed;
  const chance = (): number => {
    state = (Math.imul(state, 1103515245) + 12345) & 0x7fffffff;
    return state / 0x7fffffff;
  };
  const world = open();
  world.znodes.put('/broken', 'no json');
  await world.from.publish(
    Array.from({ length: 30 }, (_, id) => event(id)),
    signal,
  );
  world.znodes.faultOf = () => {
    const draw = chance();
    return draw < 0.15 ? 'reply lost' : draw < 0.3 ? 'request lost' : 'none';
  };
  world.znodes.beforeCommit = () => {
    if (chance() < 0.1) world.to.disturb();
  };
  let [valid, applied] = [0, 0];
  const running: Promise<unknown>[] = [];
  for (let id = 0; id < 30; id += 1) {
    const isBroken = chance() < 0.1;
    if (!isBroken) valid += 1;
    running.push(
      handleNext(world, isBroken ? add(1, '/broken') : add(1)).then(
        () => {
          applied += 1;
        },
        () => {},
      ),
    );
    if (chance() < 0.3) await Promise.all(running);
  }
  await Promise.all(running);
  assert.is(applied, valid, `seed ${seed}: only the broken effects fail`);
  const { count } = (world.znodes.json('/count') ?? { count: 0 }) as { readonly count: number };
  const { offset, beyond } = world.znodes.json('/model/groups/p/from/0') as {
    readonly offset: number;
    readonly beyond: readonly (number | readonly [number, number])[];
  };
  const settled = beyond.reduce<number>((sum, one) => sum + (typeof one === 'number' ? 1 : one[1] - one[0]), offset);
  assert.equal([count, idsOf(world).length, settled], [applied, applied, applied], `seed ${seed}: ${applied} applied`);
  assert.equal([world.to.parts.pending, world.from.parts.pending], [0, 0], `seed ${seed}`);
}

transaction('topics are prepared in the order of their names, whichever is emitted to first', async () => {
  const order: string[] = [];
  const named = (name: string) => ({
    name,
    batchMax: 10,
    async prepare() {
      order.push(name);
      return { ops: [], committed: () => {}, aborted: () => {} };
    },
  });
  const publishes = ['b', 'a', 'b'].map((name) => ({ topic: named(name), events: [event(1)] }));
  await openPart({ writes: { publishes, settles: [] }, subscription: null, signal });
  assert.equal(order, ['a', 'b']);
});

transaction('if one topic cannot prepare, those before it are aborted', async () => {
  let aborted = 0;
  const good = {
    name: 'a',
    batchMax: 10,
    prepare: async () => ({
      ops: [],
      committed: () => {},
      aborted: () => {
        aborted += 1;
      },
    }),
  };
  const bad = { name: 'b', batchMax: 10, prepare: () => Promise.reject(new Error('disk full')) };
  const publishes = [good, bad].map((topic) => ({ topic, events: [event(1)] }));
  await assert.rejects(openPart({ writes: { publishes, settles: [] }, subscription: null, signal }), /disk full/);
  assert.is(aborted, 1);
});

transaction('a transaction does not count a duplicate delivery twice', async () => {
  const world = open();
  await world.from.publish([event(1)], signal);
  const [once] = (await world.subscription.pull(1)) ?? [];
  assert.ok(once);
  const twice = { settles: [once, once], publishes: [] };
  await assert.rejects(world.writer.apply(add(2), twice), /event 0\/0 was delivered twice/);
  assert.is(world.znodes.text('/count'), null);
});

transaction('a parent that both the part and the plan create is created once', () => {
  const data = new Uint8Array(0);
  const create = (path: string) => ({ type: 'create', path, data }) as const;
  assert.equal(
    joinOps([create('/a'), create('/a/x')], [create('/a'), create('/a/y')]).map(({ path }) => path),
    ['/a', '/a/x', '/a/y'],
  );
});

transaction.run();
