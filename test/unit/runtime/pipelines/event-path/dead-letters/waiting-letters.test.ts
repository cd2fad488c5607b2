/** What becomes of failed events while the topic for their dead letters cannot be created. */

import { defineHandler, NonRetryableError } from '../../../../../../core/hooks/index.ts';
import { VirtualClock } from '../../../../../../runtime/app/testing.ts';
import type { Pipelines } from '../../../../../../runtime/pipelines/pipelines.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../../../../../support/pipelines.ts';
import { idsIn, newWorld, world } from '../../../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipeline/waiting letters');
const LETTERS = 'p.dead-letters';
const calls: string[] = [];
let clock: VirtualClock;
let pipelines: Pipelines;

function handle({ id }: { readonly id: string }): undefined {
  calls.push(id);
  if (id.startsWith('bad')) throw new NonRetryableError('declined');
}

t.before.each(() => {
  newWorld();
  world.forbidden.add(LETTERS);
  calls.length = 0;
  clock = new VirtualClock();
});
t.after.each(() => pipelines.close());

async function start(settings: object = {}, more: object = {}): Promise<void> {
  const handler = { use: defineHandler({ name: 'pay', create: () => ({ handle }) }), ...settings };
  const pipeline = { name: 'p', topic: 'in', propagator: { use: testPlugin('model-propagator') }, handler, ...more };
  ({ pipelines } = await startTestPipelines({ pipelines: [pipeline] }, world.znodes, clock));
}

const status = () => pipelines.status().pipelines[0];
const letterCount = () => idsIn(LETTERS).flat().length;
const publish = (partitionkey: string, id: string, more: object = {}) =>
  pipelines.publish('in', [{ type: 't', id, partitionkey, ...more }]);

/** Also lets many tries to create the topic fail. */
async function untilWaiting(keys: number): Promise<void> {
  await eventually(() => status()?.signs?.waitingLetters?.keys === keys);
  await clock.advance(60_000);
}

async function allowTopic(letters: number): Promise<void> {
  world.forbidden.clear();
  await eventually(async () => {
    await clock.advance(5000);
    return letterCount() === letters && status()?.inFlight === 0;
  });
  assert.is(status()?.signs?.waitingLetters, undefined);
}

t('a failed event holds only its key, without another attempt, until the topic exists', async () => {
  await start();
  await publish('ada', 'bad');
  await publish('ada', 'later');
  await untilWaiting(1);
  await publish('bob', 'other');
  await eventually(() => status()?.handled === 1);
  assert.equal([calls, status()?.deadLetters], [['bad', 'other'], 0]);
  await allowTopic(1);
  assert.equal(calls, ['bad', 'other', 'later']);
});

t('more failed keys than inFlightMax leave room for the others', async () => {
  await start({ concurrency: 1 }, { inFlightMax: 4 });
  for (let key = 0; key < 12; key += 1) await publish(`k${key}`, `bad-${key}`);
  await untilWaiting(12);
  await allowTopic(12);
  assert.is(calls.length, 12);
});

t("a stop does not wait for it, and after a restart onPoison: 'skip' frees the key", async () => {
  await start();
  await publish('ada', 'bad');
  await publish('ada', 'later');
  await untilWaiting(1);
  await pipelines.stop();
  await start({ onPoison: 'skip' });
  await eventually(() => status()?.skipped === 1 && status()?.handled === 1);
});

t('the result of onFailure is committed with the dead letter, once', async () => {
  const onFailure = () => ({ events: [{ topic: 'in', event: { type: 't', id: 'sorry' } }] });
  await start({ use: defineHandler({ name: 'pay', failures: true, create: () => ({ handle, onFailure }) }) });
  await publish('ada', 'bad');
  await untilWaiting(1);
  assert.equal(idsIn('in'), [['bad']]);
  await allowTopic(1);
  assert.equal(idsIn('in'), [['bad', 'sorry']]);
});

for (const priorities of [false, true])
  t(`expired events wait too, and outlast a restart (priorities: ${priorities})`, async () => {
    const settings = { onExpired: 'dead-letter', priorities };
    const expired = { expiresat: new Date(clock.now() - 1).toISOString() };
    await start(settings);
    await publish('ada', 'old', expired);
    await untilWaiting(1);
    await pipelines.close();
    await start(settings);
    await publish('ada', 'older', expired);
    await untilWaiting(2);
    await allowTopic(2);
    assert.equal([calls, status()?.stored], [[], 0]);
  });

t('a cancel ends the wait, and leaves no dead letter', async () => {
  await start();
  await publish('ada', 'bad');
  await untilWaiting(1);
  await pipelines.cancel('p', { key: 'ada' });
  await allowTopic(0);
});

t('after operators, the batch waits, and runs once more when the topic exists', async () => {
  await start({}, { operators: [{ use: 'filter', options: { where: { part: 'type', is: 't' } } }] });
  await publish('ada', 'bad');
  await untilWaiting(0);
  assert.equal(calls, ['bad']);
  await allowTopic(1);
  assert.equal(calls, ['bad', 'bad']);
});

t.run();
