import { defineHandler } from '../../../../core/hooks/index.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/pipelines, results that read as empty');

t('timers in a Map or a promise get a warning', async () => {
  const warned: boolean[] = [];
  for (const value of [new Map([['a', null]]), Promise.resolve({ a: null }), { a: null }]) {
    const handle = () => ({ timers: value }) as never;
    const handler = defineHandler({ name: 'p', state: true, create: () => ({ handle }) });
    const topology = await testTopology({ handlers: [handler] });
    await topology.publish('p', { type: 'e', partitionkey: 'k' });
    warned.push(topology.lines.some((line) => line.includes('timers as a Map or a promise')));
    await topology.close();
  }
  assert.equal(warned, [true, true, false]);
});

t.run();
