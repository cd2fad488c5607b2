/** What a program with handlers on worker threads costs at a restart, and while it is idle. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { hasOnlyLoopback } from '../support/loopback-only.ts';
import { end, type KeysServer, own } from './keys/sides.ts';
import type { BenchOptions } from './options.ts';
import { countWakeUps, cpuSeconds, rssMib } from './process-cost.ts';
import { restateSide } from './rivals/restate.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

interface Side {
  readonly name: string;
  /** Resolves after the first reply. */
  start(): Promise<Pick<KeysServer, 'pids' | 'stop'>>;
}

const ROWS = {
  ms: 'to the first reply, ms',
  cpuMs: 'CPU time until then, ms',
  rss: 'memory then, MiB (RSS)',
  idleRss: 'memory when idle, MiB (RSS)',
  wakeUps: 'wake-ups per second, idle',
};
type Sample = Partial<Record<string, number>>;

/** By then, `defineApp` has ended idle threads. */
const IDLE_AFTER_MS = 12_000;

export async function appStartTable(options: BenchOptions, pipelines: number): Promise<string> {
  const folder = mkdtempSync(join(options.directory, 'tk-bench-start-'));
  try {
    const results = sidesFor(options, folder, pipelines).map((side) => ({ side, samples: [] as Sample[] }));
    for (const { side } of results) await (await side.start()).stop();
    for (let left = pipelines === 1 ? options.repeats : 1; left > 0; left -= 1) {
      const idleSeconds = left === 1 && options.withLife ? options.seconds : 0;
      for (const { side, samples } of results) samples.push(await measure(side, idleSeconds));
    }
    const rows = Object.entries(ROWS).filter(([figure]) => figure in (results[0]?.samples.at(-1) ?? {}));
    return markdownTable([
      [
        pipelines === 1 ? 'a restart with one pipeline' : `with ${pipelines} pipelines`,
        ...results.map(({ side }) => side.name),
      ],
      ...rows.map(([figure, title]) => [
        title,
        ...results.map(({ samples }) => showSpread(spreadOf(samples.flatMap((sample) => sample[figure] ?? [])))),
      ]),
    ]);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function sidesFor({ sides, baseline, directory }: BenchOptions, folder: string, pipelines: number): readonly Side[] {
  const program = (name: string, checkout: string): Side => {
    const cwd = mkdtempSync(join(folder, 'app-'));
    writeProject(cwd, { checkout, pipelines });
    return { name, start: () => startProgram(cwd) };
  };
  const all: Side[] = [];
  if (sides !== 'theirs') all.push(program('`defineApp`', resolve(import.meta.dirname, '../../..')));
  if (baseline !== undefined) all.push(program('the baseline', resolve(baseline)));
  // Restate has no pipelines: all its handlers are functions of one process.
  if (sides === 'ours' || pipelines > 1 || !hasOnlyLoopback()) return all;
  const dataDir = mkdtempSync(join(folder, 'restate-'));
  return [
    ...all,
    { name: 'Restate', start: async () => (await restateSide(directory).start(dataDir, { key: 'a' }))[0] },
  ];
}

function writeProject(cwd: string, project: { checkout: string; pipelines: number }): void {
  mkdirSync(join(cwd, 'node_modules'), { recursive: true });
  symlinkSync(project.checkout, join(cwd, 'node_modules/threadkeeper'));
  const names = Array.from({ length: project.pipelines }, (_, index) => `counter-${index}`);
  for (const name of names) {
    const handler = `import { defineHandler } from 'threadkeeper/plugin';
      const handle = (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 });
      export default defineHandler({ name: '${name}', state: true, create: () => ({ handle }) });`;
    writeFileSync(join(cwd, `${name}.mjs`), handler);
  }
  const main = `import * as threadkeeper from 'threadkeeper';
    const names = ${JSON.stringify(names)}, fileOf = (name) => './' + name + '.mjs';
    const app = threadkeeper.defineApp({ handlers: names.map(fileOf) });
    process.once('SIGTERM', () => app.stop().then(() => process.exit()));
    console.log(await app.request(names[0], { type: 'add', partitionkey: 'a' }, { timeoutMs: 600000 }));`;
  writeFileSync(join(cwd, 'main.mjs'), main);
}

async function startProgram(cwd: string): ReturnType<Side['start']> {
  const child = spawn(process.execPath, ['main.mjs'], { cwd, stdio: ['ignore', 'pipe', 'inherit'] });
  own(child);
  await once(child.stdout, 'data');
  return { pids: [child.pid ?? 0], stop: () => end(child) };
}

async function measure(side: Side, idleSeconds: number): Promise<Sample> {
  const beganMs = performance.now();
  const { pids, stop } = await side.start();
  const sample: Sample = { ms: performance.now() - beganMs, cpuMs: cpuSeconds(pids) * 1000, rss: rssMib(pids) };
  if (idleSeconds > 0) {
    await delay(IDLE_AFTER_MS);
    sample.wakeUps = (await countWakeUps(pids, idleSeconds * 1000)) / idleSeconds;
    sample.idleRss = rssMib(pids);
  }
  await stop();
  return sample;
}
