import { NonRetryableError } from '../../core/events/results/failure.ts';
import type { Handler } from '../../core/hooks/steps.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/redrive and seek');

t('a seek clears the parked events of the topic, but keeps a redriven one, which only the index has', async () => {
  const use: Handler['handle'] = () => {
    throw new NonRetryableError('no');
  };
  const runtime = await start({
    log: () => {},
    config: {
      ensemble: { clientPort: 0, inMemory: true, replicas: 1 },
      propagator: 'log',
      pipelines: [{ name: 'p', topic: 'in', handler: { use, onPoison: 'park' } }],
    },
  });
  const { pipelines } = runtime;
  const parked = (): unknown[] => pipelines.parked().map(({ letter }) => propertiesOf(letter.event).id);
  try {
    await runtime.publish(
      'in',
      ['a', 'b'].map((id) => ({ type: 'job', id, partitionkey: id })),
    );
    await eventually(() => parked().length === 2);
    await pipelines.release({ pipeline: 'p', key: 'a', by: 'dead-letter' });
    await pipelines.redrive({ pipeline: 'p' });
    await eventually(() => parked().length === 2 && pipelines.status().pipelines[0]?.stored === 2);
    await pipelines.drain('p');
    await (await runtime.eventLog()).seek('in', 'p', 'end');
    await eventually(() => parked().length === 1);
    assert.equal(parked(), ['a~r1']);
  } finally {
    await runtime.close();
  }
});

t.run();
