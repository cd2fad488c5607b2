/**
 * Run by the build, after `bundles.ts`: starts once, so that a checkout's first start finds V8's code (kit/code-cache.ts).
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '../../client/index.ts';
import { StandbyThreads } from '../../ensemble/replica/standby-threads.ts';
import { describeError } from '../../kit/logger.ts';
import { runStart } from '../cli/start.ts';
import { NOT_GIVEN, type StartOptions } from '../cli/start-arguments.ts';

const REPLICAS = 3;
const WITHIN_MS = 30_000;

async function startOnce(dataDir: string): Promise<void> {
  const options: StartOptions = { ...NOT_GIVEN, files: [], clientPort: 0, uiPort: 0, pipelines: false, dataDir };
  // A terminal would get a summary instead of the `ready` line.
  process.stdout.isTTY = false;
  const ready = new Promise<string>((resolve) => {
    console.log = resolve;
  });
  console.error = () => undefined;
  const ended: Promise<number> = runStart(options, new StandbyThreads({ count: REPLICAS, storage: 'files' }));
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
