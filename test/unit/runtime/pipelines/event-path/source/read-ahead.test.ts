/** Generators that are read ahead: batches, their bound, checkpoints, senders and failures. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { readYielded, type Yielded } from '../../../../../../core/events/envelope/yielded.ts';
import { defineGenerator } from '../../../../../../core/hooks/define.ts';
import type { Generator } from '../../../../../../core/hooks/steps.ts';
import { ReadAhead } from '../../../../../../runtime/pipelines/event-path/source/read-ahead.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../../../../../support/pipelines.ts';
import { idsIn, newWorld, world } from '../../../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { unchecked } from '../../../../../support/unchecked.ts';

const t = suite('runtime/pipelines/source: read-ahead');

const event = (id: number) => ({ type: 't', id: String(id) });
const numbers = (count: number) => Array.from({ length: count }, (_, index) => String(index + 1));

/** Reads like a source whose topic takes a turn of the event loop for each batch. */
async function store(generator: Generator, stored: string[]) {
  const read = async (add: (next: Yielded) => Promise<void>): Promise<void> => {
    for await (const yielded of generator) await add(readYielded(yielded));
  };
  const batches: (readonly [size: number, checkpoint: unknown])[] = [];
  for await (const { values, checkpoint } of new ReadAhead(10).batchesOf(read)) {
    await nextTurn();
    stored.push(...values.map((value) => unchecked<{ id: string }>(value).id));
    batches.push([values.length, checkpoint]);
  }
  return batches;
}

t('single events gather into bounded batches, in order, each with the checkpoint of its last event', async () => {
  const stored: string[] = [];
  async function* generate() {
    // One object for all yields, as generators often keep their position.
    const checkpoint = { at: 0 };
    while (checkpoint.at < 100) {
      checkpoint.at += 1;
      assert.ok(checkpoint.at - stored.length <= 21, 'one batch is stored, one gathers, and one event waits');
      yield { events: [event(checkpoint.at)], checkpoint };
    }
  }
  const batches = await store(generate(), stored);
  assert.equal(stored, numbers(100));
  assert.ok(batches.length <= 11, `${batches.length} batches`);
  let at = 0;
  for (const [size, checkpoint] of batches) {
    at += size;
    assert.equal(checkpoint, { at });
  }
});

t('the generator continues after events with a sender only once these are stored', async () => {
  const stored: string[] = [];
  async function* generate() {
    yield* [event(1), event(2), { events: [event(3)], refused: () => {} }];
    assert.equal(stored, numbers(3));
    yield event(4);
  }
  await store(generate(), stored);
  assert.equal(stored, numbers(4));
});

t('what was read is stored after the generator throws', async () => {
  async function* generate() {
    yield* [1, 2, 3, 4].map(event);
    throw new Error('the file is gone');
  }
  const stored: string[] = [];
  await assert.rejects(store(generate(), stored), /the file is gone/);
  assert.equal(stored, numbers(4));
});

t('a pipeline needs few transactions with readAhead; without it, being asked for more means stored', async () => {
  for (const readAhead of [true, false]) {
    newWorld();
    let aheadMax = 0;
    const use = defineGenerator({
      name: 'singles',
      readAhead,
      async *generate() {
        for (let count = 1; count <= 300; count += 1) {
          yield { events: [event(count)], checkpoint: count };
          aheadMax = Math.max(aheadMax, count - idsIn('in').flat().length);
        }
      },
    });
    const pipeline = {
      name: 'p',
      topic: 'in',
      generator: { use },
      propagator: { use: testPlugin('model-propagator') },
    };
    const { pipelines } = await startTestPipelines({ pipelines: [pipeline] }, world.znodes);
    await eventually(() => pipelines.status().pipelines[0]?.generator === 'ended');
    await pipelines.close();
    assert.equal([idsIn('in').flat(), world.znodes.json('/threadkeeper/pipelines/p/checkpoint')], [numbers(300), 300]);
    assert.equal([aheadMax > 0, world.znodes.commits < 100], [readAhead, readAhead]);
  }
});

t('large events gather only up to their bytes', async () => {
  const data = 'x'.repeat(6 << 20);
  async function* generate() {
    for (let id = 1; id <= 20; id++) yield { ...event(id), data };
  }
  const stored: string[] = [];
  const batches = await store(generate(), stored);
  assert.equal(stored, numbers(20));
  assert.is(Math.max(...batches.map(([size]) => size)), 3);
});

t.run();
