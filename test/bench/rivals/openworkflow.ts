/**
 * OpenWorkflow on SQLite, as a side of the `commits` benchmark. As shipped, its worker and its callers poll, so
 * each run takes a second. Here the caller wakes the worker, and reads the result as soon as the run has returned.
 */

import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { type Call, resultBytesOf, type Side, type Work } from '../commits/works.ts';

const VERSION = '0.10.1';

interface ProvidedContext {
  readonly step: { run(options: { readonly name: string }, act: () => string): Promise<string> };
}

export function installOpenWorkflow(parent: string): Side {
  const prefix = join(parent, `tk-bench-openworkflow-${VERSION}`);
  const path = join(prefix, 'node_modules/openworkflow/dist');
  const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error', '--prefix', prefix];
  if (!existsSync(path))
    execFileSync('npm', ['install', ...flags, `openworkflow@${VERSION}`], { stdio: ['ignore', 2, 2] });
  return { kind: 'openworkflow', path };
}

/** For one caller. */
export async function openWorkflowCall(path: string, dataDir: string, { steps = 0 }: Work): Promise<Call> {
  const { OpenWorkflow } = await import(pathToFileURL(join(path, 'index.js')).href);
  const { BackendSqlite } = await import(pathToFileURL(join(path, 'sqlite.js')).href);
  const client = new OpenWorkflow({ backend: BackendSqlite.connect(join(dataDir, 'runs.db')) });
  const bytes = resultBytesOf(steps);
  let onReturn = (): void => {};
  const workflow = client.defineWorkflow({ name: 'run' }, async ({ step }: ProvidedContext) => {
    let sum = 0;
    for (let n = 0; n < steps; n += 1) sum += (await step.run({ name: `step ${n}` }, () => 'x'.repeat(bytes))).length;
    onReturn();
    return sum;
  });
  const worker = client.newWorker();
  return async () => {
    const returned = new Promise<void>((resolve) => (onReturn = resolve));
    const handle = await workflow.run({});
    while ((await worker.tick()) === 0) await nextTurn();
    await returned;
    await nextTurn();
    if ((await handle.result()) !== steps * bytes) throw new Error('a run has the wrong result');
  };
}
