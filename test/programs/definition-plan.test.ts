/** `config plan` speaks of a definition's steps and tables, and not of the entry that is made from it. */

import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { definitionText, makeProject } from '../support/threaded-project.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/definition-plan');

const count = `aggregate({ n: { by: 'count' } })`;
const BEFORE = `{
  const hits = from('hits').map((hit) => hit.site).keyBy((site) => site);
  hits.window({ days: {} }, { name: 'daily' }).${count}.keep({ name: 'days' });
  hits.scan((n) => n + 1, 0).keep({ name: 'all' });
}`;
const AFTER = `{
  const hits = from('hits').map((hit) => hit ?? {}).map((hit) => hit.site).keyBy((site) => site);
  hits.window({ days: {} }, { name: 'daily', early: true }).${count}.keep({ name: 'days', historyMs: 1e9 });
  hits.window({ sliding: { sizeMs: 1000 } }).${count}.keep({ name: 'now' });
}`;

t('a plan names the steps and tables that a deploy adds, removes or changes', async () => {
  const project = makeProject();
  const ensemble = { replicas: 1, clientPort: 0, dataDir: 'data' };
  const rc = JSON.stringify({ ensemble, propagator: 'log', pipelines: ['./site.mjs'] });
  project.write({ 'site.mjs': definitionText('site', BEFORE), 'rc.json': rc });
  const running = await startThreadkeeper(['rc.json'], { cwd: project.path });
  const type = async (...args: readonly string[]) =>
    (await typeCommand([...args, '--client-port', String(running.clientPorts[0])], { cwd: project.path })).stdout;
  const plan = (...flags: readonly string[]) => type('config', 'plan', ...flags);
  try {
    // Only stored state makes a refusal certain.
    await type('events', 'produce', 'hits', '--key', 'ada', '{"site":"blog"}');
    await eventually(async () => /^blog +1$/m.test(await type('events', 'state', 'site/all')));
    assert.match(await plan(), /:\n {2}nothing to do\n$/);
    project.write({ 'site.mjs': `${definitionText('site', BEFORE)}\nconst price = 2;` });
    assert.match(await plan(), /code of table site\/all has changed.*"threadkeeper events backfill site\/all"/);
    project.write({ 'site.mjs': definitionText('site', AFTER) });
    const lines = (await plan()).split('\n');
    assert.equal(lines.slice(1, 9), [
      '  change pipeline  site: its steps (the code of ./site.mjs, steps)',
      '    adds step map',
      '    adds step sliding',
      '    adds table site/now',
      '    removes step scan',
      '    removes table site/all',
      '    changes step daily',
      '    changes table site/days',
    ]);
    assert.match(lines.join('\n'), /warning: pipeline site: table site\/now gets the past by a backfill/);
    assert.match(lines.join('\n'), /table site\/days has changed, and is partial until a backfill/);
    assert.not.match(await plan('--json'), /pipelineSteps|operator|\.merged|holds it/);
    const withSecondScan = BEFORE.replace(/}$/, "hits.scan((n) => n + 2, 0).keep({ name: 'twice' }); }");
    project.write({ 'site.mjs': definitionText('site', withSecondScan) });
    const held = await plan();
    assert.match(held, /REFUSED .*would stop pipeline site: its scan steps have changed.*{ name: 'scan' }/);
    assert.not.match(held, 'backfill');
  } finally {
    await running.kill9();
    project.remove();
  }
});

t('an apply that would stop a definition changes nothing, and a rollback says that it restores no code', async () => {
  const project = makeProject();
  const counts = "const all = from('hits'); all.scan((n) => n + 1, 0).keep({ name: 'each' });";
  const total = "all.scan((n) => n + 2, 0).keep({ name: 'total' });";
  const rc = { ensemble: { replicas: 1, clientPort: 0, dataDir: 'data' }, pipelines: ['./site.mjs'] };
  project.write({ 'site.mjs': definitionText('site', `{ ${counts} }`), 'rc.json': JSON.stringify(rc) });
  const running = await startThreadkeeper(['rc.json'], { cwd: project.path });
  const type = (...args: readonly string[]) =>
    typeCommand([...args, '--client-port', String(running.clientPorts[0])], { cwd: project.path });
  const hit = async (count: number) => {
    await type('events', 'produce', 'hits', '--key', 'ada', '1');
    await eventually(async () =>
      new RegExp(`^ada +${count}$`, 'm').test((await type('events', 'state', 'site/each')).stdout),
    );
  };
  try {
    await hit(1);
    project.write({ 'site.mjs': definitionText('site', `{ ${counts} ${total} }`) });
    const refused = await type('config', 'apply');
    assert.is(refused.exitCode, 2);
    assert.match(refused.stdout, /REFUSED .* would stop pipeline site: its scan steps have changed/);
    await hit(2);

    project.write({ 'rc.json': JSON.stringify({ ...rc, strict: false }) });
    assert.is((await type('config', 'apply')).exitCode, 0);
    await type('events', 'produce', 'hits', '--key', 'ada', '1');
    await eventually(() => running.stderr.includes('the pipeline is blocked'));
    assert.match((await type('config', 'rollback', '1')).stdout, /restores settings, and not the code of site/);
    project.write({ 'site.mjs': definitionText('site', `{ ${counts} }`), 'rc.json': JSON.stringify(rc) });
    assert.is((await type('config', 'apply')).exitCode, 0);
    await hit(4);
  } finally {
    await running.kill9();
    project.remove();
  }
});

t.run();
