/** The log names what holds up a start, such as a `create` that waits for its own app. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mock } from 'node:test';
import { loadConfig } from '../../../../runtime/app/config/load.ts';
import { VirtualClock } from '../../../../runtime/app/testing.ts';
import { makeStep } from '../../../../runtime/pipelines/base/config/check-pipelines.ts';
import { mainThreadLoader } from '../../../../runtime/pipelines/base/plugins/plugin-loader.ts';
import { makeBench } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const t = suite('runtime/pipelines, a slow create');

t('only a create that has not settled is logged', async () => {
  const { context, lines } = makeBench();
  const timers = new Set<() => void>();
  const make = (create: () => Promise<unknown>) =>
    makeStep({ name: 'h', plugin: 'h', options: {}, recipe: { create } }, 'handler', context, (_, onTime) => {
      timers.add(onTime);
      return () => void timers.delete(onTime);
    });
  await Promise.allSettled([make(async () => ({})), make(() => Promise.reject(new Error('down')))]);
  void make(() => new Promise(() => {}));
  for (const onTime of [...timers]) onTime();
  assert.is(lines.length, 1);
  assert.match(lines.join(), /create has not returned.*its own app/);
});

const WAITS = "await new Promise((resolve) => process.emit('slow-start', resolve));";

for (const [file, code, named] of [
  ['rc.mjs', `${WAITS} export default {};`, /module .*rc\.mjs/],
  ['module.mjs', `${WAITS} export default { name: 'p', apply() {} };`, /module \.\/module\.mjs/],
  [
    'hook.mjs',
    `export default { name: 'p', apply: ({ hooks }) => hooks.init.tap(async () => { ${WAITS} }) };`,
    /hook init of plugin p/,
  ],
] as const)
  t(`a wait in ${file} is named every ten seconds, until it ends`, async () => {
    const folder = makeTemporaryDirectory('slow-start');
    writeFileSync(join(folder.path, file), code);
    const lines: string[] = [];
    const warn = (text: string): void => void lines.push(text);
    const loader = mainThreadLoader(folder.path, {
      clock: new VirtualClock(),
      random: () => 0,
      log: { info: warn, warn },
    });
    const waiting = new Promise<() => void>((resolve) => process.once('slow-start', resolve));
    mock.timers.enable({ apis: ['setTimeout'] });
    try {
      const starting =
        file === 'rc.mjs'
          ? loadConfig({ file, env: {}, cwd: folder.path, log: (_, text) => warn(text) })
          : loader.load(`./${file}`, undefined).then(() => loader.hooks.run('init', { pipelines: [] }));
      const letGo = await waiting;
      mock.timers.tick(10_000);
      mock.timers.tick(10_000);
      letGo();
      await starting;
      mock.timers.tick(10_000);
    } finally {
      mock.timers.reset();
      folder.remove();
    }
    assert.equal(
      lines.map((line) => /after (\d+) s/.exec(line)?.[1]),
      ['10', '20'],
    );
    for (const line of lines) assert.match(line, named);
  });

t.run();
