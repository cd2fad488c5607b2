/**
 * What kills and stops do to short jobs, in real processes. Most begin before their commits (E195, E196), but the machine's speed
 * decides that. eager-starts.test.ts, world/splits and world/job-cost check the path and its cost, on simulated clocks.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Life, Line } from '../kills/eager-jobs-program.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/eager tasks');
let directory: TemporaryDirectory;
t.before.each(() => {
  directory = makeTemporaryDirectory('eager-tasks');
});
t.after.each(() => directory.remove());

/** @returns the lines of JSON that the program has printed, and the signal that has ended it */
async function run(life: Life): Promise<[Line[], string | null]> {
  const args = [fileURLToPath(new URL('../kills/eager-jobs-program.js', import.meta.url)), JSON.stringify(life)];
  const child = spawn(process.execPath, args, { timeout: 120_000, killSignal: 'SIGKILL' });
  let [out, errors] = ['', ''];
  child.stdout.on('data', (text) => (out += text));
  child.stderr.on('data', (text) => (errors += text));
  const [code, signal] = await once(child, 'close');
  assert.ok(code === 0 || (signal !== null && !child.killed), `${code ?? signal}: ${errors}`);
  return [out.split('\n').flatMap((line) => (line.startsWith('{"') ? JSON.parse(line) : [])), signal];
}

async function live(life: Omit<Life, 'dataDir'>) {
  const [lines, signal] = await run({ ...life, dataDir: directory.path });
  const calls = lines.flatMap((line) => ('result' in line ? [] : line.key));
  const results = new Map(lines.flatMap((line) => ('result' in line ? [[line.key, line.result] as const] : [])));
  return { calls, results, signal };
}

const keys = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${prefix}${n}`);

t('a stop while short jobs run repeats none of them', async () => {
  const all = keys('k', 300);
  const first = await live({ name: 'first', starts: all, awaits: [], endsAt: ['k40', 'stop'] });
  const second = await live({ name: 'second', starts: [], awaits: all });
  assert.equal([...first.calls, ...second.calls].sort(), all.toSorted());
  assert.equal([second.results.get('k40'), second.results.size], ['first', all.length]);
});

t('a kill loses no job, and none runs again whose result a caller has got', async () => {
  const all = keys('k', 600);
  const first = await live({ name: 'first', starts: all, awaits: all, endsAt: ['k550', 'SIGKILL'] });
  const second = await live({ name: 'second', starts: [], awaits: all });
  assert.is(first.signal, 'SIGKILL');
  assert.equal([second.results.get('k550'), second.results.size], ['second', all.length]);
  for (const [key, result] of first.results) assert.equal([result, second.results.get(key)], ['first', 'first'], key);
  for (const key of second.calls) assert.is(second.results.get(key), 'second', key);
});

t('a job that kills its process at once fails after seven kills', async () => {
  const life = { name: 'any', awaits: ['killer'], endsAt: ['killer', 'SIGKILL'] } as const;
  let last = await live({ ...life, starts: ['killer'] });
  assert.equal(last.calls, ['killer']);
  let kills = 0;
  for (; last.signal !== null && kills < 12; kills += 1) last = await live({ ...life, starts: [] });
  assert.is(kills, 7);
  assert.match(last.results.get('killer') ?? '', /the process ended 2 times/);
});

t.run();
