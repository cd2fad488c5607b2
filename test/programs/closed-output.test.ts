/** An app whose stdout and stderr have lost their reader. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('programs/closed output');

/** It waits for its output, which would otherwise pile up in its thread. */
const HANDLER = `
import { defineHandler } from ${JSON.stringify(import.meta.resolve('threadkeeper/plugin'))};
export default defineHandler({ name: 'loud', create: (_, { log }) => ({ async handle() {
  log.info('a line');
  for (const stream of [process.stdout, process.stderr])
    await new Promise((resolve) => stream.write('x'.repeat(70_000), resolve));
  return { reply: 1 };
} }) });
`;
const PROGRAM = `
import { defineApp } from ${JSON.stringify(import.meta.resolve('threadkeeper'))};
const app = defineApp({ config: { pipelines: [{ name: 'p', topic: 'p', handler: { use: './loud.mjs', threads: 1 } }] } });
await app.erase('logs a line');
for (let n = 0; n < 6; n += 1) await app.request('p', { type: 'a', partitionkey: 'k' }, { timeoutMs: 120_000 });
await app.stop();
`;

for (const closed of ['stdout', 'stderr'] as const)
  t(`a closed ${closed} neither ends the app nor holds its threads' output`, async () => {
    const directory = makeTemporaryDirectory('closed-output');
    try {
      writeFileSync(join(directory.path, 'loud.mjs'), HANDLER);
      writeFileSync(join(directory.path, 'app.mjs'), PROGRAM);
      const child = spawn(process.execPath, ['app.mjs'], { cwd: directory.path, stdio: ['ignore', 'pipe', 'pipe'] });
      child[closed].destroy();
      const other = closed === 'stdout' ? child.stderr : child.stdout;
      const [output, [code]] = await Promise.all([text(other), once(child, 'exit')]);
      assert.is(code, 0, output.replace(/x{9,}/g, ''));
      assert.is(output.match(/stdout cannot be written/g)?.length ?? 0, closed === 'stdout' ? 1 : 0);
    } finally {
      directory.remove();
    }
  });

t.run();
