/** The rules for the state and timers of keys, one by one. The simulated world tries them together, through faults. */

import type { StatefulResult } from '../../../../../../core/events/contracts.ts';
import type { Clock, Handler } from '../../../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../../../core/kit/properties.ts';
import type { StandardSchema } from '../../../../../../core/kit/standard-schema.ts';
import { HandlerRig, type RigOptions, range } from '../../../../../support/handler-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/state/keyed-state');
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

t('without state in the plugin, a result with state fails; with handleBatch, state is refused', async () => {
  const plain = await HandlerRig.start({
    handler: () => ({ handle: () => ({ state: 1, timers: { x: { afterMs: 1 } } }) }),
  });
  await plain.publish(['1']);
  assert.equal([plain.status.handled, plain.status.deadLetters, plain.status.keys], [0, 1, 0]);
  await assert.rejects(
    HandlerRig.start({ state: true, handler: () => ({ handleBatch() {} }) }),
    /with state needs handle/,
  );
});

t('if a result is refused, the later events of its key run again on the committed state', async () => {
  const calls: string[] = [];
  const rig = await HandlerRig.start<string>({
    state: true,
    settings: { retry: { attempts: 2, delayMs: 20 } },
    handler: () => ({
      handle({ id }, { state = '', attempt }) {
        calls.push(id);
        const topic = id === '2' && attempt === 1 ? 'nowhere' : 'out';
        return { state: state + id, events: [{ topic, event: { type: 'seen', data: state + id } }] };
      },
    }),
  });
  await rig.publish(['1:a', '2:a', '3:a']);
  await rig.clock.advance(1000);
  assert.equal(rig.emitted, ['1', '12', '123']);
  assert.equal(calls, ['1', '2', '3', '2', '3']);
});

t.run();
