/** `scan().keep()` on a backlog with 0, 1 and 2 threads, with a light step and with one of 50 µs. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import type { Task } from './step-threads/definition.ts';
import { roundsFor } from './step-threads/work.ts';
import type { Figures } from './streams/contracts.ts';
import { inTurns, type NextTurn, runSide } from './streams/turns.ts';

const AIMS = `Aims: two threads run the step of 50 µs 1.6 times as fast as none, and the light one no slower.
The app's thread then takes 2 µs for each event, the host's p99 is under 5 ms, and a thread adds 40 MiB.`;

export async function stepThreadsBench({ directory, sizes, repeats, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const bids = Math.max(...sizes);
  const loads = [
    { title: 'a light step', work: 0, bids },
    { title: 'a step of 50 µs', work: roundsFor(50), bids: Math.ceil(bids / 4) },
  ];
  const sides = [0, 1, 2].map((threads) => ({ threads, figures: {} as Figures }));
  for (const load of loads) {
    await inTurns(
      sides.map(({ threads, figures }) => async (nextTurn) => {
        Object.assign(figures, await measure({ ...load, threads, repeats, directory }, nextTurn));
      }),
    );
  }
  const rowOf = (title: string) => [title, ...sides.map(({ figures }) => showSpread(spreadOf(figures[title] ?? [])))];
  const rows = Object.keys(sides.at(-1)?.figures ?? {}).map(rowOf);
  const table = markdownTable([['', ...sides.map(({ threads }) => `threads: ${threads}`)], ...rows]);
  const text = ['## Streams on threads', showConditions(taken), table].join('\n\n');
  process.stdout.write(`${text}\n\n${AIMS}\n`);
  if (record) recordSection('step-threads', text);
}

async function measure(task: Task, nextTurn: NextTurn): Promise<Figures> {
  const directory = mkdtempSync(join(task.directory, 'threadkeeper-step-threads-'));
  process.env.STEP_THREADS_TASK = JSON.stringify({ ...task, directory });
  try {
    return JSON.parse(await runSide(process.execPath, [join(import.meta.dirname, 'step-threads/side.js')], nextTurn));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
