/** What docs/coming-from.md says of Kafka Streams holds in Kafka's own test driver, and its advice gives the driver's results. */

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { definePipeline } from 'threadkeeper/streams';
import { testTopology } from 'threadkeeper/testing';
import { fetchKafkaJars } from '../../../support/apache-kafka.ts';
import { SHORT_LIVED } from '../../../support/java-flags.ts';
import { readPage } from '../../../support/page-files.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';
import { type Build, DIFFERENCES } from './differing-inputs.ts';

const t = suite('interop/kafka/streams/differences');

const PROGRAM = fileURLToPath(new URL('../../../../../test/interop/kafka/streams/Differences.java', import.meta.url));
const directory = makeTemporaryDirectory('differences');
let printed: readonly (readonly string[])[] = [];

t.before(() => {
  const lines = Object.entries(DIFFERENCES).flatMap(([name, { input }]) =>
    input.map((record) => [name, ...record.split(' ')].join('\t')),
  );
  const flags = [...SHORT_LIVED, '-Dorg.slf4j.simpleLogger.defaultLogLevel=error'];
  const java = spawnSync('java', [...flags, '-cp', join(fetchKafkaJars(), '*'), PROGRAM, directory.path], {
    input: lines.join('\n'),
    encoding: 'utf8',
    timeout: 240_000,
  });
  assert.is(java.status, 0, java.stderr);
  printed = java.stdout.split('\n').map((line) => line.split('\t'));
});
t.after(() => directory.remove());

const isResult = (text: string) => !text.startsWith('z ');

function theirResults(name: string): readonly string[] {
  return printed.flatMap(([own, key, value]) => (own === name ? `${key} ${value}` : [])).filter(isResult);
}

/** One event at a time, as the driver takes them. */
async function ourResults(builds: readonly Build[], input: readonly string[]): Promise<readonly string[]> {
  const topology = await testTopology({ handlers: builds.map((build, at) => definePipeline(`case-${at}`, build)) });
  try {
    for (const [topic = '', key = '', timeMs, value] of input.map((record) => record.split(' '))) {
      const event = { type: 'example', time: new Date(Number(timeMs)).toISOString() };
      const data = value === 'null' ? null : value;
      await topology.publish(topic, { ...event, data, ...(key !== 'null' && { partitionkey: key }) });
    }
    // Kafka Streams drops a late value, and we set it aside.
    const failed = topology.deadLetters().filter(({ setAside }) => setAside?.cause !== 'late');
    assert.equal(failed, []);
    const results = topology.events('out').map(({ event }) => `${event.partitionkey ?? null} ${event.data}`);
    return results.filter(isResult);
  } finally {
    await topology.close();
  }
}

/** For results of one key. */
function withoutAbsentDeletions(results: readonly string[]): readonly string[] {
  const isDeletion = (result = 'a null') => result === 'a null';
  return results.filter((result, at) => !isDeletion(result) || !isDeletion(results[at - 1]));
}

for (const [name, { input, theirs, ours, plain, advised, deletesAbsentRows }] of Object.entries(DIFFERENCES)) {
  t(`${name}: the results differ as the page says, and agree with its advice`, async () => {
    assert.equal(theirResults(name), theirs, 'Kafka Streams');
    assert.equal(await ourResults([plain], input), ours, 'the plain definition');
    const results = await ourResults(advised, input);
    assert.equal(deletesAbsentRows ? withoutAbsentDeletions(results) : results, theirs, 'the advice');
  });
}

t('the page has exactly the rows that are tested', () => {
  const { text } = readPage('docs/coming-from.md', '## BullMQ');
  const table = text.slice(text.indexOf('### What differs from Kafka Streams'));
  const [, ...rows] = [...table.matchAll(/^\| (.+?) \|/gm)].map(([, cell]) => cell);
  assert.equal(rows, [...new Set(Object.values(DIFFERENCES).map(({ row }) => row))]);
});

t.run();
