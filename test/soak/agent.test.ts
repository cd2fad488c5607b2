// timeout: 1800s
/** examples/agent as its README says: copied out of the checkout, installed, type-checked and tested. */

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { executablePath } from '../page/looking.ts';
import { makeShop } from '../support/installed-shop.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('soak/agent', { timeoutMs: 900_000 });

const { project, run, install, remove } = makeShop('agent');
t.before(install);
t.after(remove);

t('it compiles in strict mode without casts', async () => {
  for (const name of readdirSync(project).filter((one) => one.endsWith('.ts'))) {
    const code = readFileSync(join(project, name), 'utf8').replace(/\/\*.*?\*\/|\/\/ .*$|^import .*|'.*?'/gm, '');
    assert.not.match(code, /\bas \w|\bany\b|\w![.;,)]/, name);
  }
  await run('npm', 'run', 'check');
});

/** The AI SDK's messages hold recursive JSON, which the type of a stored result must not expand for ever. */
const STORED_MESSAGES = `
import type { JSONValue, ToolModelMessage, generateText } from 'ai';
import { defineWorkflow } from 'threadkeeper/workflow';

declare const generated: Awaited<ReturnType<typeof generateText>>;
declare const column: JSONValue;

export default defineWorkflow({
  name: 'messages',
  version: 1,
  async run(_, { step }) {
    const json: JSONValue = await step('load', () => column);
    const stored = await step('ask', () => generated.response.messages);
    // The other messages may have bytes, which JSON does not keep.
    const results: ToolModelMessage[] = stored.filter((message) => message.role === 'tool');
    const role: (typeof stored)[number]['role'] = 'assistant';
    return { json, results, role };
  },
});
`;

t("a step may return the AI SDK's messages and JSON values", async () => {
  const file = join(project, 'stored-messages.ts');
  writeFileSync(file, STORED_MESSAGES);
  try {
    assert.match(await run('npm', 'run', 'check', '--', '--listFiles'), 'stored-messages.ts');
  } finally {
    rmSync(file);
  }
});

t('its own tests pass', async () => {
  assert.match(await run('npm', 'test'), /pass 6\n/);
});

t('in a browser, the screen ends with the stored answer after a reload, a stop, a deploy and a retry', async () => {
  if (executablePath === undefined)
    return console.log('soak/agent: skipped the browser, there is no Chromium (apt-get install chromium)');
  assert.match(await run('env', `CHROMIUM=${executablePath}`, 'npm', 'run', 'test:browser'), /pass 5\n/);
});

for (const seed of seedsToPlay(1)) {
  t(`200 turns outlast deploys, a rename, kills, a lost disk, a 429 and an erase (seed ${seed})`, async () => {
    assert.match(await run('env', `SEED=${seed}`, 'npm', 'run', 'test:faults'), /pass 1\n/);
  });
}

t.run();
