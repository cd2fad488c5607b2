/** The log of a job whose worker thread ends in the middle of its call. */

import { runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/start/define-app/define-app.ts';
import lastWords, { type LastWords } from '../kills/last-words.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/last lines');

for (const [end, lines, message] of [
  ['exit', 3, /ended its own thread with exit code 3/],
  ['exit', 3500, /ended its own thread with exit code 3/],
  ['hang', 3, /took longer than 3000 ms; its thread was ended/],
] as const)
  t(`all ${lines} lines of a job reach the log before its thread's ${end}, and its error says why`, async () => {
    const logged: number[] = [];
    const log = (_level: string, text: string): void => {
      const [, line] = /line (\d+)$/.exec(text) ?? [];
      if (line !== undefined) logged.push(Number(line));
    };
    const app = defineApp({ handlers: [lastWords], log, config: { ensemble: { inMemory: true } } });
    try {
      const jobs = runsOf(app, lastWords);
      const { key } = await jobs.start({ end, lines } satisfies LastWords);
      assert.match(await jobs.result(key).then(() => 'done', String), message);
      // A crash may be repeated, to find out which job has caused it.
      assert.equal(
        logged.slice(0, lines),
        Array.from({ length: lines }, (_, at) => at + 1),
      );
    } finally {
      await app.stop();
    }
  });

t.run();
