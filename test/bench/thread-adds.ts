/**
 * Adds jobs to a paused queue, with and without `ownThread`. Each figure is the median of the repeats, each in a process of its own.
 *
 *     node dist/test/bench/thread-adds.js [--jobs 10000] [--at-once 100,500,10000] [--repeats 1]
 */

import { parseArgs } from 'node:util';
import { makePageProject } from '../support/page-files.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

/** Each round waits for a sync, so small rounds get fewer jobs. */
const ROUNDS_MAX = 1000;

const APP = `import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
const mail = defineJob({ name: 'mail', run: () => {} });
export const app = defineApp({ ownThread: process.argv[2] === 'own' && import.meta.url, handlers: [mail] });
export const mails = runsOf(app, mail);`;

const MAIN = `import { app, mails } from './app.mjs';
const [jobs, atOnce] = process.argv.slice(3).map(Number);
await mails.result((await mails.start({})).key);
await mails.pause();
const [beganMs, before] = [performance.now(), process.cpuUsage()];
for (let left = jobs; left > 0; left -= atOnce)
  await Promise.all(Array.from({ length: Math.min(atOnce, left) }, (_, number) => mails.start({ to: 'ada', number })));
const { user, system } = process.cpuUsage(before);
console.log(JSON.stringify({ ms: performance.now() - beganMs, cpuMs: (user + system) / 1000 }));
process.exit();`;

type Times = Readonly<Record<'ms' | 'cpuMs', number>>;

const text = { type: 'string' } as const;
const { values: flags } = parseArgs({ options: { jobs: text, 'at-once': text, repeats: text } });

async function measure(thread: 'main' | 'own', jobs: number, atOnce: number): Promise<Times> {
  const project = makePageProject({ text: '', files: new Map(Object.entries({ 'app.mjs': APP, 'main.mjs': MAIN })) });
  const options = { cwd: project.path, env: { TMPDIR: project.path }, main: 'main.mjs' };
  const { exitCode, stdout, stderr } = await runThreadkeeper([thread, String(jobs), String(atOnce)], options);
  project.remove();
  if (exitCode !== 0) throw new Error(stderr);
  return JSON.parse(stdout);
}

function medianOf(all: readonly Times[], name: keyof Times): number {
  return all.map((times) => times[name]).sort((a, b) => a - b)[all.length >> 1] ?? Number.NaN;
}

console.log('| jobs | at once | ms | with `ownThread` | ratio | processor ms | with `ownThread` | ratio |');
console.log('|--:|--:|--:|--:|--:|--:|--:|--:|');
for (const atOnce of (flags['at-once'] ?? '100,500,10000').split(',').map(Number)) {
  const jobs = Math.min(Number(flags.jobs ?? 10_000), atOnce * ROUNDS_MAX);
  const [main, own]: [Times[], Times[]] = [[], []];
  while (own.length < Number(flags.repeats ?? 1)) {
    main.push(await measure('main', jobs, atOnce));
    own.push(await measure('own', jobs, atOnce));
  }
  const cells = (['ms', 'cpuMs'] as const).flatMap((name) => {
    const [without, withThread] = [medianOf(main, name), medianOf(own, name)];
    return [without.toFixed(0), withThread.toFixed(0), (withThread / without).toFixed(2)];
  });
  console.log(`| ${[jobs, atOnce, ...cells].join(' | ')} |`);
}
