import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { builtInNames } from '../../../../../../runtime/pipelines/base/plugins/built-in.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { startTestPipelines } from '../../../../../support/pipelines.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipeline/built-in');

t('built-in steps may share a name: the propagator log and the handler log', async () => {
  const shared = builtInNames('handler').filter((name) => builtInNames('propagator').includes(name));
  assert.equal(shared, ['log']);
  for (const threads of [0, 1]) {
    const handler = { use: 'log', threads, options: { text: 'seen {id}' } };
    const pipelines = [
      { name: 'a', topic: 'a', propagator: 'memory', handler },
      { name: 'b', topic: 'b', propagator: { use: 'log' } },
    ];
    // Without an ensemble the propagator cannot be created; the attempt is enough here.
    await assert.rejects(
      startTestPipelines({ pipelines }, new MapZnodes()),
      /plugin log-propagator failed in propagator log/,
    );
    const under = await startTestPipelines({ pipelines: [{ name: 'a', topic: 'a', handler }] });
    await under.pipelines.publish('a', [{ type: 'x', id: '7' }]);
    await eventually(() => under.lines.includes('seen 7'));
    await under.pipelines.close();
  }
});

t.run();
