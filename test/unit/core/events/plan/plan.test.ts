import type { ConfigShape, PipelineShape } from '../../../../../core/events/plan/config-shape.ts';
import { type Plan, type PlanStep, plan } from '../../../../../core/events/plan/plan.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/plan');

const LOG = { use: 'log', options: { partitions: 3 } };

function pipeline(name: string, said: Partial<PipelineShape> = {}): PipelineShape {
  return {
    name,
    topic: `${name}-topic`,
    generator: null,
    propagator: LOG,
    operators: [],
    to: null,
    handler: { use: 'log', options: { text: 'x' } },
    handling: { deadLetter: null },
    inFlightMax: 1024,
    overflow: 'wait',
    overflowMax: 1024,
    ...said,
  };
}

function config(pipelines: readonly PipelineShape[], said: Partial<ConfigShape> = {}): ConfigShape {
  return { ensemble: { replicas: 3 }, znodes: {}, plugins: [], pipelines, schemas: {}, ...said };
}

function planOf(running: ConfigShape, wanted: ConfigShape): Plan {
  return plan({ running, wanted, changeable: new Set(['log']), edited: new Set() });
}

function stepsOf(running: ConfigShape, wanted: ConfigShape): readonly PlanStep[] {
  return planOf(running, wanted).steps;
}

t('a configuration with another order of keys, or with undefined keys, needs no steps', () => {
  const a = pipeline('a', { generator: { use: 'load', options: { keys: 1, seed: 2 } } });
  const b = pipeline('b', { generator: { use: 'interval', options: undefined } });
  const swapped = { ...a, generator: { use: 'load', options: { seed: 2, keys: 1, count: undefined } } };
  assert.equal(planOf(config([a, b]), config([b, swapped])), {
    refusals: [],
    steps: [],
    restart: [],
    untouched: ['a', 'b'],
  });
});

t('a changed handler replaces the sink only, and the plan names the changed keys without their values', () => {
  const [before, after] = ['old secret', 'new secret'].map((text) =>
    pipeline('a', { handler: { use: 'log', options: { text } } }),
  );
  assert.ok(before && after);
  const steps = stepsOf(config([before]), config([after]));
  assert.equal(steps, [
    { type: 'change-pipeline', pipeline: 'a', stages: ['sink'], moves: false, keys: ['handler.options.text'] },
  ]);
  assert.not.match(JSON.stringify(steps), /secret/);
});

t('a changed generator replaces the source only', () => {
  const [before, after] = [1, 2].map((seed) => pipeline('a', { generator: { use: 'load', options: { seed } } }));
  assert.ok(before && after);
  assert.equal(stepsOf(config([before]), config([after])), [
    { type: 'change-pipeline', pipeline: 'a', stages: ['source'], moves: false, keys: ['generator.options.seed'] },
  ]);
});

t('another topic replaces both stages; the new topic opens first and the old one closes last', () => {
  const steps = stepsOf(config([pipeline('a')]), config([pipeline('a', { topic: 'other' })]));
  assert.equal(steps, [
    { type: 'open-topic', topic: 'other' },
    { type: 'change-pipeline', pipeline: 'a', stages: ['source', 'sink'], moves: true, keys: ['topic'] },
    { type: 'close-topic', topic: 'a-topic' },
  ]);
});

t('pipelines are removed, then changed, then added, each after those that feed them', () => {
  const feeder = pipeline('z', { operators: [{ use: 'map', options: {} }], handler: null, to: 'a-topic' });
  const running = config([pipeline('a'), feeder, pipeline('m')]);
  const wanted = config([pipeline('n'), pipeline('m', { inFlightMax: 1 })]);
  assert.equal(
    stepsOf(running, wanted).map((step) => ('pipeline' in step ? `${step.type} ${step.pipeline}` : step.type)),
    [
      'open-topic',
      'remove-pipeline z',
      'remove-pipeline a',
      'change-pipeline m',
      'add-pipeline n',
      'close-topic',
      'close-topic',
    ],
  );
});

t('options of a topic change while its pipelines run, if the propagator supports that', () => {
  const before = config([pipeline('a')]);
  const after = config([
    pipeline('a', { propagator: { use: 'log', options: { partitions: 3, retentionMs: 60_000 } } }),
  ]);
  const { steps, untouched, refusals } = planOf(before, after);
  assert.equal(steps, [{ type: 'change-topic', topic: 'a-topic', keys: ['options.retentionMs'] }]);
  assert.equal([untouched, refusals], [['a'], []]);
  const [refusal] = plan({ running: before, wanted: after, changeable: new Set(), edited: new Set() }).refusals;
  assert.match(refusal?.expected ?? '', /only at a restart/);
});

t('another number of partitions is refused, even if it is only implied, and so is another propagator', () => {
  const refusalOf = (propagator: PipelineShape['propagator'], wanted: PipelineShape['propagator']): string => {
    const { refusals } = planOf(
      config([pipeline('a', { propagator })]),
      config([pipeline('a', { propagator: wanted })]),
    );
    assert.is(refusals.length, 1);
    const [{ key, expected, found } = { key: '', expected: '', found: '' }] = refusals;
    return `${key}: ${expected}, found ${found}`;
  };
  assert.match(
    refusalOf(LOG, { use: 'log', options: { partitions: 4 } }),
    /^topic a-topic: propagator\.options\.partitions: 3, because a reload cannot change it.*found 4$/,
  );
  assert.match(
    refusalOf({ use: 'log', options: undefined }, LOG),
    /partitions: 1, because a reload cannot change it.*found 3$/,
  );
  assert.match(
    refusalOf(LOG, { use: 'memory', options: {} }),
    /propagator\.use: log, as the topic has now.*found memory$/,
  );
});

t('an explicit single partition equals the default', () => {
  const before = config([pipeline('a', { propagator: { use: 'log', options: undefined } })]);
  const after = config([pipeline('a', { propagator: { use: 'log', options: { partitions: 1 } } })]);
  assert.equal(planOf(before, after).refusals, []);
});

t('changed ensemble settings, and removed or changed plugins, need a restart; new plugins do not', () => {
  const before = config([], {
    ensemble: { replicas: 3, clientPort: 2181 },
    plugins: [
      { use: './a.js', options: { level: 1 } },
      { use: './b.js', options: undefined },
    ],
  });
  const after = config([], {
    ensemble: { replicas: 5, clientPort: 2181 },
    plugins: [
      { use: './c.js', options: undefined },
      { use: './a.js', options: { level: 2 } },
    ],
  });
  const { restart, steps } = planOf(before, after);
  assert.equal(restart, ['ensemble.replicas', 'plugins../a.js.options.level', 'plugins../b.js']);
  assert.equal(steps, [{ type: 'load-plugin', plugin: './c.js' }]);
});

t('new znodes are created, and existing ones never changed', () => {
  const before = config([], { znodes: { '/a': '1', '/b': '1' } });
  assert.equal(stepsOf(before, config([], { znodes: { '/a': '2', '/c': '3' } })), [
    { type: 'create-znode', path: '/c' },
  ]);
});

t('schemas are set, changed and dropped by topic', () => {
  const before = config([], {
    schemas: { a: { schema: { type: 'string' } }, b: { schema: true }, c: { schema: true } },
  });
  const after = config([], {
    schemas: { a: { schema: { type: 'number' } }, c: { schema: true }, d: { schema: true } },
  });
  assert.equal(stepsOf(before, after), [
    { type: 'set-schema', topic: 'a' },
    { type: 'set-schema', topic: 'd' },
    { type: 'drop-schema', topic: 'b' },
  ]);
});

t('a topic that several pipelines send to has the same propagator, whatever their order', () => {
  const handling = { deadLetter: { topic: 'dead' } };
  const a = pipeline('a', { handling, propagator: { use: 'memory', options: undefined } });
  const b = pipeline('b', { handling });
  assert.equal(planOf(config([a, b]), config([b, a])), { refusals: [], steps: [], restart: [], untouched: ['a', 'b'] });
});

/** A small world: up to four pipelines with three topics, each in one of a few variants. */
function world(chance: () => number): ConfigShape {
  const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(chance() * items.length)] as Item;
  const names = ['a', 'b', 'c', 'd'].filter(() => chance() < 0.7).sort(() => chance() - 0.5);
  return config(
    names.map((name) =>
      pipeline(name, {
        topic: pick(['s', 't', 'u']),
        generator: pick([null, { use: 'load', options: { seed: 1 } }, { use: 'load', options: { seed: 2 } }]),
        handler: pick([
          { use: 'log', options: {} },
          { use: 'forward', options: { topic: 'u' } },
        ]),
        handling: { deadLetter: pick([null, { topic: 'dead' }]) },
      }),
    ),
  );
}

/** Applies the steps, without looking at the wanted configuration. */
function carryOut(running: ConfigShape, wanted: ConfigShape, steps: readonly PlanStep[]): readonly PipelineShape[] {
  const now = new Map(running.pipelines.map((one) => [one.name, one]));
  for (const step of steps) {
    const target = 'pipeline' in step ? wanted.pipelines.find(({ name }) => name === step.pipeline) : undefined;
    if (step.type === 'remove-pipeline') now.delete(step.pipeline);
    if (step.type === 'add-pipeline' && target !== undefined) now.set(step.pipeline, target);
    if (step.type !== 'change-pipeline' || target === undefined) continue;
    const old = now.get(step.pipeline);
    assert.ok(old);
    const source = step.stages.includes('source') ? target : old;
    const sink = step.stages.includes('sink') ? target : old;
    const { generator, overflow, overflowMax } = source;
    now.set(step.pipeline, { ...sink, topic: target.topic, generator, overflow, overflowMax });
  }
  return [...now.values()];
}

const byName = (pipelines: readonly PipelineShape[]) => [...pipelines].sort((a, b) => (a.name < b.name ? -1 : 1));

t(
  'in a small world, the steps lead from any configuration to any other, in any order, and back to an empty one',
  () => {
    for (const seed of seedsToPlay(300)) {
      const chance = seededChance(seed);
      const [running, wanted] = [world(chance), world(chance)];
      const { steps, untouched } = planOf(running, wanted);
      assert.equal(byName(carryOut(running, wanted, steps)), byName(wanted.pipelines), `seed ${seed}`);
      const touched = new Set(steps.flatMap((step) => ('pipeline' in step ? step.pipeline : [])));
      assert.is(
        untouched.some((name) => touched.has(name)),
        false,
        `seed ${seed}`,
      );
      assert.is(
        untouched.length + touched.size,
        new Set([...running.pipelines, ...wanted.pipelines].map(({ name }) => name)).size,
      );
      const reversed = planOf(config([...running.pipelines].reverse()), config([...wanted.pipelines].reverse()));
      assert.equal(reversed.steps, steps, `seed ${seed}: another order, another plan`);
      assert.equal(planOf(wanted, config([...wanted.pipelines].reverse())).steps, []);
    }
  },
);

t('topics open before a pipeline needs them, and close when none uses them any more', () => {
  for (const seed of seedsToPlay(100)) {
    const chance = seededChance(seed);
    const [running, wanted] = [world(chance), world(chance)];
    const { steps } = planOf(running, wanted);
    const lastOpen = steps.findLastIndex(({ type }) => type === 'open-topic');
    const firstPipeline = steps.findIndex((step) => 'pipeline' in step);
    const firstClose = steps.findIndex(({ type }) => type === 'close-topic');
    const lastPipeline = steps.findLastIndex((step) => 'pipeline' in step);
    if (firstPipeline !== -1) assert.ok(lastOpen < firstPipeline, `seed ${seed}`);
    if (firstClose !== -1) assert.ok(firstClose > lastPipeline, `seed ${seed}`);
  }
});

t.run();
