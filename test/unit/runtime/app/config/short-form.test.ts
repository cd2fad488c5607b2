/** The short form of a configuration: steps as strings, one top-level propagator, and declared topics. */

import { topicsOf } from '../../../../../core/events/plan/config-shape.ts';
import { defineHandler } from '../../../../../core/hooks/index.ts';
import type { Configuration } from '../../../../../runtime/app/config/configuration.ts';
import { entryOf, sectionsOf } from '../../../../../runtime/app/config/live/config-entry.ts';
import { inspectConfig, loadConfig } from '../../../../../runtime/app/config/load.ts';
import { shownConfig } from '../../../../../runtime/app/config/shown.ts';
import { SYSTEM_SEAMS } from '../../../../../runtime/events/shared/seams.ts';
import { lintPipelines } from '../../../../../runtime/pipelines/base/config/lint.ts';
import { testTopology } from '../../../../../runtime/testing/test-topology.ts';
import { startTestPipelines } from '../../../../support/pipelines.ts';
import { assert, suite } from '../../../../support/suite.ts';

const short = suite('runtime/config/short-form');

const load = (inline: Configuration) => loadConfig({ inline, env: {}, cwd: process.cwd() });
const propagatorsOf = async (inline: Configuration) => Object.fromEntries(topicsOf((await load(inline)).config));

async function findingsOf(inline: unknown): Promise<readonly string[]> {
  const { loaded, problems } = await inspectConfig({ inline, env: {}, cwd: process.cwd() });
  const found = await lintPipelines({ ...loaded, problems, origin: 'rc', seams: SYSTEM_SEAMS });
  return found.map(({ key, message }) => `${key}: ${message}`);
}

short('a string, a plugin or a function means the same as an object with use', async () => {
  const plugin = defineHandler({ name: 'mine', create: () => ({ handle() {} }) });
  for (const use of ['log', plugin, () => {}]) {
    const brief = { generator: 'interval', propagator: 'log', operators: ['dedupe'], handler: use };
    const long = {
      generator: { use: 'interval' },
      propagator: { use: 'log' },
      operators: [{ use: 'dedupe' }],
      handler: { use },
    };
    const [one, other] = await Promise.all(
      [brief, long].map((steps) => load({ pipelines: [{ name: 'p', topic: 't', ...steps }] })),
    );
    assert.equal(one?.config, other?.config);
  }
});

short('the top-level propagator carries every topic that names none, also outputs and dead letters', async () => {
  const found = await propagatorsOf({
    propagator: 'log',
    topics: { declared: {}, fast: { propagator: 'memory' } },
    pipelines: [
      { name: 'a', topic: 'plain' },
      { name: 'b', topic: 'named' },
      { name: 'c', topic: 'named', propagator: 'memory', operators: ['dedupe'], to: 'out' },
      { name: 'd', topic: 'fast', handler: { use: 'log', deadLetter: { topic: 'dead' } } },
    ],
  });
  const uses = Object.fromEntries(Object.entries(found).map(([name, { use }]) => [name, use]));
  assert.equal(uses, { plain: 'log', named: 'memory', fast: 'memory', out: 'log', dead: 'log', declared: 'log' });
});

short("without one, an output has its sender's propagator, and any other topic is on log", async () => {
  const found = await propagatorsOf({
    topics: { declared: {} },
    pipelines: [{ name: 'a', topic: 'in', propagator: 'memory', operators: ['dedupe'], to: 'out' }],
  });
  assert.equal([found.out?.use, found.declared?.use], ['memory', 'log']);
});

short("a topic's options mean the same for log and kafka, and override the top-level ones", async () => {
  const topics = { t: { partitions: 8, retentionMs: 1000, retentionBytes: null, cleanup: 'both' }, u: {} };
  const onLog = await propagatorsOf({ propagator: { use: 'log', options: { partitions: 2 } }, topics });
  assert.equal([onLog.t?.options, onLog.u?.options], [topics.t, { partitions: 2 }]);
  const options = { brokers: 'k:9092', settings: { 'min.insync.replicas': '2' } };
  const onKafka = await propagatorsOf({ propagator: { use: 'kafka', options }, topics });
  const settings = { 'retention.ms': '1000', 'retention.bytes': '-1', 'cleanup.policy': 'compact,delete' };
  assert.equal(onKafka.t?.options, { ...options, partitions: 8, settings: { ...options.settings, ...settings } });
});

short("a topic's dedupeMs and dedupeCount apply on log, and are refused in memory and on Kafka", async () => {
  const topics = { t: { dedupeMs: 1000, dedupeCount: 50 } };
  assert.equal((await propagatorsOf({ propagator: 'log', topics })).t?.options, topics.t);
  for (const propagator of ['memory', { use: 'kafka', options: { brokers: 'k:9092' } }]) {
    const found = (await findingsOf({ propagator, topics })).map((line) => line.split(', because')[0]);
    assert.equal(found.sort(), ['topics.t.dedupeCount: expected nothing', 'topics.t.dedupeMs: expected nothing']);
  }
});

short('the topic between operators and their handler is never compacted', async () => {
  for (const propagator of ['log', 'kafka']) {
    const found = await propagatorsOf({
      propagator,
      topics: { t: { cleanup: 'compact' } },
      pipelines: [{ name: 'p', topic: 't', operators: ['dedupe'], handler: { use: 'log', order: 'key' } }],
    });
    assert.match(JSON.stringify(found.t), /compact/);
    assert.is(JSON.stringify(found['p.handler']).includes('compact'), false);
  }
});

short('conflicting options for one topic are an error that names both places', async () => {
  const propagator = { use: 'log', options: { partitions: 4 } };
  const pipelines = [{ name: 'p', topic: 't', propagator, handler: 'log' }];
  assert.equal(await findingsOf({ topics: { t: { partitions: 4 } }, pipelines }), []);
  assert.equal(await findingsOf({ topics: { t: { partitions: 8 } }, pipelines }), [
    'topics.t.partitions: expected the same as pipelines[0].propagator.options.partitions (4), or only one of them, found 8',
  ]);
  assert.equal(await findingsOf({ topics: { t: { propagator: 'memory' } }, pipelines }), [
    'pipelines[0].propagator: expected the propagator that topic t already has in topics.t.propagator (memory), or none, found log',
  ]);
});

short('lint reports a problem of the top-level propagator once, where it is written', async () => {
  const pipelines = ['a', 'b'].map((name) => ({ name, topic: name, handler: 'log' }));
  const keysOf = async (propagator: unknown) =>
    (await findingsOf({ propagator, topics: { a: { partitions: 2 } }, pipelines })).map((line) => line.split(':')[0]);
  assert.equal(await keysOf('logg'), ['propagator.use']);
  assert.equal(await keysOf({ use: 'log', options: { fsync: 1 } }), ['propagator.options.fsync']);
  const options = { brokers: 'k:9092', sasl: { username: 'ada', password: 'hunter2' } };
  assert.equal(await keysOf({ use: 'kafka', options }), ['propagator.options.sasl.password']);
});

short("retention in memory, and an entry for a pipeline's own topic, are errors", async () => {
  const pipelines = [{ name: 'p', topic: 't', handler: 'log' }];
  const topics = { t: { retentionMs: 5 }, 'p.state': {} };
  const [retention, own, ...rest] = await findingsOf({ propagator: 'memory', topics, pipelines });
  assert.match(retention ?? '', /^topics.t.retentionMs: .* in memory: set a propagator/);
  assert.match(own ?? '', /^topics.p.state: .* pipeline p needs it/);
  assert.equal(rest, []);
});

short('the history keeps propagator and topics, and neither it nor config print shows their secrets', async () => {
  const propagator = { use: 'kafka', options: { brokers: 'k:9092', sasl: { username: 'ada', password: 'hunter2' } } };
  const { config, sections } = await load({ propagator, topics: { t: { partitions: 2 } } });
  const entry = { number: 1, time: '', author: '', comment: '', ...entryOf(sections) };
  assert.is(JSON.stringify([entry, shownConfig(config, new Map())]).includes('hunter2'), false);
  const again = await loadConfig({ inline: sectionsOf(entry, sections), env: {}, cwd: process.cwd() });
  assert.equal(again.config, config);
});

short('a declared topic takes events and a schema without a pipeline, also with kafka in a test', async () => {
  const topology = await testTopology({
    propagator: { use: 'kafka', options: { brokers: 'k:9092' } },
    topics: { out: { partitions: 2 } },
    schemas: { out: { schema: { type: 'number' } } },
    pipelines: [{ name: 'p', topic: 'in', handler: { use: 'forward', options: { topic: 'out' } } }],
  });
  try {
    await topology.publish('in', { type: 'n', data: 1 });
    await assert.rejects(topology.publish('out', { type: 'n', data: 'one' }), /schema of topic out/);
    assert.is(topology.events('out').length, 1);
  } finally {
    await topology.close();
  }
});

short('a reload opens and closes declared topics', async () => {
  const { pipelines } = await startTestPipelines({ topics: { a: {} } });
  try {
    await pipelines.reload({ wanted: (await load({ topics: { b: { propagator: 'memory' } } })).config });
    assert.equal([pipelines.hasTopic('a'), pipelines.hasTopic('b')], [false, true]);
  } finally {
    await pipelines.close();
  }
});

short('a topic of dead letters is compacted only if its own entry says so', async () => {
  const pipelines = [{ name: 'report', topic: 'a.dead-letters', handler: 'log' }];
  const topics = { 'b.dead-letters': { cleanup: 'compact' } };
  for (const [use, optionsOf] of [
    ['log', (cleanup: string) => ({ cleanup })],
    ['kafka', (cleanup: string) => ({ brokers: 'k:9092', settings: { 'cleanup.policy': cleanup } })],
  ] as const) {
    const found = await propagatorsOf({ propagator: { use, options: optionsOf('compact') }, pipelines, topics });
    assert.match(JSON.stringify(found['a.dead-letters']?.options), /"cleanup(\.policy)?":"delete"/);
    assert.match(JSON.stringify(found['b.dead-letters']?.options), /"cleanup(\.policy)?":"compact"/);
    if (use === 'kafka') assert.match(JSON.stringify(found['a.dead-letters']?.options), /"retention.ms":"-1"/);
  }
});

short.run();
