/**
 * `npm run soak -- scale`: very many delayed events, and very many keys with state and a timer, under a heap of 256 MiB. Prints memory
 * and the time from `kill -9` to the first reply, at a tenth of the size and at the whole. Then the clock jumps a day ahead, and each
 * has to take effect once, through kills.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { isDeepStrictEqual } from 'node:util';

const PROGRAM = join(import.meta.dirname, 'scale-process.js');

interface Report {
  readonly seconds: number;
  readonly held: number;
  readonly sums: { readonly count: number } | null;
}

/** A process's last report, and what was measured from outside. */
interface Life extends Report {
  readonly peakMiB: number;
  /** When the report arrived, which is also when the process was killed. */
  readonly killedMs: number;
}

export async function scaleSoak({ events }: { readonly events: number }): Promise<string | null> {
  for (const kind of ['delayed', 'keys'] as const) {
    for (const count of [Math.ceil(events / 10), events]) {
      const failure = await playScale(kind, count, (line) => process.stdout.write(`${line}\n`));
      if (failure !== null) return failure;
    }
  }
  return null;
}

/** @returns what went wrong, or null */
export async function playScale(
  kind: 'delayed' | 'keys',
  count: number,
  print: (line: string) => void,
): Promise<string | null> {
  const directory = mkdtempSync(join(tmpdir(), 'tk-scale-'));
  const live = (life: string, isOver: (report: Report) => boolean = () => true): Promise<Life> =>
    liveUntil([directory, kind, life, String(count)], isOver);
  const what = `${count} ${kind === 'keys' ? 'keys with state and a timer' : 'delayed events'}`;
  try {
    const filled = await live('fill');
    const { killedMs, peakMiB, held } = await live('look');
    if (held !== count) return `${what}: ${held} were there after kill -9`;
    print(`${what}: stored in ${filled.seconds.toFixed(1)} s, with at most ${filled.peakMiB} MiB PSS`);
    print(`  first reply ${((killedMs - filled.killedMs) / 1000).toFixed(2)} s after kill -9, with ${peakMiB} MiB PSS`);
    for (const part of [1 / 3, 2 / 3]) await live('due', ({ sums }) => (sums?.count ?? 0) >= part * count);
    const { sums, peakMiB: dueMiB } = await live(
      'due',
      (report) => report.held === 0 && (report.sums?.count ?? 0) >= count,
    );
    const expected = { count, sum: (count * (count - 1)) / 2, squares: 0 };
    for (let number = 0; number < count; number += 1) expected.squares += (number * number) % 1_000_003;
    if (!isDeepStrictEqual(sums, expected))
      return `${what}: expected ${JSON.stringify(expected)}, found ${JSON.stringify(sums)}`;
    print(
      `  a day later each took effect once, through two more kills, with at most ${dueMiB} MiB PSS in the last third`,
    );
    return null;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Kills the process at the first report that is enough, or when its reports have stood still for a minute. */
export async function liveUntil(args: readonly string[], isOver: (report: Report) => boolean): Promise<Life> {
  const child = spawn(process.execPath, ['--max-old-space-size=256', PROGRAM, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const kill = (): void => void child.kill('SIGKILL');
  const ended = once(child, 'exit');
  process.on('exit', kill);
  let peakMiB = 0;
  const sample = (): void => {
    peakMiB = Math.max(peakMiB, pssMiB(child.pid));
  };
  const sampling = setInterval(sample, 500);
  try {
    let [last, same] = [-1, 0];
    for await (const line of createInterface({ input: child.stdout })) {
      const report: Report = JSON.parse(line);
      same = report.held === last ? same + 1 : 0;
      last = report.held;
      if (!isOver(report) && same <= 300) continue;
      sample();
      return { ...report, peakMiB, killedMs: performance.now() };
    }
    throw new Error(`the process ended by itself: ${args.join(' ')}`);
  } finally {
    clearInterval(sampling);
    kill();
    await ended;
    process.off('exit', kill);
  }
}

/** 0 where the system does not tell. */
function pssMiB(pid: number | undefined): number {
  try {
    return Math.round(Number(/^Pss: +(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1] ?? 0) / 1024);
  } catch {
    return 0;
  }
}
