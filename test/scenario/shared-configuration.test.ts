/** Runtimes without replicas over one ensemble: what one applies all run, and a start does not undo it. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Configuration, type Runtime, start } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/shared configuration');
const directory = makeTemporaryDirectory('shared-configuration');

let ensemble: TestEnsemble;
let runtimes: Runtime[] = [];
const lines: string[] = [];

t.before.each(async () => {
  lines.length = 0;
  ensemble = await startTestEnsemble({ replicas: 1 });
});
t.after.each(async () => {
  await Promise.all(runtimes.map((runtime) => runtime.close()));
  runtimes = [];
  await ensemble.close();
});
t.after(() => directory.remove());

type Pipelines = NonNullable<Configuration['pipelines']>;

function configOf(name: string, pipelines: Pipelines): Configuration {
  return { ensemble: { connect: ensemble.connectString, name }, propagator: 'memory', pipelines };
}

async function begin(name: string, pipelines: Pipelines, cwd = directory.path): Promise<Runtime> {
  const log = (level: string, text: string): void => void lines.push(`${name} ${level} ${text}`);
  const runtime = await start({ config: configOf(name, pipelines), cwd, log });
  runtimes.push(runtime);
  return runtime;
}

const named = (...names: readonly string[]): Pipelines => names.map((name) => ({ name, topic: name }));

function pipelinesOf(runtime: Runtime): string {
  return runtime.pipelines
    .status()
    .pipelines.map(({ name }) => name)
    .join(' ');
}

t('a configuration that one process applies runs in all', async () => {
  const [one, two] = [await begin('one', named('a')), await begin('two', named('a'))];
  await one.liveConfig.apply({ content: configOf('one', named('a', 'b')) });
  await eventually(() => two.liveConfig.condition.number === 2);
  assert.is(pipelinesOf(two), 'a b');
  await two.liveConfig.rollback(1);
  await eventually(() => pipelinesOf(one) === 'a');
  const history = await one.liveConfig.history();
  assert.equal(
    history.map(({ number, comment }) => `${number} ${comment}`),
    ['3 rollback to 1', '2 ', '1 start'],
  );
});

t('a process that starts with an earlier configuration runs the present one; a new one holds for all', async () => {
  const one = await begin('one', named('a'));
  await one.liveConfig.apply({ content: configOf('one', named('a', 'b')) });
  const two = await begin('two', named('a'));
  await eventually(() => pipelinesOf(two) === 'a b');
  assert.ok(lines.some((line) => /^two warn .* configuration 1, and 2 was applied since/.test(line)));
  const three = await begin('three', named('c'));
  await eventually(() => [one, two, three].every((runtime) => pipelinesOf(runtime) === 'c'));
});

t('a process that stops before it has followed a configuration reports no error', async () => {
  const [one, two] = [await begin('one', named('a')), await begin('two', named('a'))];
  const { liveConfig } = two;
  await two.stop();
  await one.liveConfig.apply({ content: configOf('one', named('a', 'b')) });
  await liveConfig.follow(Buffer.from(JSON.stringify(await one.liveConfig.entry(2))));
  assert.equal(
    lines.filter((line) => line.startsWith('two error')),
    [],
  );
});

t('a process that cannot run a configuration goes on with the last one, and every status says why', async () => {
  const [here, elsewhere] = ['here', 'elsewhere'].map((name) => join(directory.path, name));
  for (const path of [here, elsewhere]) mkdirSync(path ?? '');
  writeFileSync(join(here ?? '', 'own.mjs'), "export default { name: 'own', apply() {} };");
  const [one, two] = [await begin('one', named('a'), here), await begin('two', named('a'), elsewhere)];
  await one.liveConfig.apply({ content: { ...configOf('one', named('a', 'b')), plugins: ['./own.mjs'] } });
  const problem = await eventually(async () => {
    const found = (await one.processes()).find(({ name }) => name === 'two');
    return found?.report?.config.problem;
  });
  assert.match(String(problem), /cannot run configuration 2: .*own\.mjs/);
  assert.is(pipelinesOf(two), 'a');
  await one.liveConfig.apply({ content: configOf('one', named('c')) });
  await eventually(() => pipelinesOf(two) === 'c');
  // A process reports after it has applied a configuration.
  await eventually(async () => (await two.processes()).every(({ report }) => report?.config.number === 3));
  const last = (await two.processes()).map(({ name, report }) => `${name} ${JSON.stringify(report?.config)}`);
  assert.equal(last, ['one {"number":3,"problem":null}', 'two {"number":3,"problem":null}']);
});

t.run();
