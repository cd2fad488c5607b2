/** Jobs that begin before their commits (E195, E196), in real processes: what they store, and what kills and stops do to them. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { loadOf } from '../bench/jobs/loads.ts';
import type { Figures, SideRequest } from '../bench/jobs/side.ts';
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
async function run<Printed>(program: string, argument: unknown): Promise<[Printed[], string | null]> {
  const holds = new URL('../support/long-holds.js', import.meta.url).href;
  const args = ['--import', holds, fileURLToPath(new URL(program, import.meta.url)), JSON.stringify(argument)];
  const child = spawn(process.execPath, args, { timeout: 120_000, killSignal: 'SIGKILL' });
  let [out, errors] = ['', ''];
  child.stdout.on('data', (text) => (out += text));
  child.stderr.on('data', (text) => (errors += text));
  const [code, signal] = await once(child, 'close');
  assert.ok(code === 0 || (signal !== null && !child.killed), `${code ?? signal}: ${errors}`);
  return [out.split('\n').flatMap((line) => (/^[{[]["{]/.test(line) ? JSON.parse(line) : [])), signal];
}

async function live(life: Omit<Life, 'dataDir'>) {
  const [lines, signal] = await run<Line>('../kills/eager-jobs-program.js', { ...life, dataDir: directory.path });
  const calls = lines.flatMap((line) => ('isEarly' in line ? line : []));
  const results = new Map(lines.flatMap((line) => ('result' in line ? [[line.key, line.result] as const] : [])));
  return { calls, results, signal };
}

const keys = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${prefix}${n}`);

t('each job keeps to its floor of records and bytes in the state topic', async () => {
  const side = { kind: 'checkout', path: resolve(import.meta.dirname, '../../..') } as const;
  const loads = ['flowing', 'paused', 'single', 'awaited'] as const;
  const request: SideRequest = { side, loads, scale: 0.12, withSize: false, directory: directory.path };
  const [figures] = await run<Figures>('../bench/jobs/side.js', request);
  assert.is(figures.length, loads.length);
  for (const { load, records = Infinity, bytes = Infinity } of figures) {
    const { floor } = loadOf(load);
    assert.ok(records >= 1 && records <= (floor?.records ?? 0), `${load}: ${records} records`);
    assert.ok(bytes <= (floor?.bytes ?? Infinity), `${load}: ${bytes} bytes`);
  }
});

t('a stop while jobs run before their commits repeats none of them', async () => {
  const all = keys('k', 300);
  const first = await live({ name: 'first', starts: all, awaits: [], endsAt: ['k40', 'stop'] });
  const second = await live({ name: 'second', starts: [], awaits: all });
  assert.equal([first.calls.find(({ key }) => key === 'k40')?.isEarly, second.calls.length > 0], [true, true]);
  assert.equal([...first.calls, ...second.calls].map(({ key }) => key).sort(), all.toSorted());
  assert.equal([second.results.get('k40'), second.results.size], ['first', all.length]);
});

t('a kill loses no job, and none runs again whose result a caller has got', async () => {
  const all = keys('k', 600);
  const first = await live({ name: 'first', starts: all, awaits: all, endsAt: ['k550', 'SIGKILL'] });
  const second = await live({ name: 'second', starts: [], awaits: all });
  assert.equal([first.signal, first.calls.find(({ key }) => key === 'k550')?.isEarly], ['SIGKILL', true]);
  assert.equal([second.results.get('k550'), second.results.size], ['second', all.length]);
  for (const [key, result] of first.results) assert.equal([result, second.results.get(key)], ['first', 'first'], key);
  for (const { key, isEarly } of second.calls) assert.equal([isEarly, second.results.get(key)], [false, 'second'], key);
});

t('a job that kills its process before its commit fails after seven kills, like a stored one', async () => {
  const life = { name: 'any', awaits: ['killer'], endsAt: ['killer', 'SIGKILL'] } as const;
  let last = await live({ ...life, starts: ['killer'] });
  assert.equal(last.calls, [{ key: 'killer', isEarly: true }]);
  let kills = 0;
  for (; last.signal !== null && kills < 12; kills += 1) last = await live({ ...life, starts: [] });
  assert.is(kills, 7);
  assert.match(last.results.get('killer') ?? '', /the process ended 2 times/);
});

t.run();
