import type { PipelineShape } from '../../../../../core/events/plan/config-shape.ts';
import { flowWarnings } from '../../../../../core/events/plan/config-warnings.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/plan/flow-warnings');

const GENERATOR = { use: 'interval', options: {} };
const HANDLER = { use: 'log', options: {} };

function pipeline(name: string, said: Partial<PipelineShape> = {}): PipelineShape {
  return {
    name,
    topic: name,
    generator: null,
    propagator: { use: 'log', options: undefined },
    operators: [],
    to: null,
    handler: null,
    handling: { deadLetter: null },
    inFlightMax: 1,
    overflow: 'wait',
    overflowMax: 1,
    ...said,
  };
}

function forward(topic: string): PipelineShape['handler'] {
  return { use: 'forward', options: { topic } };
}

function told(...pipelines: readonly PipelineShape[]): readonly string[] {
  return flowWarnings(pipelines).map(({ code, key }) => `${code} ${key}`);
}

t('a topic with a generator and a handler causes no warning', () => {
  assert.equal(told(pipeline('a', { generator: GENERATOR, handler: HANDLER })), []);
});

t('a topic needs no feeder, because programs publish to it, and others may feed it too', () => {
  assert.equal(told(pipeline('a', { handler: HANDLER }), pipeline('b', { topic: 'a', handler: HANDLER })), []);
  const from = pipeline('from', {
    generator: GENERATOR,
    operators: [
      { use: 'tee', options: { to: ['teed'] } },
      { use: 'route', options: { rules: [{ to: 'routed' }] } },
    ],
    handler: forward('forwarded'),
    handling: { deadLetter: { topic: 'dead' } },
  });
  const readers = ['teed', 'routed', 'forwarded', 'dead'].map((name) => pipeline(name, { handler: HANDLER }));
  assert.equal(told(from, ...readers), []);
});

t('a topic that no pipeline reads is reported, and so is the loss of its events if it does not store them', () => {
  const [first] = flowWarnings([
    pipeline('a', { generator: GENERATOR, propagator: { use: 'memory', options: undefined } }),
  ]);
  assert.equal([first?.code, first?.key], ['unread-topic', 'pipelines[0].topic']);
  assert.match(first?.message ?? '', /keeps nothing for them/);
  const operators = [{ use: 'map', options: {} }];
  assert.equal(told(pipeline('a', { generator: GENERATOR, operators, to: 'out' })), ['unread-topic pipelines[0].to']);
});

t('an unread topic is said to be in memory only if its own propagator is', () => {
  const writer = pipeline('a', { generator: GENERATOR, operators: [{ use: 'map', options: {} }], to: 'out' });
  for (const use of ['memory', 'log', 'kafka']) {
    const [warning] = flowWarnings([writer], { out: { propagator: { use, options: undefined } } });
    assert.is(warning?.message.includes('in memory'), use === 'memory', use);
  }
});

t('operators without a destination are reported, unless a topic, a handler or outputs of their own follow', () => {
  const operators = [{ use: 'filter', options: {} }];
  const into = (topic: string) => [{ use: 'tee', options: { to: topic } }];
  assert.equal(
    told(
      pipeline('a', { generator: GENERATOR, operators }),
      pipeline('b', { generator: GENERATOR, operators, to: 'd' }),
      pipeline('c', { generator: GENERATOR, operators: into('d') }),
      pipeline('d', { operators, handler: HANDLER }),
    ),
    ['no-output pipelines[0].operators'],
  );
});

t('sending to an unknown topic is reported at the setting that names it', () => {
  const sender = pipeline('a', {
    generator: GENERATOR,
    operators: [{ use: 'route', options: { rules: [{ to: 'a' }, { to: ['nowhere'] }], otherwise: 'lost' } }],
    handler: HANDLER,
  });
  assert.equal(told(sender), [
    'unknown-topic pipelines[0].operators[0].options.rules[1].to',
    'unknown-topic pipelines[0].operators[0].options.otherwise',
  ]);
});

t('a cycle without an exit is reported once, with its pipelines; one with a filter is not', () => {
  const b = pipeline('b', { operators: [{ use: 'map', options: {} }], to: 'a' });
  const a = pipeline('a', { generator: GENERATOR, handler: forward('b') });
  const [warning, ...rest] = flowWarnings([b, a]);
  assert.equal([warning?.code, rest.length], ['endless-circle', 0]);
  assert.match(warning?.message ?? '', /: a → b → a$/);
  assert.equal(told(pipeline('b', { operators: [{ use: 'filter', options: {} }], to: 'a' }), a), []);
  assert.equal(told(pipeline('self', { generator: GENERATOR, handler: forward('self') })), [
    'endless-circle pipelines[0]',
  ]);
});

t('dead letters that return to their own pipeline are reported', () => {
  const a = pipeline('a', { generator: GENERATOR, handler: HANDLER, handling: { deadLetter: { topic: 'dead' } } });
  const back = pipeline('dead', { handler: forward('a') });
  assert.equal(told(a, back), ['dead-letter-circle pipelines[0]']);
});

t('options of any shape are read without a throw', () => {
  const shapes: readonly unknown[] = [null, 1, 'x', [], { to: null }, { rules: 'x' }, { rules: [null, 3, { to: 4 }] }];
  for (const options of shapes) {
    for (const use of ['route', 'tee', 'forward']) {
      told(pipeline('a', { generator: GENERATOR, operators: [{ use, options }], handler: { use, options } }));
    }
  }
});

t('state by a field warns if the generator spreads that field over several partitions', () => {
  const codes = (key: string | undefined, partitions: number, use = 'window', by: unknown = 'data.city') =>
    flowWarnings([
      pipeline('a', {
        generator: { use: 'http', options: { key } },
        propagator: { use: 'log', options: { partitions } },
        operators: [{ use, options: { by } }],
        handler: HANDLER,
      }),
    ]).map(({ code, key }) => `${code} ${key}`);
  const warned = ['not-partitioned pipelines[0].operators[0].options.by'];
  assert.equal(
    [codes(undefined, 4), codes('data.user', 4, 'join'), codes('id', 2, 'dedupe', ['type'])],
    [warned, warned, warned],
  );
  assert.equal([codes('data.city', 4), codes(undefined, 1), codes('type', 2, 'dedupe', ['id', 'type'])], [[], [], []]);
});

t('the topic for discarded events exists; that of a filter must exist', () => {
  const operators = [
    { use: 'filter', options: { otherwise: 'rest' } },
    { use: 'window', options: { discarded: 'bin', late: 'late' } },
  ];
  const warnings = flowWarnings([
    pipeline('a', { generator: GENERATOR, operators, handler: HANDLER }),
    pipeline('bin', { handler: HANDLER }),
  ]);
  assert.equal(
    warnings.map(({ code, key }) => `${code} ${key}`),
    ['unknown-topic pipelines[0].operators[0].options.otherwise'],
  );
});

t.run();
