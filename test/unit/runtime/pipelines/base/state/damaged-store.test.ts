/** Damage in the store of keys costs a rebuild and nothing else, whichever read finds it. */

import { memoryStore, type OrderedStore, StoreDamageError } from '../../../../../../core/events/store/ordered-store.ts';
import { HandlerRig, type RigOptions } from '../../../../../support/handler-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/state/damaged store');
const MINUTE = 60_000;
const stores: OrderedStore = Object.getPrototypeOf(memoryStore());
const { get, keys } = stores;
/** The read that takes this to 0 finds damage. */
let readsLeft = 0;

function count(): void {
  readsLeft -= 1;
  if (readsLeft === 0) throw new StoreDamageError('a flipped bit');
}

t.before(() => {
  stores.get = function (key) {
    count();
    return get.call(this, key);
  };
  stores.keys = function (range) {
    count();
    return keys.call(this, range);
  };
});
t.after(() => void Object.assign(stores, { get, keys }));
t.after.each(() => HandlerRig.closeAll());

/** Leaves a timer, a retry, delayed events and a duplicate to a second process, which has the damage. */
async function play(damagedRead: number) {
  const calls: string[] = [];
  const options: RigOptions<string> = {
    state: true,
    settings: { retry: { delayMs: 20 * MINUTE, maxDelayMs: 20 * MINUTE, jitter: 0 } },
    handler: () => ({
      handle({ id }, { state = '', attempt }) {
        calls.push(id);
        if (id === 'flaky' && attempt === 1) throw new Error('not yet');
        return { state: `${state}${id} `, reply: id, timers: id === 'arm' ? { ring: { afterMs: 10 * MINUTE } } : {} };
      },
      onTimer: ({ name }, { state }) => ({ state: `${state}${name} ` }),
    }),
  };
  readsLeft = 0;
  const rig = await HandlerRig.start(options);
  const ask = (more: object) =>
    rig.topology
      .request('in', { type: 'job', id: 'once', partitionkey: 'eve', ...more }, { onDuplicate: 'reply', timeoutMs: 50 })
      .catch(({ reason }) => reason);
  await rig.publish(['arm:ada', 'flaky:bob', 'behind:bob']);
  await rig.publish(['cancelled:cy', 'kept:di'], rig.in(30 * MINUTE));
  await ask(rig.in(40 * MINUTE));
  await ask({});
  await rig.topology.advance(MINUTE);

  readsLeft = damagedRead;
  await rig.restart(options);
  const cancelled = await rig.topology.cancel('p', { key: 'cy' });
  await rig.topology.setState('p', 'ada', { state: 'set ' }, { ifState: 'arm ' });
  const reply = await ask({});
  await rig.topology.advance(120 * MINUTE);
  const states: Record<string, unknown> = {};
  for await (const { key, state } of rig.topology.states('p')) states[key] = state;
  const { stored, timers } = rig.status;
  await HandlerRig.closeAll();
  return { calls, cancelled, reply, states, left: stored + timers };
}

t('timers, retries, delays, cancels, duplicates and setState end as they do without damage', async () => {
  const sound = {
    calls: ['arm', 'flaky', 'once', 'flaky', 'behind', 'kept'],
    cancelled: 1,
    reply: 'once',
    states: { ada: 'set ring ', bob: 'flaky behind ', di: 'kept ', eve: 'once ' },
    left: 0,
  };
  assert.equal(await play(0), sound);
  const reads = -readsLeft;
  const wrong: string[] = [];
  for (let read = 1; read <= reads; read += 1) {
    const outcome = JSON.stringify(await play(read));
    if (outcome !== JSON.stringify(sound)) wrong.push(`read ${read}: ${outcome}`);
  }
  assert.equal(wrong, []);
});

t.run();
