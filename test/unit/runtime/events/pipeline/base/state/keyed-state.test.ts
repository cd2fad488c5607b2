/** State and timers of keys: their rules one by one, and then all at once against a model, through crashes and lost answers. */

import type { StatefulResult } from '../../../../../../../core/events/contracts.ts';
import type { Clock, Handler } from '../../../../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../../../../core/kit/properties.ts';
import type { StandardSchema } from '../../../../../../../core/kit/standard-schema.ts';
import { seededChance } from '../../../../../../../runtime/app/testing/seeded-chance.ts';
import { HandlerRig, type RigOptions, range } from '../../../../../../support/handler-rig.ts';
import { seedsToPlay } from '../../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../../support/suite.ts';
import { unchecked } from '../../../../../../support/unchecked.ts';

const t = suite('runtime/events/pipeline/base/state/keyed-state');
t.after.each(() => HandlerRig.closeAll());

const out = (data: unknown) => [{ topic: 'out', event: { type: 'seen', data } }];
const causes = (rig: HandlerRig): string =>
  rig.topology
    .deadLetters()
    .map(({ cause }) => cause.message)
    .join('\n');

const COUNTER: RigOptions<number> = {
  state: true,
  handler: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1, events: out(state + 1) }) }),
};

/** Returns the event's data as its result, and emits what it sees. */
const SCRIPTED: RigOptions<unknown> = {
  state: true,
  handler: (clock) => ({
    handle: ({ data }, { state }) => ({ ...propertiesOf(data), events: out(state ?? 'none') }),
    onTimer: ({ name, key, data }) => ({ events: out(`${name} ${key} ${data} @${clock.elapsedMs()}`) }),
  }),
};

function numbers(validate: (value: unknown) => boolean): StandardSchema<unknown, number> {
  const issues = [{ message: 'expected another number' }];
  return {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value) => (validate(value) ? { value: Number(value) } : { issues }),
    },
  };
}

for (const use of ['log', 'memory']) {
  t(`over ${use}, each event sees the state that the one before returned`, async () => {
    const rig = await HandlerRig.start({ ...COUNTER, concurrency: 10, pipeline: { propagator: { use } } });
    await rig.publish(range(100, (n) => `${n}:a`));
    assert.equal([rig.emitted, rig.status.keys], [range(100, String).map((n) => Number(n) + 1), 1]);
  });
}

t('absent keeps the state, null deletes it, and both survive a restart', async () => {
  const rig = await HandlerRig.start(SCRIPTED);
  await rig.publish(['1:a', '2:b'], { data: { state: { n: 1 } } });
  await rig.publish(['3:a'], { data: {} });
  await rig.publish(['4:b'], { data: { state: null } });
  await rig.restart(SCRIPTED);
  await rig.publish(['5:a', '6:b']);
  assert.equal([rig.emitted, rig.status.keys], [[{ n: 1 }, 'none'], 1]);
});

t('what a handler changes in place counts only if it returns it', async () => {
  const handler = (): Handler<{ n: number }> => ({
    handle({ id }, { state = { n: 0 } }) {
      state.n += 1;
      return { ...(id === 'keep' && { state }), events: out(state.n) };
    },
  });
  const rig = await HandlerRig.start({ state: true, handler });
  await rig.publish(['keep:a', 'drop:a', 'keep:a', 'drop:a']);
  assert.equal(rig.emitted, [1, 2, 2, 3]);
});

t("a key's next event does not wait for the commit", async () => {
  const rig = await HandlerRig.start(COUNTER);
  await rig.publish(['1:a']);
  const lost = rig.topology.fail('p', { at: 'commit', lost: 'request', times: 1000 });
  await rig.publish(['2:a']);
  await rig.publish(['3:a']);
  assert.equal([rig.status.calls, rig.status.handled], [3, 1]);
  await rig.clock.advance(5000);
  assert.is(rig.status.stall?.cause, 'commit-waits');
  lost.cancel();
  await rig.clock.advance(1000);
  assert.equal(rig.emitted, [1, 2, 3]);
});

t('a timer fires once with its data; setting it again replaces it, and null cancels it', async () => {
  const rig = await HandlerRig.start(SCRIPTED);
  const at = new Date(rig.clock.now() + 3000).toISOString();
  await rig.publish(['1:a', '2:b'], { data: { timers: { soon: { afterMs: 1000, data: 'x' }, late: { at } } } });
  await rig.publish(['3:a'], { data: { timers: { soon: { afterMs: 2000, data: 'y' }, late: null } } });
  assert.is(rig.status.timers, 2);
  await rig.restart(SCRIPTED);
  await rig.clock.advance(10_000);
  assert.equal(rig.emitted, ['soon b x @1000', 'soon a y @2000', 'late b undefined @3000']);
  assert.equal([rig.status.keys, rig.status.timers], [0, 0]);
});

t('an event cancels a firing that is already queued behind it', async () => {
  const handler = (clock: Clock): Handler => ({
    async handle({ id }, { signal }) {
      if (id === 'order') return { timers: { unpaid: { afterMs: 1000 } } };
      await clock.wait(2000, signal);
      return { timers: { unpaid: null } };
    },
    onTimer: () => ({ events: out('cancelled') }),
  });
  const rig = await HandlerRig.start({ state: true, handler, concurrency: 2 });
  await rig.publish(['order:a', 'paid:a']);
  await rig.clock.advance(10_000);
  assert.equal([rig.emitted, rig.status.handled, rig.status.inFlight], [[], 2, 0]);
});

t(
  'an event without a key, a bad timer and a state that is too large or no JSON each fail with the reason',
  async () => {
    const results: readonly (readonly [StatefulResult, RegExp])[] = [
      [{ timers: { late: { at: 'tomorrow' } } }, /timers.late: expected \{ afterMs/],
      [{ state: 'x'.repeat(300_000) }, /take 300009 characters, more than 262144/],
      [{ state: { seen: new Map() } }, /hold JSON, and seen is a Map/],
      [{ timers: { late: { afterMs: 1 } } }, /sets a timer, but has no onTimer/],
    ];
    for (const [result, reason] of results) {
      const rig = await HandlerRig.start({
        state: true,
        handler: () => ({ handle: () => result }),
        settings: { retry: { attempts: 1 } },
      });
      await rig.publish(['1:a', '2']);
      assert.match(causes(rig), reason);
      assert.match(causes(rig), /each event needs a key: set partitionkey/);
      assert.is(rig.status.keys, 0);
    }
  },
);

t('beyond stateMiB the state cannot grow, but it can shrink', async () => {
  const rig = await HandlerRig.start({ ...SCRIPTED, settings: { stateMiB: 1, retry: { attempts: 1 } } });
  await rig.publish(
    range(6, (n) => `${n}:k${n}`),
    { data: { state: 'x'.repeat(200_000) } },
  );
  assert.equal([rig.status.keys, rig.status.deadLetters], [5, 1]);
  assert.match(causes(rig), /reached stateMiB \(1\)/);
  await rig.publish(['6:k0'], { data: { state: null } });
  assert.is(rig.status.keys, 4);
});

t('state that no longer fits the schema fails its own key, and is not lost', async () => {
  const rig = await HandlerRig.start(COUNTER);
  await rig.publish(['1:a', '2:a', '3:a', '4:b']);
  await rig.restart({ ...COUNTER, state: numbers((value) => value !== 3) });
  await rig.publish(['5:a', '6:b', '7:b']);
  await rig.clock.advance(1000);
  assert.match(causes(rig), /the stored state of key "a" does not match the handler's schema: expected another number/);
  assert.match(causes(rig), /the returned state does not match/);
  await rig.restart(COUNTER, 3);
  await rig.publish(['8:a', '9:b']);
  assert.equal(rig.emitted, [4, 3]);
});

t('without state in the plugin, such fields of a result mean nothing; with handleBatch, state is refused', async () => {
  const plain = await HandlerRig.start({
    handler: () => ({ handle: () => ({ state: 1, timers: { x: { afterMs: 1 } } }) }),
  });
  await plain.publish(['1']);
  assert.equal([plain.status.handled, plain.status.keys], [1, 0]);
  await assert.rejects(
    HandlerRig.start({ state: true, handler: () => ({ handleBatch() {} }) }),
    /with state needs handle/,
  );
});

interface Account {
  readonly seen: readonly string[];
  /** The event that set the timer; null: none is set. */
  readonly armedBy: string | null;
}

/** Keeps everything that it has seen. It waits, fails and times out by chance. */
function accountant(chance: () => number): RigOptions<Account> {
  const disturb = async (clock: Clock, signal: AbortSignal): Promise<void> => {
    if (chance() < 0.5) await clock.wait(chance() < 0.1 ? 900 : chance() * 50, signal);
    if (chance() < 0.1) throw Object.assign(new Error('no'), chance() < 0.3 ? { retryAfterMs: 2500 } : {});
  };
  const topic = (): string => (chance() < 0.05 ? 'nowhere' : 'out');
  const handler = (clock: Clock): Handler<Account> => ({
    async handle({ id, data }, { state = { seen: [], armedBy: null }, signal }) {
      await disturb(clock, signal);
      const timers = data === 'arm' ? { t: { afterMs: 700, data: id } } : data === 'cancel' ? { t: null } : {};
      const armedBy = data === 'arm' ? id : data === 'cancel' ? null : state.armedBy;
      const seen = [...state.seen, data === 'report' ? 'report' : id];
      return {
        state: { seen, armedBy },
        timers,
        events: [{ topic: topic(), event: { type: 'seen', data: { seen, armedBy } } }],
      };
    },
    async onTimer({ data }, { state, signal }) {
      await disturb(clock, signal);
      const mark = state?.armedBy === data ? `timer ${data}` : 'a timer that was cancelled, or has fired before';
      return {
        state: { seen: [...(state?.seen ?? []), mark], armedBy: null },
        events: [{ topic: topic(), event: { type: 'fired' } }],
      };
    },
  });
  const settings = { timeoutMs: 500, retry: { attempts: 1000, delayMs: 20, maxDelayMs: 100 } };
  const pipeline = { inFlightMax: 12, propagator: { use: 'log', options: { partitions: 2 } } };
  return { state: true, concurrency: 3, handler, settings, pipeline };
}

t(
  'through crashes and lost answers, every key sees each of its events once and in order, and each timer once',
  async () => {
    for (const seed of seedsToPlay(8)) {
      const chance = seededChance(seed);
      const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(chance() * items.length)] as Item;
      const keys = ['a', 'a', 'a', 'b', 'c', 'd'];
      const sent: { readonly id: string; readonly key: string; readonly isDelayed: boolean }[] = [];
      const rig = await HandlerRig.start(accountant(chance));
      for (let step = 0; step < 150; step += 1) {
        const one = { id: String(step), key: pick(keys), isDelayed: chance() < 0.15 };
        sent.push(one);
        await rig.publish([`${one.id}:${one.key}`], {
          data: pick(['arm', 'cancel', 'note']),
          ...(one.isDelayed && rig.in(chance() * 4000)),
        });
        if (chance() < 0.1) rig.topology.fail('p', { at: 'commit', lost: pick(['request', 'reply'] as const) });
        if (chance() < 0.3) await rig.clock.advance(chance() * 300);
        if (chance() < 0.05) await rig.restart(accountant(chance), seed * 1000 + step);
      }
      await rig.clock.advance(120_000);
      await rig.restart(
        accountant(() => 0.99),
        -seed,
      );
      for (const key of new Set(keys)) {
        await rig.publish([`report:${key}`], { data: 'report' });
        const { seen, armedBy }: Account = unchecked(rig.emitted.at(-1));
        const ids = seen.filter((mark) => !/^(timer \d|report)/.test(mark));
        const own = sent.filter((one) => one.key === key);
        const punctual = own.filter(({ isDelayed }) => !isDelayed).map(({ id }) => id);
        assert.equal([...ids].sort(), own.map(({ id }) => id).sort(), `SEED=${seed}`);
        assert.equal([ids.filter((id) => punctual.includes(id)), armedBy], [punctual, null], `SEED=${seed}`);
      }
      assert.equal([rig.status.stored, rig.status.timers, rig.status.inFlight], [0, 0, 0], `SEED=${seed}`);
      await HandlerRig.closeAll();
    }
  },
);

t.run();
