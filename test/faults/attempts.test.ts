/** Each kind of call goes through each way to end, in real processes: on the main thread, and on a pool (E410, E411). */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Kind, Plan, Way } from '../kills/attempt-handlers.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('faults/attempts');
let directory: TemporaryDirectory;
t.before.each(() => {
  directory = makeTemporaryDirectory('attempts');
});
t.after.each(() => directory.remove());

const PROGRAM = fileURLToPath(new URL('../kills/attempts-program.js', import.meta.url));
const HANDLED: readonly Kind[] = ['event', 'timer', 'task', 'job', 'step'];

// What the calls see, and then the result that counts.
const COUNTS = ['attempt 1', 'first result'];
const RETRIED = ['attempt 1', 'attempt 2', 'later result'];
const TIMED_OUT = ['attempt 1', 'timeout', 'attempt 2', 'later result'];
const REPEATED = ['attempt 1', 'attempt 1', 'later result'];
const ABORTED = ['attempt 1', 'abort', 'attempt 1', 'later result'];

interface Row {
  readonly main: readonly string[];
  readonly pool: readonly string[];
  /** A consumer always runs on the main thread. */
  readonly consume: readonly string[];
  readonly timeoutMs?: number;
}

const TABLE: Record<Way, Row> = {
  returns: { main: COUNTS, pool: COUNTS, consume: COUNTS },
  throws: { main: RETRIED, pool: RETRIED, consume: REPEATED },
  'times out': { main: TIMED_OUT, pool: TIMED_OUT, consume: COUNTS, timeoutMs: 2000 },
  'ignores its signal': { main: TIMED_OUT, pool: TIMED_OUT, consume: COUNTS, timeoutMs: 2000 },
  'blocks its thread': { main: COUNTS, pool: RETRIED, consume: COUNTS, timeoutMs: 2000 },
  'is aborted': { main: ABORTED, pool: ABORTED, consume: ABORTED },
  'kills its thread': { main: REPEATED, pool: RETRIED, consume: REPEATED },
  'kills its process': { main: REPEATED, pool: REPEATED, consume: REPEATED },
};

function linesOf(file: Kind | 'log'): string[] {
  return readFileSync(join(directory.path, file), { encoding: 'utf8', flag: 'a+' }).split('\n').slice(0, -1);
}

function live(plan: Plan) {
  return runThreadkeeper([], { main: PROGRAM, cwd: directory.path, env: { ATTEMPTS_PLAN: JSON.stringify(plan) } });
}

for (const way of Object.keys(TABLE) as Way[]) {
  for (const place of ['main', 'pool'] as const) {
    t(`all kinds of calls follow one rule if the call ${way} (${place} thread)`, async () => {
      const { [place]: expected, consume, timeoutMs = 600_000 } = TABLE[way];
      const kinds = place === 'main' ? [...HANDLED, 'consume' as const] : HANDLED;
      const plan = { way, kinds, threads: place === 'main' ? 0 : 1, timeoutMs };
      const endsProcess = expected === REPEATED || expected === ABORTED;
      if (endsProcess) await live(plan);
      const { exitCode, stderr } = await live(plan);

      const log = linesOf('log');
      const seen = [stderr, ...log].join('\n');
      assert.is(exitCode, 0, seen);
      for (const kind of kinds)
        assert.equal(linesOf(kind), kind === 'consume' ? consume : expected, `${kind}: ${seen}`);
      const timeouts = log.filter((line) => line.includes('has timed out, and is retried as attempt 2'));
      assert.is(timeouts.length, expected === TIMED_OUT ? HANDLED.length : 0, seen);
    });
  }
}

t.run();
