/** Generators that are observables: batches, ends, and a full buffer. */

import { defer, fromEvent, map, range, Subject, takeUntil, toArray } from 'rxjs';
import { type AnsweredEvents, type CheckpointedEvents, defineGenerator, type EventInit } from 'threadkeeper/plugin';
import { closeGenerators, event, runGenerator, stored } from '../../../../../support/generator-rig.ts';
import { world } from '../../../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipelines/observable generators');
t.after.each(closeGenerators);

const name = 'source';

async function runPaused(settings: object = {}, restart = false) {
  const values = new Subject<EventInit | EventInit[] | CheckpointedEvents | AnsweredEvents>();
  const rig = await runGenerator(defineGenerator({ name, restart, generate: () => values }), settings);
  await rig.pipelines.pause('p');
  const resume = async (): Promise<void> => {
    await rig.pipelines.resume('p');
    await rig.clock.advance(0);
  };
  return { ...rig, values, resume };
}

t('single values are stored in order, in few transactions, with the last checkpoint', async () => {
  const generate = () => range(1, 3000).pipe(map((checkpoint) => ({ events: [event(checkpoint)], checkpoint })));
  const { status } = await runGenerator(defineGenerator({ name, generate }));
  assert.is(stored(), Array.from({ length: 3000 }, (_, index) => index + 1).join(' '));
  assert.equal([status().generator, world.znodes.json('/threadkeeper/pipelines/p/checkpoint')], ['ended', 3000]);
  assert.ok(world.znodes.commits < 10, `${world.znodes.commits} commits`);
});

for (const end of ['an error', 'a completion', 'a stop'] as const) {
  t(`${end} stores the buffer, and leaves no subscription`, async () => {
    const { values, pipelines, resume, status } = await runPaused();
    values.next(event(1));
    values.next([event(2), event(3)]);
    if (end === 'an error') values.error(new Error('a bug'));
    if (end === 'a completion') values.complete();
    await (end === 'a stop' ? pipelines.stop() : resume());
    assert.equal([stored(), values.observed], ['1 2 3', false]);
    assert.is(status().generator, end === 'an error' ? 'failed' : 'ended');
  });
}

t('what it emits when its signal aborts is stored', async () => {
  const values = new Subject<EventInit>();
  const { pipelines } = await runGenerator(
    defineGenerator({
      name,
      generate: (_, { signal }) => values.pipe(takeUntil(fromEvent(signal, 'abort')), toArray()),
    }),
  );
  values.next(event(1));
  await pipelines.stop();
  assert.is(stored(), '1');
});

for (const [overflow, kept, dropped, warning] of [
  ['wait', '1 2 3 4 5', 0, /^$/],
  ['drop-newest', '1 2 3', 2, /drops events/],
  ['drop-oldest', '1 4 5', 2, /drops events/],
  ['fail', '1 2 3', 0, /would exceed overflowMax/],
] as const) {
  t(`beyond overflowMax, ${overflow} keeps the events ${kept}`, async () => {
    const { values, resume, status, warnings } = await runPaused({ overflow, overflowMax: 2 });
    for (const id of [1, 2, 3, 4, 5]) values.next(event(id));
    await resume();
    assert.equal([stored(), status().dropped], [kept, dropped]);
    assert.match(warnings.join(), warning);
  });
}

t('an error that is a DOM event, as of a WebSocket, is shown with its type and reason', async () => {
  const { values, resume, status } = await runPaused();
  values.error(Object.assign(new Event('close'), { code: 1013, reason: 'try later' }));
  await resume();
  assert.match(String(status().generatorProblem), 'the event "close": 1013: try later');
});

t('a sender hears that its events were dropped', async () => {
  const { values } = await runPaused({ overflow: 'drop-oldest', overflowMax: 1 });
  const reasons: string[] = [];
  values.next(event(1));
  values.next({ events: [event(2)], refused: (reason) => reasons.push(reason) });
  values.next(event(3));
  assert.equal(reasons, ['the buffer is full']);
});

t('with wait, small events fill overflowBytesMax, and it subscribes again only once they are stored', async () => {
  const { values, resume, status, clock } = await runPaused({ overflowBytesMax: 10_000 }, true);
  let sent = 0;
  for (; values.observed && sent < 1000; sent += 1) values.next(event(sent));
  await clock.advance(60_000);
  assert.equal([values.observed, status().generator], [false, 'failing']);
  assert.match(String(status().generatorProblem), 'would exceed overflowBytesMax');
  await resume();
  await clock.advance(1000);
  assert.equal([values.observed, status().generated], [true, sent - 1]);
});

t('one that overflows during subscribe is ended there, and never restarts', async () => {
  let starts = 0;
  const endless = defer(() => range(++starts, Infinity).pipe(map(event)));
  const generator = defineGenerator({ name, restart: true, generate: () => endless });
  const { clock, status } = await runGenerator(generator, { overflowBytesMax: 10_000 });
  await clock.advance(60_000);
  assert.equal([starts, status().generator, status().waiting], [1, 'failed', 0]);
  assert.match(stored(), /^1 2 3 /);
});

t('a batch that cannot be stored fails a quiet observable, and the log counts what is lost', async () => {
  const { values, resume, status, warnings } = await runPaused();
  values.next({ events: [event(1)], checkpoint: 'x'.repeat(70_000) });
  values.next([event(2), event(3)]);
  await resume();
  assert.equal([stored(), status().generator, values.observed], ['', 'failed', false]);
  assert.match(warnings.join(), 'up to 2 events of its generator are not stored');
});

t('a stop counts the buffer of a paused pipeline in memory as lost', async () => {
  const { values, pipelines, warnings } = await runPaused({ propagator: 'memory', handler: () => {} });
  values.next([event(1), event(2)]);
  await pipelines.stop();
  await pipelines.close();
  assert.match(warnings.join(), 'up to 2 events of its generator are not stored');
});

t.run();
