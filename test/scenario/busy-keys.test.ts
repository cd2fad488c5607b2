/** `catchUp` and `advanceTime` wait for a busy key whose queue has moved to the index, but not for one that is stuck. */

import { defineHandler, NonRetryableError, RetryLaterError } from 'threadkeeper/plugin';
import { testTopology, VirtualClock } from 'threadkeeper/testing';
import { assert, suite } from '../support/suite.ts';
import { countsIn, HOUR_MS, pastAt, reading, type Topology, windowOf } from '../support/time-topology.ts';

const t = suite('scenario/busy keys');
/** A multiple of `inFlightMax`, so that the whole queue moves, and none of its events keeps its offset. */
const COUNT = 64;
const CALL_MS = 100;

let topology: Topology;
let clock: VirtualClock;
let handled = 0;
t.after.each(() => topology.close());

interface Setup {
  /** Runs in each call for the event `odd`, which is in the middle of the busy key. */
  readonly onOdd?: (attempt: number) => unknown;
  readonly handler?: object;
  readonly more?: object;
}

async function open({ onOdd, handler, more }: Setup): Promise<void> {
  const enrich = defineHandler({
    name: 'enrich',
    concurrency: 2,
    timeoutMs: HOUR_MS,
    flow: () => ({ outputs: [{ topic: 'enriched', option: 'to', gets: 'some' }] }),
    create: () => ({
      async handle({ type, partitionkey = '', time = '' }, { attempt, signal }) {
        await clock.wait(CALL_MS, signal);
        if (type === 'odd') await onOdd?.(attempt);
        handled += 1;
        return { events: [{ topic: 'enriched', event: { type: 'reading', partitionkey, time } }] };
      },
    }),
  });
  const pipelines = [
    { name: 'enrich', topic: 'enrich', inFlightMax: 16, handler: { ...handler } },
    { name: 'counts', topic: 'enriched', operators: [windowOf(1, { by: 'type', outOfOrderMs: HOUR_MS })], to: 'out' },
  ];
  const propagator = { use: 'log', options: { partitions: 1 } };
  topology = await testTopology({ propagator, handlers: [enrich], pipelines, clock, ...more } as never);
}

/** Another key follows the busy one, with a later time. Returns once the busy key's queue has moved and the other key has passed it. */
async function openBusy(setup: Setup = {}): Promise<void> {
  [clock, handled] = [new VirtualClock(), 0];
  await open(setup);
  const busy = Array.from({ length: COUNT }, (_, at) => reading('busy', 0, at === COUNT / 2 ? 'odd' : 'reading'));
  await topology.publish('enrich', [...busy, reading('other', 5)]);
  await topology.advance(10 * CALL_MS);
  assert.is(topology.events('enriched').filter(({ event }) => event.partitionkey === 'other').length, 1);
  assert.ok(handled < COUNT / 2);
  assert.ok((await topology.statusOf('enrich')).stored >= COUNT - handled);
}

function failing(error: Error, attempts = Infinity) {
  return (attempt: number): void => {
    if (attempt <= attempts) throw error;
  };
}

const AWAITED: Readonly<Record<string, Setup>> = {
  'a busy key': {},
  'a busy key that has short backoffs': { onOdd: failing(new Error('not yet'), 2) },
  'a busy key that has a long backoff': { onOdd: failing(new RetryLaterError('later', 20_000), 1) },
  'a busy key that is throttled': { handler: { limits: { perKey: { perSecond: 5, burst: 1 } } } },
  'a busy key among priorities': { handler: { priorities: true } },
};

for (const [name, setup] of Object.entries(AWAITED)) {
  t(`catchUp waits for ${name}`, async () => {
    await openBusy(setup);
    await topology.catchUp('enrich');
    assert.is(topology.events('enriched').length, COUNT + 1);
  });

  t(`advanceTime counts all events of ${name}`, async () => {
    await openBusy(setup);
    await topology.advanceTime('counts', pastAt(10));
    assert.equal(countsIn(topology, 'out'), [`reading@0=${COUNT}`, 'reading@5=1']);
  });
}

t('catchUp rejects at an event that is parked', async () => {
  await openBusy({ onOdd: failing(new NonRetryableError('no')), handler: { onPoison: 'park' } });
  await assert.rejects(topology.catchUp('enrich'), /is blocked by a parked event/);
  assert.is(handled, COUNT / 2 + 1);
});

t('catchUp stops waiting at an event that its handler has postponed', async () => {
  await openBusy({ onOdd: failing(new RetryLaterError('later', HOUR_MS, { usesAttempt: false })) });
  const startMs = clock.now();
  await topology.catchUp('enrich');
  assert.is(handled, COUNT / 2 + 1);
  assert.ok(clock.now() - startMs < 10_000);
});

t('catchUp does not wait for a delayed event, even once that runs', async () => {
  await openBusy({ onOdd: () => handled > COUNT && clock.wait(15_000, new AbortController().signal) });
  const notbefore = new Date(clock.now() + 15_000).toISOString();
  await topology.publish('enrich', { ...reading('busy', 0, 'odd'), notbefore });
  await topology.catchUp('enrich');
  assert.is(handled, COUNT + 1);
  await topology.advance(15_000);
  await topology.catchUp('enrich');
  assert.is(handled, COUNT + 1);
  await topology.advance(15_000);
  assert.is(handled, COUNT + 2);
});

t('catchUp waits for the queue that the last process has stored', async () => {
  await openBusy();
  const { znodes } = topology;
  await topology.close();
  await open({ more: { znodes } });
  await topology.catchUp('enrich');
  assert.is(handled, COUNT + 1);
});

t("a paused pipeline's busy key is work that is left", async () => {
  await openBusy();
  await Promise.all([topology.pause('enrich'), topology.advance(CALL_MS)]);
  await assert.rejects(() => topology.catchUp('enrich'), /is paused, and has events left/);
});

t.run();
