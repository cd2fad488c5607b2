/** Plugin modules that are edited while events flow, each in its own directory. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Plan } from '../../../../../../core/events/plan/plan.ts';
import { PluginError } from '../../../../../../core/kit/errors.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { loadWithoutLog, type PipelinesUnderTest, startTestPipelines } from '../../../../../support/pipelines.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('runtime/pipeline/operations/reload/edited code');

const temporary = makeTemporaryDirectory('edited-code');
let directory = '';
let tests = 0;
let running: PipelinesUnderTest | null = null;
t.before.each(() => {
  tests += 1;
  directory = join(temporary.path, String(tests));
  mkdirSync(directory);
});
t.after.each(async () => {
  await running?.pipelines.close();
  running = null;
});
t.after(() => temporary.remove());

function write(name: string, text: string): string {
  const path = join(directory, name);
  writeFileSync(path, text);
  return path;
}

/** A handler that writes a text into the znode /said. */
function saying(text: string, head = ''): string {
  return `${head}
    const handle = () => ({ znodes: [{ type: 'put', path: '/said', data: ${text} }] });
    export default { name: 'sayer', apply: ({ hooks }) => hooks.handler.for('sayer').tap(() => ({ create: () => ({ handle }) })) };`;
}

/** A handler of the same name that cannot be created. */
const MAKES_NOTHING = `export default { name: 'sayer', apply: ({ hooks }) => hooks.handler.for('sayer').tap(() => ({
  create() { throw new Error('no database'); } })) };`;

async function begin(pipelines: readonly unknown[], plugins: readonly unknown[] = []): Promise<PipelinesUnderTest> {
  running = await startTestPipelines({ pipelines, plugins });
  return running;
}

/** Reloads the same configuration. */
async function reload({ pipelines }: PipelinesUnderTest): Promise<Plan> {
  return (await pipelines.reload({ wanted: pipelines.config })).plan;
}

/** What the handler writes for another event. */
async function said(under: PipelinesUnderTest): Promise<string | null> {
  const handled = (): number => under.pipelines.status().pipelines.reduce((sum, one) => sum + one.handled, 0);
  const before = handled();
  await under.pipelines.publish('t', [{ type: 'x' }]);
  await eventually(() => handled() > before);
  return under.znodes.text('/said');
}

for (const threads of [0, 1]) {
  const where = threads === 0 ? 'on the main thread' : 'on the pool';

  t(`an edited handler is replaced ${where}, and a pipeline that does not use it keeps running`, async () => {
    const use = write('sayer.mjs', saying("'one'"));
    const under = await begin([
      { name: 'p', topic: 't', handler: { use, threads } },
      { name: 'other', topic: 'o', handler: { use: 'log', threads: 0 } },
    ]);
    assert.is(await said(under), 'one');
    assert.equal((await reload(under)).steps, []);
    write('sayer.mjs', saying("'two'"));
    const steps = [
      { type: 'change-pipeline', pipeline: 'p', stages: ['sink'], moves: false, keys: [`the code of ${use}`] },
    ];
    assert.equal((await under.pipelines.plan(under.pipelines.config)).steps, steps);
    assert.is(await said(under), 'one');
    const plan = await reload(under);
    assert.equal([plan.steps, plan.untouched], [steps, ['other']]);
    assert.is(await said(under), 'two');
    assert.equal((await under.pipelines.plan(under.pipelines.config)).steps, []);
  });

  t(`files that the module imports count as its code ${where}, CommonJS and JSON too`, async () => {
    write('text.mjs', "import { name } from './name.cjs'; export const text = 'hello ' + name;");
    write('name.cjs', "exports.name = require('./names.json').first;");
    write('names.json', '{ "first": "Ada" }');
    const use = write('sayer.mjs', saying('text', "import { text } from './text.mjs';"));
    const under = await begin([{ name: 'p', topic: 't', handler: { use, threads } }]);
    assert.is(await said(under), 'hello Ada');
    write('names.json', '{ "first": "Grace" }');
    await reload(under);
    assert.is(await said(under), 'hello Grace');
    write('text.mjs', "import { name } from './name.cjs'; export const text = 'bye ' + name;");
    await reload(under);
    assert.is(await said(under), 'bye Grace');
  });

  t(`code that does not load, or defines no step, leaves the old version running ${where}`, async () => {
    const use = write('sayer.mjs', saying("'old'"));
    const under = await begin([{ name: 'p', topic: 't', handler: { use, threads } }]);
    const broken = [
      'export default {',
      "throw new Error('no database');",
      "import 'no-such-package';",
      "export default { name: 'sayer', apply() {} };",
      MAKES_NOTHING,
    ];
    for (const text of broken) {
      write('sayer.mjs', text);
      await assert.rejects(reload(under), Error);
      assert.is(await said(under), 'old', text);
    }
    write('sayer.mjs', saying("'new'"));
    await reload(under);
    assert.is(await said(under), 'new');
  });
}

t('if one module defines the generator and the handler of a pipeline, both are replaced', async () => {
  const code = (text: string) => `
    async function* generate() { for (let index = 0; ; index += 1) { yield { type: 'x', data: '${text}' }; await new Promise((go) => setTimeout(go, 1)); } }
    const step = (make) => () => ({ create: () => make });
    export default { name: 'all', apply({ hooks: { generator, operator, handler } }) {
      generator.for('all').tap(() => ({ create: generate }));
      handler.for('all').tap(step({ handle: ({ data }) => ({ znodes: [{ type: 'put', path: '/said', data: data + ' ${text}' }] }) }));
    } };`;
  const use = write('all.mjs', code('old'));
  const under = await begin([{ name: 'p', topic: 't', generator: { use }, handler: { use, threads: 0 } }]);
  await eventually(() => under.znodes.text('/said') === 'old old');
  write('all.mjs', code('new'));
  const [step] = (await reload(under)).steps;
  assert.equal(step?.type === 'change-pipeline' ? step.stages : [], ['source', 'sink']);
  await eventually(() => under.znodes.text('/said') === 'new new');
});

t('an unchanged module stays the same, and keeps its state', async () => {
  write('count.mjs', 'export const count = { value: 0 };');
  const importing = "import { count } from './count.mjs'; const next = () => String((count.value += 1));";
  const use = write('sayer.mjs', saying("'one ' + next()", importing));
  const under = await begin([{ name: 'p', topic: 't', handler: { use, threads: 0 } }]);
  assert.is(await said(under), 'one 1');
  write('sayer.mjs', saying("'two ' + next()", importing));
  await reload(under);
  assert.is(await said(under), 'two 2');
});

t('a thread that starts after an edit runs the code that its pipeline started with', async () => {
  write('text.cjs', "exports.text = require('./word.cjs');");
  write('word.cjs', "module.exports = 'old';");
  const exit = "import { text } from './text.cjs'; import { existsSync, rmSync } from 'node:fs';";
  const flag = JSON.stringify(join(directory, 'exit'));
  const use = write('sayer.mjs', saying(`(existsSync(${flag}) && (rmSync(${flag}), process.exit(1)), text)`, exit));
  const under = await begin([{ name: 'p', topic: 't', handler: { use, threads: 1 } }]);
  assert.is(await said(under), 'old');
  write('word.cjs', "module.exports = 'new';");
  write('exit', '');
  assert.is(await said(under), 'old');
  assert.is(under.pipelines.status().pipelines[0]?.threadRestarts, 1);
});

t('a handler on the pool keeps running without its files if its replacement cannot be created', async () => {
  write('text.mjs', "export const text = 'old';");
  const old = write('old.mjs', saying('text', "import { text } from './text.mjs';"));
  const under = await begin([{ name: 'p', topic: 't', handler: { use: old, threads: 1 } }]);
  assert.is(await said(under), 'old');
  for (const name of ['old.mjs', 'text.mjs']) rmSync(join(directory, name));
  const inline = {
    pipelines: [{ name: 'p', topic: 't', handler: { use: write('new.mjs', MAKES_NOTHING), threads: 1 } }],
  };
  const { config: wanted } = await loadWithoutLog(inline, directory);
  await assert.rejects(under.pipelines.reload({ wanted }), /no database/);
  assert.is(await said(under), 'old');
});

t('a failed import is tried again, even if the file has not changed', async () => {
  const use = write('sayer.mjs', saying("'old'"));
  const under = await begin([{ name: 'p', topic: 't', handler: { use, threads: 0 } }]);
  write('sayer.mjs', saying('text', "import { text } from 'late-package';"));
  await assert.rejects(reload(under), PluginError);
  const folder = join(directory, 'node_modules', 'late-package');
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'package.json'), '{ "name": "late-package", "type": "module", "exports": "./index.js" }');
  writeFileSync(join(folder, 'index.js'), "export const text = 'from the package';");
  await reload(under);
  assert.is(await said(under), 'from the package');
});

t('a replaced plugin is stopped once, after the new one has started', async () => {
  const heard: string[] = [];
  Object.assign(globalThis, { heardByEditedCode: heard });
  const plugin = (text: string) => `
    const hear = (what) => void globalThis.heardByEditedCode.push('${text} ' + what);
    export default { name: 'sayer', apply({ hooks }) {
      hooks.init.tap(() => hear('init'));
      hooks.handled.tap(() => hear('handled'));
      hooks.stop.tap(() => hear('stop'));
      hooks.handler.for('sayer').tap(() => ({ create: () => ({ handle: () => ({ znodes: [{ type: 'put', path: '/said', data: '' }] }) }) }));
    } };`;
  const use = write('sayer.mjs', plugin('old'));
  const under = await begin([{ name: 'p', topic: 't', handler: { use, threads: 0 } }]);
  await said(under);
  write('sayer.mjs', plugin('new'));
  await reload(under);
  await said(under);
  await under.pipelines.close();
  assert.equal(heard, ['old init', 'old handled', 'new init', 'old stop', 'new handled', 'new stop']);
});

t('edited code of listed plugins and of propagators needs a restart, and the plan says so', async () => {
  const audit = write('audit.mjs', "export default { name: 'audit', apply() {} };");
  const under = await begin([{ name: 'p', topic: 't', handler: { use: 'log', threads: 0 } }], [audit]);
  write('audit.mjs', "export default { name: 'audit', apply() {} }; // edited");
  const { steps, restart } = await under.pipelines.plan(under.pipelines.config);
  assert.equal([steps, restart], [[], [`the code of ${audit}`]]);
  assert.equal((await reload(under)).steps, []);
});

t('a handler whose file was moved, but not renamed, replaces the old one', async () => {
  const under = await begin([{ name: 'p', topic: 't', handler: { use: write('a.mjs', saying("'a'")), threads: 0 } }]);
  const use = write('b.mjs', saying("'b'"));
  rmSync(join(directory, 'a.mjs'));
  const inline = { pipelines: [{ name: 'p', topic: 't', handler: { use, threads: 0 } }] };
  const { config: wanted } = await loadWithoutLog(inline, directory);
  await under.pipelines.reload({ wanted });
  assert.is(await said(under), 'b');
});

t.run();
