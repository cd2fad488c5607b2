/**
 * Run by the build, behind `bundles.ts`: keeps the code that V8 makes of the bundles, from which every later start has it. A whole start
 * runs for that, because V8 compiles a function when it is first called.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connect } from '../../client/index.ts';
import { StandbyThreads, startThread } from '../../ensemble/replica/standby-threads.ts';
import { describeError } from '../../kit/logger.ts';
import { NOT_GIVEN, type StartOptions } from '../cli/start-arguments.ts';
import { START_BUNDLE } from '../cli/start-command.ts';

const REPLICAS = 3;
const WITHIN_MS = 30_000;

/** Older lines of Node.js cannot run the bundle of the main thread (start-command.ts). */
async function loadStart(): Promise<typeof import('../cli/start.ts')> {
  if (process.features.require_module !== true) return await import('../cli/start.ts');
  const { loadBundle } = createRequire(import.meta.url)('../../kit/load-bundle.cjs');
  return loadBundle(fileURLToPath(START_BUNDLE), true);
}

async function startOnce(dataDir: string): Promise<void> {
  const options: StartOptions = { ...NOT_GIVEN, files: [], clientPort: 0, uiPort: 0, pipelines: false, dataDir };
  const { runStart } = await loadStart();
  let started = 0;
  const start: typeof startThread = (data) => startThread({ ...data, keepsCode: ++started === 1 });
  // A terminal would get a summary instead of the `ready` line.
  process.stdout.isTTY = false;
  const ready = new Promise<string>((resolve) => {
    console.log = resolve;
  });
  console.error = () => undefined;
  const ended: Promise<number> = runStart(options, new StandbyThreads({ count: REPLICAS, storage: 'files', start }));
  const line = await Promise.race([ready, ended]);
  const [, ports] = /^ready ports=(\S+)/.exec(String(line)) ?? [];
  if (ports === undefined) throw new Error(`the start ended with ${line}`);
  const client = connect(ports.replace(/^|,/g, '$&127.0.0.1:'));
  await client.create('/built');
  await client.close();
  // On Windows a real signal would end the process at once.
  process.emit('SIGTERM', 'SIGTERM');
  await ended;
}

const directory = mkdtempSync(join(tmpdir(), 'threadkeeper-build-'));
process.chdir(directory);
process.once('exit', () => {
  // Windows does not remove the working directory.
  process.chdir(tmpdir());
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
});
// This start ignores the settings in your environment.
for (const name of Object.keys(process.env)) if (name.startsWith('THREADKEEPER_')) delete process.env[name];
try {
  const late = pause(WITHIN_MS).then(() => Promise.reject(new Error(`it took more than ${WITHIN_MS} ms`)));
  await Promise.race([startOnce(join(directory, 'data')), late]);
} catch (error) {
  // Each start then compiles its code.
  console.warn(`the build keeps no compiled code, and starts take longer: ${describeError(error)}`);
} finally {
  process.exit();
}
