/** What a start costs: of an app with one pipeline and with many, and of an ensemble until its first acknowledged write. */

import { spawnSync } from 'node:child_process';
import { canIsolate, hasOnlyLoopback, rerunIsolated } from '../support/loopback-only.ts';
import { appStartTable } from './app-start.ts';
import { conditions, showConditions } from './conditions.ts';
import { firstAcknowledgedWrite } from './first-write.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { installRestate } from './rivals/restate.ts';
import { launchThreadkeeper } from './sides/threadkeeper.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

export async function startBench(options: BenchOptions): Promise<void> {
  if (options.sides !== 'ours' && !hasOnlyLoopback()) {
    if (!canIsolate())
      process.stderr.write('Restate is left out: `unshare` and `ip` cannot create a network namespace\n');
    else {
      installRestate(options.directory);
      process.exit(rerunIsolated());
    }
  }
  const tables = {
    one: () => appStartTable(options, 1),
    many: () => appStartTable(options, options.isQuick ? 10 : 200),
    ensemble: () => ensembleTable(options),
  };
  const parts = ['## Start', showConditions(conditions(options.directory))];
  for (const [name, table] of Object.entries(tables)) if (name.includes(options.only)) parts.push(await table());
  const text = parts.join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('start', text);
}

async function ensembleTable(options: BenchOptions): Promise<string> {
  const taken = conditions(options.directory);
  const readyMs: number[] = [];
  const firstWriteMs: number[] = [];
  const emptyMs: number[] = [];
  for (let run = 0; run < options.repeats; run++) {
    const beganAtMs = performance.now();
    spawnSync(process.execPath, ['-e', '0']);
    emptyMs.push(performance.now() - beganAtMs);
    // Separate starts: knocking for the first write takes CPU from the very start that `ready` measures.
    const quiet = await launchThreadkeeper(options.directory, []);
    readyMs.push((await quiet.readyLine).atMs - quiet.launchedAtMs);
    await quiet.close();
    const knocked = await launchThreadkeeper(options.directory, []);
    firstWriteMs.push((await firstAcknowledgedWrite(knocked)) - knocked.launchedAtMs);
    await knocked.close();
  }
  writeSamples('start', { conditions: taken, emptyMs, readyMs, firstWriteMs });
  return [
    `- ${options.repeats} starts of each kind, three durable replicas on an empty directory`,
    markdownTable([
      ['from the start of the process, ms', 'Threadkeeper'],
      ['an empty Node process, to its end', showSpread(spreadOf(emptyMs))],
      ['to the line `ready`', showSpread(spreadOf(readyMs))],
      ['to the first acknowledged write', showSpread(spreadOf(firstWriteMs))],
    ]),
  ].join('\n\n');
}
