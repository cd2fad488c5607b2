/**
 * `threadkeeper warm-cache`: fills the code cache (kit/code-cache.ts), for an image that cannot write it later. V8 compiles a function
 * at its first call, so this runs a small app and then `start`, in a temporary folder. It reads none of your code or settings.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '../../core/kit/errors.ts';
import { CodeCache } from '../kit/code-cache.ts';
import { packageUrl } from '../kit/own-files.ts';
import { ExitCode } from './base/exit-code.ts';
import type { CacheFact } from './doctor-findings.ts';

/** An image for another processor may be built in an emulator. */
const WITHIN_MS = 120_000;

/** Your own modules in NODE_OPTIONS, such as an agent for tracing. The temporary folder would not find them. */
const PRELOADS = /(?<!\S)(?:-r|--require|--import|--(?:experimental-)?loader)[= ]+(?:"[^"]*"|\S+)/g;

const urlOf = (path: string): string => packageUrl(`dist/${path}`).href;
const PACK = fileURLToPath(urlOf('packed/runtime/kit/library.pack'));
const BUNDLE = fileURLToPath(urlOf('packed/runtime/ensemble/replica/replica-thread.bundle'));
const START = ['start', '--no-pipelines', '--client-port', '0', '--ui-port', '0', '--data-dir', 'ensemble'];

const HANDLERS = `
import { defineJob, defineWorkflow } from "${urlOf('packed/plugins/workflow/index.js')}";
export const job = defineJob({ name: 'job', run: ({ data }) => data });
export const workflow = defineWorkflow({ name: 'workflow', version: 1, run: (_, { step }) => step('one', () => 1) });
export const threaded = defineJob({ name: 'threaded', file: import.meta.url, threads: 1, run: ({ data }) => data });`;

/** It starts twice, because most starts find data, which takes other code. */
const APP = `
import { defineApp } from "${urlOf('packed/runtime/app/index.js')}";
import { runsOf } from "${urlOf('packed/plugins/workflow/index.js')}";
import * as defined from './handlers.mjs';
const handlers = Object.values(defined);
for (const round of [1, 2]) {
  const app = defineApp({ handlers, config: { ensemble: { dataDir: 'app' } } });
  for (const handler of handlers) {
    const runs = runsOf(app, handler);
    await runs.result((await runs.start({ round })).key, { timeoutMs: ${WITHIN_MS} });
  }
  await app.stop();
}`;

/** Prints nothing if it succeeds. */
export async function runWarmCache(): Promise<ExitCode> {
  try {
    accessSync(dirname(PACK), constants.W_OK);
    await runSamples();
    if (!lookAtCache().isFilled) throw new Error('nothing was saved. The cache needs Node.js, and 10 MB of disk space');
    return ExitCode.ok;
  } catch (error) {
    console.error(`cannot fill the code cache, so starts take longer: ${messageOf(error)}`);
    return ExitCode.failure;
  }
}

/** For this version of Node.js, with its flags. */
export function lookAtCache(): CacheFact {
  const isFilled =
    CodeCache.has(BUNDLE, BUNDLE) && CodeCache.has(`${PACK}.main`, urlOf('runtime/app/assembly/runtime.js'));
  try {
    accessSync(dirname(PACK), constants.W_OK);
    return { isFilled, isWritable: true };
  } catch {
    return { isFilled, isWritable: false };
  }
}

async function runSamples(): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'threadkeeper-cache-'));
  try {
    // The search for a configuration ends here.
    writeFileSync(join(folder, '.threadkeeperrc.json'), '{ "pipelines": [] }');
    writeFileSync(join(folder, 'handlers.mjs'), HANDLERS);
    writeFileSync(join(folder, 'app.mjs'), APP);
    await runNode(folder, ['app.mjs']);
    await runNode(folder, [fileURLToPath(urlOf('packed/runtime/cli/dispatch.js')), ...START]);
  } finally {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Runs a program until it ends, and stops it if it prints `ready`. */
async function runNode(cwd: string, args: readonly string[]): Promise<void> {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('THREADKEEPER_')));
  env.NODE_OPTIONS = env.NODE_OPTIONS?.replace(PRELOADS, '');
  const child = spawn(process.execPath, [...process.execArgv, ...args], {
    cwd,
    env,
    timeout: WITHIN_MS,
    killSignal: 'SIGKILL',
  });
  let output = '';
  const onOutput = (bytes: Buffer): void => {
    output += bytes;
    if (!child.killed && /^ready /m.test(output)) child.kill('SIGTERM');
  };
  child.stdout.on('data', onOutput);
  child.stderr.on('data', onOutput);
  const [code, signal] = await once(child, 'close');
  // On Windows, that signal ends a process at once.
  if (code !== 0 && signal !== 'SIGTERM') throw new Error(`a trial start ended with ${code ?? signal}\n${output}`);
}
