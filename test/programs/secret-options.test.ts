/** An option that is declared with `secret()` is treated like a `password`, whatever its name and its kind of plugin. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineApp, start } from 'threadkeeper';
import { defineHandler, fields, secret, text } from 'threadkeeper/plugin';
import { APPLIED_PATH } from '../../runtime/app/config/live/config-history.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/secret options');

const project = makeTemporaryDirectory('secret-options');
const cwd = project.path;
t.after(() => project.remove());

const PLUGIN = `
import * as tk from '${import.meta.resolve('threadkeeper/plugin')}';
const { secret, text } = tk;
const options = tk.fields({
  region: text(),
  pin: secret(tk.number()),
  url: secret(text()),
  seed: tk.checked(secret(text()), (seed) => (seed.endsWith('!') ? 'no shouting' : null)),
  accounts: tk.list(tk.object({ code: tk.optional(secret(text())) })),
  salts: tk.record(secret(text())),
});
const stored = (_, { topic, eventLog }) => eventLog.topic(topic, {}, { from: 'start', prefetchBytes: 65536 });
export default tk.definePlugin({ name: 'shop', options, apply(host, own) {
  tk.defineGenerator({ name: 'source', options, async *generate() {} }).apply(host);
  tk.definePropagator({ name: 'carrier', options, create: stored }).apply(host);
  tk.defineOperator({ name: 'pass', options, stateless: true, create: () => ({ apply: () => [] }) }).apply(host);
  tk.defineHandler({ name: 'echo', options, create: (given) => ({ handle: () => ({ reply: [own, given] }) }) }).apply(host);
} });`;
const OPTIONS = {
  region: `north \${SEED}`,
  pin: 918273645,
  url: 'wss://hush.example',
  seed: `\${SEED}`,
  accounts: [{ code: 'hush-code' }],
  salts: { plain: 'hush-salt', long: `\${env:SEED}`, escaped: `$\${SEED}` },
};
const env = { SEED: `hush \${AGAIN}` };
const SECRETS = /hush|918273645/;

function configWith(options: object) {
  const step = (use: string) => ({ use, options });
  writeFileSync(join(cwd, 'shop.mjs'), PLUGIN);
  return {
    ensemble: { inMemory: true, clientPort: 0, replicas: 1 },
    plugins: [['./shop.mjs', OPTIONS] as const],
    topics: { in: { propagator: { use: 'carrier', options: OPTIONS } } },
    pipelines: [
      { name: 'flow', topic: 'in', generator: step('source'), operators: [step('pass')], to: 'out' },
      { name: 'echo', topic: 'out', handler: step('echo') },
    ],
  };
}

async function command(name: string, config: object) {
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
  return await runThreadkeeper(['config', name], { cwd, env });
}

t('a runtime fills them in once, neither shows nor stores them, and can roll back', async () => {
  const runtime = await start({ config: configWith(OPTIONS), cwd, env, log: () => {} });
  try {
    const { liveConfig } = runtime;
    await liveConfig.apply({ content: configWith({ ...OPTIONS, region: 'south' }) });
    await liveConfig.rollback(1);
    const filled = { ...OPTIONS, seed: env.SEED, salts: { plain: 'hush-salt', long: env.SEED, escaped: `\${SEED}` } };
    assert.equal(await runtime.request('out', { type: 'ask' }), [filled, filled]);
    const { data } = await runtime.client().getData(APPLIED_PATH);
    for (const seen of [JSON.stringify(liveConfig.inForce), String(data)]) {
      assert.match(seen, 'north');
      assert.not.match(seen, SECRETS);
    }
  } finally {
    await runtime.close();
  }
});

t('config print hides them, and so does an error about one', async () => {
  const { stdout } = await command('print', configWith(OPTIONS));
  assert.match(stdout, 'north');
  assert.not.match(stdout, SECRETS);
  const wrong = await command('lint', configWith({ ...OPTIONS, seed: 'hush!', salts: ['hush'] }));
  assert.match(wrong.stdout, 'seed: expected no shouting, found (hidden)');
  assert.not.match(wrong.stdout, SECRETS);
  const unset = await command('lint', configWith({ ...OPTIONS, seed: `\${NO_SEED}` }));
  assert.match(unset.stdout, /handler.options.seed: expected the environment variable NO_SEED/);
});

t('one whose variable is not set refuses the start', async () => {
  const config = configWith({ ...OPTIONS, seed: `\${SEED} \${NO_SEED}` });
  await assert.rejects(start({ config, cwd, env, log() {} }), /handler.options.seed: .*variable NO_SEED/);
});

t("config print hides all options of an app's own handler, until a start has told it which are secrets", async () => {
  const options = fields({ region: text(), code: secret(text()) });
  const handlers = [defineHandler({ name: 'own', options, create: () => ({ handle() {} }) })];
  const pipelines = [{ name: 'own', handler: { options: { region: 'north', code: 'hush' } } }];
  const config = { ensemble: { dataDir: join(cwd, 'data') }, pipelines };
  const before = await command('print', config);
  assert.not.match(before.stdout, /north|hush/);
  assert.match(before.stderr, 'the options of own are hidden');
  const app = defineApp({ handlers, config, log: () => {} });
  await app.start();
  await app.stop();
  const { stdout } = await command('print', config);
  assert.equal(JSON.parse(stdout).pipelines[0].handler.options, { region: 'north', code: '(hidden)' });
});

t.run();
