import { HookTable } from '../../../../../../core/hooks/plugin-hooks.ts';
import { PluginError } from '../../../../../../core/kit/errors.ts';
import { VirtualClock } from '../../../../../../runtime/app/testing.ts';
import { PLUGIN_DEADLINES_MS, pluginDeadline } from '../../../../../../runtime/pipelines/base/plugins/plugin-loader.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const deadline = suite('runtime/pipeline/plugin-deadline');

function table() {
  const clock = new VirtualClock();
  const reported: PluginError[] = [];
  return { clock, reported, hooks: new HookTable((error) => reported.push(error), pluginDeadline(clock)) };
}

const FOR_EVER = new Promise<never>(() => {});

deadline('a plugin that hangs in its start hook is named, and the start fails', async () => {
  const { clock, hooks } = table();
  hooks.tapsFor('slow').start.tap(() => FOR_EVER);
  const failure = assert.rejects(hooks.run('start', { pipelines: [] }), PluginError);
  await clock.advance(PLUGIN_DEADLINES_MS.start);
  const { plugin, hook, message } = await failure;
  assert.equal([plugin, hook], ['slow', 'start']);
  assert.match(message, /did not finish within 30000 ms/);
});

deadline('a plugin that hangs in its drain hook is reported, and the others are drained', async () => {
  const { clock, hooks, reported } = table();
  const drained: string[] = [];
  hooks.tapsFor('slow').drain.tap(() => FOR_EVER);
  hooks.tapsFor('next').drain.tap(() => void drained.push('next'));
  const run = hooks.run('drain', { pipelines: [] });
  await clock.advance(PLUGIN_DEADLINES_MS.drain);
  await run;
  assert.equal(drained, ['next']);
  assert.equal(
    reported.map(({ plugin, hook }) => [plugin, hook]),
    [['slow', 'drain']],
  );
});

deadline('a hook that ends in time leaves no timer behind', async () => {
  const { clock, hooks } = table();
  const timers: AbortSignal[] = [];
  const wait = clock.wait.bind(clock);
  clock.wait = (ms, signal) => {
    timers.push(signal);
    return wait(ms, signal);
  };
  hooks.tapsFor('quick').init.tap(async () => {});
  await hooks.run('init', { pipelines: [] });
  assert.equal(
    timers.map(({ aborted }) => aborted),
    [true],
  );
});

deadline('health is what plugins report; a throw or a timeout counts as failing', async () => {
  const { clock, hooks } = table();
  hooks.tapsFor('well').health.tap(() => ({ state: 'ok' }));
  hooks.tapsFor('ill').health.tap(async () => ({ state: 'degraded', detail: 'two of three are away' }));
  hooks.tapsFor('broken').health.tap(() => {
    throw new Error('no idea');
  });
  hooks.tapsFor('silent').health.tap(() => FOR_EVER);
  const health = hooks.health();
  await clock.advance(PLUGIN_DEADLINES_MS.health);
  assert.equal(await health, [
    { plugin: 'well', state: 'ok' },
    { plugin: 'ill', state: 'degraded', detail: 'two of three are away' },
    { plugin: 'broken', state: 'failing', detail: 'plugin broken failed in health: no idea' },
    { plugin: 'silent', state: 'failing', detail: 'plugin silent failed in health: it did not finish within 1000 ms' },
  ]);
});

deadline.run();
