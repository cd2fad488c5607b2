/** What Python's confluent-kafka writes with generated schemas and values, a handler reads as the same. `SEED=n` repeats one. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { writeFrame } from '../../../core/events/registry/wire-format.ts';
import { type Runtime, start } from '../../../runtime/app/index.ts';
import { SchemaCache } from '../../../runtime/events/registry/schema-cache.ts';
import { eventually } from '../../support/eventually.ts';
import { seedsToPlay } from '../../support/seeds.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('interop/registry/generated');

const inRoot = (path: string): string => fileURLToPath(new URL(`../../../../${path}`, import.meta.url));
const seeds = seedsToPlay(24);
const handled = { protobuf: [] as unknown[], avro: [] as unknown[] };
let runtime: Runtime;
let brokers = '';

t.before(async () => {
  const propagator = { use: 'log', options: { partitions: 1 } };
  const collect = ({ data }: CloudEvent) => void handled.protobuf.push(data);
  const answer = ({ data }: CloudEvent) => {
    handled.avro.push(data);
    return { events: [{ topic: 'avro-answers', event: { type: 'answer', data } }] };
  };
  runtime = await start({
    log: () => {},
    config: {
      ensemble: { clientPort: 0, replicas: 1, inMemory: true, kafkaPort: 0, registryPort: 0 },
      pipelines: [
        { name: 'protobuf', topic: 'protobuf', propagator, handler: { use: collect } },
        { name: 'avro', topic: 'avro', propagator, handler: { use: answer } },
        { name: 'avro-answers', topic: 'avro-answers', propagator },
      ],
      schemas: {
        protobuf: { from: 'registry', anySubject: true },
        avro: { from: 'registry' },
        'avro-answers': { from: 'registry' },
      },
    },
    onRunning: (_, { kafkaPorts }) => {
      brokers = `127.0.0.1:${kafkaPorts[0]}`;
    },
  });
});

t.after(() => runtime.close());

async function python<Output>(program: string): Promise<Output> {
  const task = JSON.stringify({ registry: runtime.registryUrl, brokers, seeds });
  const { stdout } = await promisify(execFile)(
    inRoot('dist/kafka-clients/python/bin/python'),
    [inRoot(`test/interop/registry/${program}`), task],
    { maxBuffer: 1 << 28 },
  );
  return JSON.parse(stdout);
}

interface Written {
  readonly seed: number;
  readonly type: string;
  readonly data: unknown;
  /** The record up to the message, in hex: the schema's id and the message indexes. */
  readonly head: string;
}

t(
  'a handler reads every message of .proto files with maps, nested types and imports, and we write the same indexes',
  async () => {
    const written = await python<readonly Written[]>('generated_protobuf.py');
    assert.ok(written.length >= seeds.length);
    await eventually(() => handled.protobuf.length + runtime.pipelines.deadLetters().length >= written.length);
    assert.equal(
      runtime.pipelines.deadLetters().map(({ cause }) => cause.message),
      [],
    );
    const schemas = new SchemaCache(await runtime.pipelines.registry(), () => 0);
    for (const [at, { seed, type, data, head }] of written.entries()) {
      assert.equal(handled.protobuf[at], data, `SEED=${seed}: ${type}`);
      const id = Buffer.from(head, 'hex').readUInt32BE(1);
      const schema = await schemas.schema(id);
      const payload = Buffer.from(schema.encode(data, type));
      assert.is(writeFrame(id, payload).toString('hex', 0, head.length / 2), head, `SEED=${seed}: ${type}`);
      assert.equal(schema.decode(payload), data, `SEED=${seed}: ${type}`);
    }
  },
);

t('a number in any Avro union of number types reaches a handler unchanged, and comes back unchanged', async () => {
  const { written, answers } = await python<Record<'written' | 'answers', readonly object[]>>('generated_avro.py');
  for (const [at, seed] of seeds.entries()) {
    assert.is(Object.keys(written[at] ?? {}).length, 320);
    assert.equal(handled.avro[at], written[at], `SEED=${seed}`);
    assert.equal(answers[at], written[at], `SEED=${seed}`);
  }
});

t.run();
