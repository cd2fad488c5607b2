/** What a pipeline may say about its events' fate, and what it gets when it says nothing. */

import { ConfigError } from '../../../../../core/kit/errors.ts';
import { loadConfig } from '../../../../../runtime/app/config/load.ts';
import type { PipelineConfig } from '../../../../../runtime/pipelines/base/config/pipeline-config.ts';
import { assert, suite } from '../../../../support/suite.ts';

const pipelines = suite('runtime/config/pipelines');

async function load(...said: readonly unknown[]): Promise<PipelineConfig | undefined> {
  const { config } = await loadConfig({ inline: { pipelines: said }, env: {}, cwd: process.cwd() });
  return config.pipelines[0];
}

const STEP = { use: 'log' };

pipelines(
  'by default poison events become dead letters in memory, nothing is limited, and generators wait',
  async () => {
    const pipeline = await load({ name: 'p', topic: 't', handler: STEP });
    assert.equal([pipeline?.overflow, pipeline?.overflowMax], ['wait', 1024]);
    const { onPoison, onExpired, deadLetter, setAsideMax, limits } = pipeline?.handler ?? {};
    assert.equal([onPoison, onExpired, deadLetter, setAsideMax], ['dead-letter', 'drop', null, 1000]);
    assert.equal(limits, { concurrent: null, rate: null, perKey: { concurrent: null, rate: null } });
  },
);

pipelines('the default burst is the number of events of one second', async () => {
  const limits = { concurrent: 8, perSecond: 50, perKey: { perSecond: 0.5, burst: 3 } };
  const pipeline = await load({ name: 'p', topic: 't', handler: { ...STEP, limits } });
  assert.equal(pipeline?.handler?.limits, {
    concurrent: 8,
    rate: { perSecond: 50, burst: 50 },
    perKey: { concurrent: null, rate: { perSecond: 0.5, burst: 3 } },
  });
});

pipelines('wrong values are reported with what was expected', async () => {
  const error = await assert.rejects(
    load({
      name: 'p',
      topic: 't',
      overflow: 'explode',
      overflowMax: 0,
      handler: {
        ...STEP,
        onPoison: 'ignore',
        limits: { perSecond: 0, perKey: { rate: 1 } },
        deadLetter: { topic: 't' },
      },
    }),
    ConfigError,
  );
  assert.equal(
    error.problems.map(({ key, expected }) => `${key}: ${expected}`),
    [
      'pipelines[0].overflow: one of wait, drop-newest, drop-oldest, fail',
      'pipelines[0].overflowMax: a whole number of 1 to 1000000',
      'pipelines[0].handler.onPoison: one of dead-letter, skip, park, stop',
      'pipelines[0].handler.limits.perSecond: a number above 0',
      'pipelines[0].handler.limits.perKey.rate: one of the keys concurrent, perSecond, burst',
      "pipelines[0].handler.deadLetter.topic: a topic other than the pipeline's own",
    ],
  );
});

const OPERATORS = [{ use: 'window', options: { tumbling: { sizeMs: 1000 } } }];

async function problemsOf(...said: readonly unknown[]): Promise<readonly string[]> {
  const error = await assert.rejects(load(...said), ConfigError);
  return error.problems.map(({ key, expected, found }) => `${key}: ${expected} (${found})`);
}

pipelines('operators have larger batches, and a handler after them shares its settings', async () => {
  const alone = await load({ name: 'p', topic: 't', operators: OPERATORS, to: 'out', handling: { onPoison: 'stop' } });
  assert.equal(alone?.operators, OPERATORS);
  assert.equal(
    [alone?.to, alone?.handler, alone?.handling.batchMax, alone?.handling.onPoison],
    ['out', null, 500, 'stop'],
  );
  const handler = { ...STEP, deadLetter: { topic: 'dead' } };
  const both = await load({ name: 'p', topic: 't', operators: OPERATORS, handler });
  assert.equal([both?.to, both?.handling.batchMax, both?.handling.deadLetter], [null, 500, { topic: 'dead' }]);
  assert.is(both?.handler?.batchMax, 500);
  const none = await load({ name: 'p', topic: 't', handler: STEP });
  assert.equal([none?.operators, none?.handling.batchMax], [[], 100]);
});

pipelines('settings without effect next to operators, or without them, are reported', async () => {
  assert.equal(await problemsOf({ name: 'p', topic: 't', to: 'out', handling: { batchMax: 1 } }), [
    'pipelines[0].to: operators: it takes the events that pass them (out)',
    'pipelines[0].handling: operators: the settings of a handler belong in `handler` (none)',
  ]);
  assert.equal(
    await problemsOf({
      name: 'p',
      topic: 't',
      operators: OPERATORS,
      to: 't',
      handling: { deadLetter: { topic: 't' } },
    }),
    [
      "pipelines[0].handling.deadLetter.topic: a topic other than the pipeline's own (t)",
      "pipelines[0].to: a topic other than the pipeline's own (t)",
    ],
  );
  const handler = { ...STEP, onPoison: 'park' };
  assert.equal(await problemsOf({ name: 'p', topic: 't', operators: OPERATORS, to: 'out', handler, handling: {} }), [
    'pipelines[0].to: nothing: events that pass the operators go to the handler (out)',
    'pipelines[0].handling: nothing: the settings in `handler` hold for the operators too (both)',
    'pipelines[0].handler.onPoison: dead-letter or skip: after operators no event can wait alone. Set handler.order to "key" for that (park)',
  ]);
});

pipelines('no other pipeline may use the topic with the state of operators', async () => {
  const problems = await problemsOf(
    { name: 'p', topic: 't', operators: OPERATORS, to: 'out' },
    { name: 'q', topic: 'p.state', handler: { ...STEP, deadLetter: { topic: 'dead' } } },
    { name: 'r', topic: 'u', operators: OPERATORS, to: 'p.state' },
  );
  assert.equal(problems, [
    'pipelines[1].topic: another topic: this one holds the state of p (p.state)',
    'pipelines[2].to: another topic: this one holds the state of p (p.state)',
  ]);
});

pipelines.run();
