import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { printConfig } from '../../../../../runtime/cli/config/print.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const config = suite('runtime/cli/config');

const directory = makeTemporaryDirectory('cli-config');
config.after(() => directory.remove());

/** What it printed on either stream, and its exit code. */
async function run(content: string, origins: boolean): Promise<{ readonly code: number; readonly printed: string }> {
  const file = join(directory.path, 'rc.json');
  writeFileSync(file, content);
  const { log, error } = console;
  let printed = '';
  const capture = (text: string): void => {
    printed += `${text}\n`;
  };
  console.log = capture;
  console.error = capture;
  try {
    return { code: await printConfig([file], { origins }), printed };
  } finally {
    console.log = log;
    console.error = error;
  }
}

config('prints the effective configuration as JSON', async () => {
  const { code, printed } = await run('{"ensemble":{"replicas":5}}', false);
  assert.is(code, 0);
  assert.is(JSON.parse(printed).ensemble.replicas, 5);
});

config('prints the origin of each value', async () => {
  const { code, printed } = await run('{"ensemble":{"replicas":5}}', true);
  assert.is(code, 0);
  assert.match(printed, /^ensemble\.replicas = 5 {2}\(.*rc\.json\)$/m);
  assert.match(printed, /^ensemble\.snapCount = 100000 {2}\(default\)$/m);
});

config('a configuration error has exit code 2, and names file, key and what was expected', async () => {
  const { code, printed } = await run('{"ensemble":{"replicas":0}}', false);
  assert.is(code, 2);
  assert.match(printed, /rc\.json: ensemble\.replicas: expected a whole number of 1 to 15, found 0/);
});

config.run();
