/** Random requests, duplicates, failures, cancels and crashes together. `SEEDS=1000` runs more of them. */

import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { HandlerRig, type RigOptions } from '../../../support/handler-rig.ts';
import { assert, suite } from '../../../support/suite.ts';

const SEEDS = Number(process.env.SEEDS ?? 15);
const t = suite('runtime/pipelines/request seeds', { timeoutMs: 60_000 + 1000 * SEEDS });
const KEYS = ['ada', 'bob', 'cy'];
const NEVER = new AbortController().signal;

/** A key's state lists the events that took effect. An event's data says how it behaves. */
function optionsFor(onPoison: string, partitions: number): RigOptions<string[]> {
  const refused = [{ topic: 'none', event: { type: 'a' } }];
  return {
    state: true,
    failures: true,
    concurrency: 2,
    pipeline: { propagator: { use: 'log', options: { partitions } }, inFlightMax: 8 },
    settings: { onPoison, timeoutMs: 2000, retry: { attempts: 3, delayMs: 700 } },
    handler: (clock) => ({
      async handle({ id, data }, { state = [], attempt, signal }) {
        if (data === 'slow' || data === 'deaf') await clock.wait(500, data === 'slow' ? signal : NEVER);
        if (data === 'hang') await clock.wait(3000, NEVER);
        if (data === 'fail' || (data === 'flaky' && attempt < 3)) throw new Error('busy');
        const events = data === 'refused' && attempt === 1 ? refused : [];
        return { state: [...state, id], reply: id, events, timers: { idle: { afterMs: 300 } } };
      },
      onTimer: () => {},
      onFailure: ({ event }, { state = [] }) => ({
        state: [...state, `${event?.id}`],
        handled: true,
        reply: event?.id,
      }),
    }),
  };
}

async function run(seed: number): Promise<void> {
  const chance = seededChance(seed);
  const pick = <Item>(...items: readonly [Item, ...Item[]]): Item =>
    items[Math.floor(chance() * items.length)] ?? items[0];
  const options = optionsFor(pick('dead-letter', 'dead-letter', 'park', 'stop'), pick(1, 3));
  const rig = await HandlerRig.start(options);
  const sent: { type: string; id: string; partitionkey: string; data: string }[] = [];
  const cancelled = new Set<string>();
  const effects = async () => (await Promise.all(KEYS.map((key) => rig.topology.stateOf('p', key)))).flat();
  const ask = (event: (typeof sent)[number], timeoutMs: number) =>
    rig.topology.request('in', event, { onDuplicate: 'reply', timeoutMs }).catch(({ reason }) => reason);
  const cancel = async (key: string, id?: string): Promise<void> => {
    await rig.topology.cancel('p', { key, id });
    const done = await effects();
    for (const one of sent) {
      if (one.partitionkey === key && (id ?? one.id) === one.id && !done.includes(one.id)) cancelled.add(one.id);
    }
  };
  for (let step = 0; step < 60; step += 1) {
    const earlier = sent[Math.floor(chance() * sent.length)];
    const action = pick('new', 'new', 'new', 'new', 'again', 'again', 'wait', 'cancel', pick('crash', 'cancel all'));
    if (action === 'new' || earlier === undefined) {
      const data = pick('ok', 'ok', 'ok', 'slow', 'deaf', 'flaky', 'refused', pick('fail', 'hang'));
      const event = { type: 'job', id: `e${step}`, partitionkey: pick('ada', 'bob', 'cy'), data };
      sent.push(event);
      await ask(chance() < 0.15 ? { ...event, ...rig.in(pick(300, 90_000)) } : event, 1);
    } else if (action === 'again') {
      await ask(earlier, 1);
    } else if (action === 'wait') await rig.topology.advance(pick(50, 600, 3000));
    else if (action === 'crash') await rig.restart(options, seed + step + 1);
    else await cancel(earlier.partitionkey, action === 'cancel' ? earlier.id : undefined);
  }
  for (const { partitionkey, id, data } of sent) {
    if (options.settings?.onPoison !== 'dead-letter' && (data === 'fail' || data === 'hang'))
      await cancel(partitionkey, id);
  }
  await rig.topology.advance(600_000);
  const done = await effects();
  for (const event of sent) {
    const times = done.filter((id) => id === event.id).length;
    const expected = cancelled.has(event.id) ? 0 : 1;
    assert.equal(
      [seed, event.id, times, await ask(event, 1000)],
      [seed, event.id, expected, times ? event.id : 'cancelled'],
    );
  }
  const { inFlight, stored, parked, delayed } = rig.status;
  assert.equal([seed, inFlight, stored, parked, delayed], [seed, 0, 0, 0, 0]);
}

t('each request takes effect once unless it is cancelled, and a repeat gets its reply', async () => {
  for (let seed = 1; seed <= SEEDS; seed += 1) await run(seed).finally(() => HandlerRig.closeAll());
});

t.run();
