/** Topics with schemas: what is published is what the schema says, and later schemas go with earlier ones. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { EventFormatError } from '../../core/events/envelope/envelope.ts';
import { ConfigError } from '../../core/kit/errors.ts';
import { MapZnodes } from '../../runtime/app/testing.ts';
import { apiOf } from '../../runtime/events/registry/registry-api.ts';
import { registryIn } from '../../runtime/events/registry/schema-registry.ts';
import { eventually } from '../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const schemas = suite('topic schemas');

const directory = makeTemporaryDirectory('topic-schemas');
schemas.after(() => directory.remove());

const SCHEMA = { type: 'object', properties: { n: { type: 'integer' } }, required: ['n'] };
const FLOW = { name: 'p', topic: 't', handler: { use: 'log', threads: 0 } };

schemas('what the program publishes is refused as a whole, with event, place and reason', async () => {
  const { pipelines } = await startTestPipelines({ pipelines: [FLOW], schemas: { t: { schema: SCHEMA } } });
  const { message } = await assert.rejects(
    pipelines.publish('t', [
      { type: 'x', data: { n: 1 } },
      { type: 'x', id: 'bad', data: { n: 1.5 } },
    ]),
    EventFormatError,
  );
  assert.match(message, /event bad does not match the schema of topic t: data\/n must be integer/);
  await pipelines.publish('t', [{ type: 'x', data: { n: 2 } }]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
  await pipelines.close();
});

schemas('what a generator yields becomes a dead letter where it is not, and the rest flows', async () => {
  const file = join(directory.path, 'rows.ndjson');
  writeFileSync(file, '{"time":1,"n":1}\n{"time":2,"n":"two"}\n{"time":3,"n":3}\n');
  const generator = { use: 'replay', options: { file, type: 'row', speed: 1e6 } };
  const { pipelines } = await startTestPipelines({
    pipelines: [{ ...FLOW, generator }],
    schemas: { t: { schema: SCHEMA } },
  });
  await eventually(() => pipelines.status().pipelines[0]?.handled === 2);
  const [letter] = pipelines.deadLetters('p');
  assert.is(letter?.cause.hook, 'schema');
  assert.match(letter?.cause.message ?? '', /data\/n must be integer/);
  await pipelines.close();
});

schemas('an HTTP sender gets the schema error, and nothing of its request is published', async () => {
  const { pipelines, lines } = await startTestPipelines({
    pipelines: [{ ...FLOW, generator: { use: 'http', options: { port: 0 } } }],
    schemas: { t: { schema: SCHEMA } },
  });
  await eventually(() => lines.some((line) => line.includes('http://')));
  const url = /http:\/\/\S+/.exec(lines.join('\n'))?.[0] ?? '';
  const post = async (body: unknown): Promise<readonly unknown[]> => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
    return [response.status, await response.text()];
  };
  assert.equal(await post([{ n: 1 }, { n: 'two' }]), [400, '{"error":"event 2: data/n must be integer"}\n']);
  assert.equal(await post({ n: 3 }), [204, '']);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
  assert.equal([pipelines.status().pipelines[0]?.generated, pipelines.deadLetters('p')], [1, []]);
  await pipelines.close();
});

schemas('what a handler emits fails the event that it comes from', async () => {
  const { pipelines } = await startTestPipelines({
    pipelines: [
      {
        name: 'in',
        topic: 'in',
        handler: { use: 'forward', threads: 0, options: { topic: 't' }, retry: { attempts: 1 } },
      },
      FLOW,
    ],
    schemas: { t: { schema: SCHEMA } },
  });
  await pipelines.publish('in', [{ type: 'x', data: {} }]);
  await eventually(() => pipelines.deadLetters('in').length === 1);
  assert.match(pipelines.deadLetters('in')[0]?.cause.message ?? '', /topic t does not match its schema: .*'n'/);
  await pipelines.close();
});

schemas(
  'a start with an incompatible schema is refused before anything flows; a compatible one is the next version',
  async () => {
    const znodes = new MapZnodes();
    const start = async (schema: unknown, more = {}) => {
      const config = { pipelines: [FLOW], schemas: { t: { schema, ...more } } };
      const { pipelines } = await startTestPipelines(config, znodes);
      await pipelines.close();
    };
    await start(SCHEMA);
    await start({ ...SCHEMA, required: [] });
    const { problems } = await assert.rejects(start({ ...SCHEMA, required: ['n', 'm'] }), ConfigError);
    assert.equal(
      problems.map(({ key }) => key),
      ['schemas.t.schema'],
    );
    assert.equal(await apiOf(registryIn(znodes))('GET', '/subjects/t-value/versions'), [1, 2]);
  },
);

schemas('faults of the configuration are told by topic, all at once', async () => {
  const { problems } = await assert.rejects(
    startTestPipelines({
      pipelines: [FLOW, { ...FLOW, name: 'q', topic: 'u' }],
      schemas: { t: { schema: './none.json' }, u: { schema: { type: 'nonsense' } } },
    }),
    ConfigError,
  );
  assert.equal(
    problems.map(({ key }) => key),
    ['schemas.t.schema', 'schemas.u.schema'],
  );
  const stray = startTestPipelines({ pipelines: [FLOW], schemas: { nobody: { schema: true } } });
  assert.match((await assert.rejects(stray, ConfigError)).message, /schemas\.nobody: expected the topic of a pipeline/);
  const code = { t: { schema: testPlugin('standard-schema') } };
  const unversioned = startTestPipelines({ pipelines: [FLOW], schemas: code });
  assert.match((await assert.rejects(unversioned, ConfigError)).message, /set a `version`/);
});

schemas('a Standard Schema judges as any other does', async () => {
  const { pipelines } = await startTestPipelines({
    pipelines: [FLOW],
    schemas: { t: { schema: testPlugin('standard-schema'), version: '1' } },
  });
  await assert.rejects(pipelines.publish('t', [{ type: 'x', data: {} }]), /data\/n expected a number/);
  await pipelines.publish('t', [{ type: 'x', data: { n: 1 } }]);
  await pipelines.close();
});

schemas.run();
