/** Exits a process with `ownThread` while that thread is in the code that aborts when it is interrupted: the HTTP parser. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { makePageProject } from '../support/page-files.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import type { SoakOptions } from './options.ts';

const EXIT_CODE = 7;

const APP = `import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
const mail = defineJob({ name: 'mail', concurrency: 16, run: ({ data }) => data });
export const app = defineApp({ ownThread: import.meta.url, handlers: [mail] });
export const mails = runsOf(app, mail);`;

const MAIN = `import { app, mails } from './app.mjs';
const page = app.page({ base: '/', authorize: () => true });
const repeat = async (act) => { for (;;) await act(); };
let left = Number(process.argv[2]);
await app.start();
for (let caller = 0; caller < 16; caller++)
  repeat(async () => {
    await mails.result((await mails.start('x'.repeat(2000))).key);
    if (--left === 0) setTimeout(() => process.exit(${EXIT_CODE}), process.argv[2] % 7);
  });
repeat(() => mails.counts());
for (let caller = 0; caller < 4; caller++)
  repeat(async () => (await page(new Request('http://localhost/api/runtime.hello'))).text());`;

export async function exitsSoak({ runs, seed }: SoakOptions): Promise<string | null> {
  const project = makePageProject({ text: '', files: new Map(Object.entries({ 'app.mjs': APP, 'main.mjs': MAIN })) });
  const options = { cwd: project.path, env: { TMPDIR: project.path }, main: 'main.mjs' };
  try {
    for (let run = 1; run <= runs; run += 1) {
      const jobs = 5 + ((seed + run) % 28);
      const { exitCode, stderr } = await runThreadkeeper([String(jobs)], options);
      if (exitCode !== EXIT_CODE) return `exit ${run} ended with ${exitCode ?? 'a signal'}:\n${stderr}`;
      if (run % 10 !== 0 && run < runs) continue;
      process.stdout.write(`${run} exits on Node.js ${process.version}, and none has aborted\n`);
      // The starts in between continue with the data that an exit has left.
      rmSync(join(project.path, 'data'), { recursive: true });
    }
    return null;
  } finally {
    project.remove();
  }
}
