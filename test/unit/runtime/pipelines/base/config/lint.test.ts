import { defineOperator, definePropagator, fields, text } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { inspectConfig } from '../../../../../../runtime/app/config/load.ts';
import { systemClock } from '../../../../../../runtime/events/shared/seams.ts';
import { type Finding, lintPipelines } from '../../../../../../runtime/pipelines/base/config/lint.ts';
import { testPlugin } from '../../../../../support/pipelines.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipeline/lint');

const SEAMS = { clock: systemClock, random: () => 0, log: { info: () => {}, warn: () => {} } };

async function lint(inline: unknown): Promise<readonly Finding[]> {
  const { loaded, problems } = await inspectConfig({ inline, env: {}, cwd: process.cwd() });
  const { config, directory } = loaded;
  return await lintPipelines({ config, problems, origin: 'rc', directory, seams: SEAMS });
}

async function told(inline: unknown): Promise<readonly string[]> {
  return (await lint(inline)).map(({ level, code, key, message }) => `${level} ${code} ${key}: ${message}`);
}

const INTERVAL = { use: 'interval', options: { everyMs: 1000 } };

t('a configuration that can start has no findings', async () => {
  assert.equal(
    await told({
      pipelines: [{ name: 'p', topic: 't', generator: INTERVAL, handler: { use: 'log', options: { text: 'x' } } }],
    }),
    [],
  );
});

t('without strict, a handler with state gets a warning over memory, and none over log', async () => {
  const over = (use: string) => {
    const handler = { use: testPlugin('counting-handler') };
    return told({
      strict: false,
      pipelines: [{ name: 'p', topic: 't', generator: INTERVAL, propagator: { use }, handler }],
    });
  };
  assert.match(
    (await over('memory')).join(),
    /^warning state-in-memory pipelines\[0\].propagator: topic t is in memory/,
  );
  assert.equal(await over('log'), []);
});

t('errors of all plugins are reported, of those that load and those that do not', async () => {
  const findings = await told({
    plugins: [testPlugin('no-plugin'), [testPlugin('configured'), { greetin: 'x' }]],
    pipelines: [
      { name: 'p', topic: 't', generator: { use: 'intervall' }, handler: { use: testPlugin('throws-on-apply') } },
      { name: 'q', topic: 't', handler: { use: 'znode-aggregate', options: {} } },
    ],
    schemas: { t: { schema: './no-such.json' } },
  });
  const errors = findings.filter((text) => text.startsWith('error'));
  const expected = [
    /^error plugin null: plugin .*no-plugin.* failed in load/,
    /^error plugin null: plugin .* failed in apply/,
    /^error config plugins\[1\]\.options\.greetin: expected a known key/,
    /^error config plugins\[1\]\.options\.greeting: expected .*, found nothing/,
    /^error config pipelines\[0\]\.generator\.use: .*did you mean interval/,
    /^error config pipelines\[1\]\.handler\.options\./,
    /^error config schemas\.t\.schema: .*ENOENT/,
  ];
  for (const pattern of expected)
    assert.ok(
      errors.some((text) => pattern.test(text)),
      `${pattern}\n${errors.join('\n')}`,
    );
});

t(
  'errors while loading hide no others: invalid plugins, options and warnings are reported at their places',
  async () => {
    const http = { use: 'http', options: { port: 2182 } };
    const findings = await told({
      ensemble: { replicas: 'three' },
      plugins: [7, [testPlugin('configured'), { greetin: 'x' }], testPlugin('no-plugin')],
      pipelines: [
        { name: 'topicless', generator: { use: 'interval', options: { everyMs: 0 } } },
        'no pipeline',
        { name: 'p', topic: 't', generator: http, handler: { use: 'log' }, overflow: 'sometimes' },
        { name: 'q', topic: 't', operators: [{}, { use: 'sample', options: { rate: 2 } }] },
      ],
    });
    assert.equal(
      findings.map((text) => text.replace(/: .*/s, '')),
      [
        'error config ensemble.replicas',
        'error config plugins[0]',
        'error config pipelines[0].topic',
        'error config pipelines[1]',
        'error config pipelines[2].overflow',
        'error config pipelines[3].operators[0].use',
        'error plugin null',
        'error config plugins[1].options.greetin',
        'error config plugins[1].options.greeting',
        'error config pipelines[0].generator.options.everyMs',
        'error config pipelines[3].operators[1].options.rate',
        'warning no-output pipelines[3].operators',
        'warning taken-port pipelines[2].generator.options.port',
      ],
      findings.join('\n'),
    );
  },
);

const windowOf = (sizeMs: number, more = {}) => ({ use: 'window', options: { tumbling: { sizeMs }, ...more } });
const [MINUTES, HOURS, EARLY] = [windowOf(60_000), windowOf(3_600_000), windowOf(60_000, { early: true })];
const AT_START = { use: 'map', options: { time: 'data.start' } };
const ANY = { use: 'filter', options: { where: { part: 'type', isNot: 'x' } } };
const HIGHEST = windowOf(3_600_000, { aggregates: { top: { by: 'max', of: 'data.count' } } });
const chain = (...operators: readonly unknown[]) => ({ pipelines: [{ name: 'p', topic: 'in', operators, to: 'out' }] });
const RING = [{ name: 'p', topic: 'in', handler: { use: 'forward', options: { topic: 'in' } } }];

/** Each mistake, where the configuration proves it, and where it may be meant. */
const MISTAKES = [
  ['window-time', chain(MINUTES, HOURS), chain(MINUTES, MINUTES)],
  ['window-time', chain(MINUTES, windowOf(120_000)), chain(MINUTES, ANY, HOURS)],
  ['early-input', chain(EARLY, AT_START, HOURS), chain(EARLY, AT_START, HIGHEST)],
  ['endless-circle', { pipelines: RING }, { pipelines: RING, topics: { in: { dedupeMs: 1000 } } }],
  [
    'no-output',
    { pipelines: [{ name: 'p', topic: 'in', operators: [MINUTES] }] },
    { pipelines: [{ name: 'p', topic: 'in', operators: [windowOf(60_000, { late: 'late' })] }] },
  ],
] as const;

for (const [index, [code, sure, likely]] of MISTAKES.entries()) {
  t(`mistake ${index + 1}: ${code} refuses the start where it is sure, and else is a warning`, async () => {
    const levelsOf = async (config: object) =>
      (await told(config)).filter((text) => text.includes(code)).map((text) => text.split(' ')[0]);
    assert.equal([await levelsOf(sure), await levelsOf(likely)], [['error'], ['warning']]);
    await assert.rejects(testTopology(sure), new RegExp(code));
    await (await testTopology(likely)).close();
  });
}

t('valid options that make no sense are found without starting anything', async () => {
  const step = (use: string, options: unknown) => ({ use, options });
  const findings = await told({
    pipelines: [
      {
        name: 'p',
        topic: 't',
        generator: step('cron', { schedule: 'every tuesday' }),
        operators: [step('window', { tumbling: { sizeMs: 10 }, session: { gapMs: 10 } })],
        handler: step('znode-aggregate', { root: 'no-slash' }),
      },
      { name: 'q', topic: 'u', generator: step('file-tail', { path: '.', match: '(' }), handler: { use: 'log' } },
    ],
  });
  assert.equal(
    findings.map((text) => text.replace(/: expected .*/, '')),
    [
      'error config pipelines[0].generator.options.schedule',
      'error config pipelines[0].operators[0].options',
      'error config pipelines[0].handler.options.root',
      'error config pipelines[1].generator.options.match',
    ],
  );
});

t('a plugin that needs another version, or a missing plugin, is reported', async () => {
  const [finding] = await told({ plugins: [testPlugin('dependent')] });
  assert.match(finding ?? '', /^error plugin null: plugin .* failed in load: it requires plugin/);
});

t('warnings name their place, and secrets are reported without being shown', async () => {
  const findings = await told({
    pipelines: [
      {
        name: 'p',
        topic: 't',
        handler: { use: 'webhook', options: { url: 'https://me:hunter2@x.y/', headers: { Authorization: 'hunter2' } } },
      },
    ],
  });
  const wrong = { url: 'ftp://me:hunter2@x.y/', headers: 'hunter2', mode: { password: 'hunter2' } };
  const errors = await told({ pipelines: [{ name: 'p', topic: 't', handler: { use: 'webhook', options: wrong } }] });
  assert.match(errors.join('\n'), /options\.url: expected an http or https address, found "\(hidden\)"/);
  assert.match(errors.join('\n'), /options\.mode: .*found \{"password":"\(hidden\)"\}/);
  assert.not.match(findings.join('\n'), /hunter2/);
  assert.equal(
    findings.map((text) => text.split(':')[0]),
    [
      'warning left-out pipelines[0].handler.options.url',
      'warning left-out pipelines[0].handler.options.headers.Authorization',
    ],
  );
});

t('a URL that is left out is called a URL that works, and a password is called a secret', async () => {
  const warningFor = async (url: string) => {
    const findings = await told({
      pipelines: [{ name: 'p', topic: 't', handler: { use: 'webhook', options: { url } } }],
    });
    assert.not.match(findings.join('\n'), /hunter2/);
    return findings.find((text) => text.includes('left-out')) ?? '';
  };
  assert.match(await warningFor('https://x.y/hunter2'), /this URL works, but config history does not store it/);
  assert.match(await warningFor('https://me:hunter2@x.y/'), /may be a secret/);
});

function sendingTo(topic: string, gets: 'all' | 'discarded') {
  const use = defineOperator({
    name: 'send',
    options: fields({ target: text() }),
    flow: ({ target }) => ({ outputs: [{ topic: target, option: 'target', gets }] }),
    create: () => ({ apply: () => [] }),
  });
  return [{ name: 'p', topic: 't', generator: INTERVAL, operators: [{ use, options: { target: topic } }] }];
}

t(
  'an operator that declares its flow is checked like a built-in one, and gets its topic for discarded events',
  async () => {
    assert.match(
      (await told({ pipelines: sendingTo('typo', 'all') })).join(),
      /^warning unknown-topic .*options\.target/,
    );
    assert.match((await told({ pipelines: sendingTo('t', 'all') })).join(), /^error config .*endless-circle/);
    const topology = await testTopology({ propagator: 'log', pipelines: sendingTo('bin', 'discarded') });
    assert.ok(topology.status().topics.find(({ name }) => name === 'bin')?.transactional);
    await topology.close();
  },
);

t('a handler with state gets that warning over any propagator that declares inMemory', async () => {
  const propagator = definePropagator({
    name: 'own',
    inMemory: true,
    create: () => Promise.reject(new Error('not here')),
  });
  const pipelines = [
    { name: 'p', topic: 't', generator: INTERVAL, propagator, handler: testPlugin('counting-handler') },
  ];
  assert.match((await told({ strict: false, pipelines })).join(), /^warning state-in-memory/);
});

t.run();
