/** The test kit takes events of any times, whatever its clock says, unless you set `aheadMs`. */

import { propertiesOf } from '../../core/kit/properties.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/test kit times');
const MINUTE = { tumbling: { sizeMs: 60_000 } };
const COUNT = { count: { by: 'count' } } as const;
/** The clock stands at the first one. */
const TIMES = [
  '2024-01-01T00:00:00.000Z',
  '2024-01-01T00:05:00.000Z',
  '2024-01-01T03:00:00.000Z',
  '2031-06-01T00:00:00.000Z',
];

const KINDS = {
  'a stream': (ahead: object) => ({
    handlers: [definePipeline('p', (from) => from('in', ahead).window(MINUTE).aggregate(COUNT).to('out'))],
  }),
  'the operator window': (ahead: object) => ({
    pipelines: [
      { name: 'p', topic: 'in', operators: [{ use: 'window', options: { ...MINUTE, ...ahead } }], to: 'out' },
    ],
  }),
};

for (const [kind, optionsWith] of Object.entries(KINDS)) {
  async function play(ahead: object) {
    const topology = await testTopology(optionsWith(ahead));
    for (const time of TIMES) await topology.publish('in', { type: 'a', partitionkey: 'ada', time, data: 1 });
    await topology.advanceTime('p', '2032-01-01');
    const starts = topology.events('out').map(({ event }) => propertiesOf(event.data).start);
    const letters = topology.deadLetters().length;
    await topology.close();
    return { starts, letters };
  }

  t(`${kind} counts events that are minutes, hours and years after the first`, async () => {
    assert.equal(await play({}), { starts: TIMES, letters: 0 });
  });

  t(`with aheadMs, ${kind} sets aside what is further ahead`, async () => {
    assert.equal(await play({ aheadMs: 600_000 }), { starts: TIMES.slice(0, 2), letters: 2 });
  });
}

t.run();
