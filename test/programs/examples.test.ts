/** Every program in examples/ runs as a newcomer would run it: by itself, to its end, with something to see. */

import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { assertQuiet } from '../support/quiet.ts';
import { assert, suite } from '../support/suite.ts';

const EXAMPLES = resolve(import.meta.dirname, '../../examples');
const TIMEOUT_MS = 120_000;

const examples = suite('examples');

// From the sources, because the build leaves the output of a renamed file behind.
const programs = readdirSync(resolve(import.meta.dirname, '../../../examples'))
  .filter((name) => /^\d\d-.*\.ts$/.test(name))
  .map((name) => name.replace(/\.ts$/, '.js'));

const IN_TURN = resolve(import.meta.dirname, '../support/programs-in-turn.js');
/** What each program that ended by itself has printed, and what came after the last of them. */
let printed: readonly string[] = [];
let errors = '';

examples.before(async () => {
  const paths = programs.map((program) => resolve(EXAMPLES, program));
  const run = promisify(execFile)(process.execPath, [IN_TURN, ...paths], { timeout: TIMEOUT_MS });
  // One that fails ends the process, with what the others have printed.
  const { stdout, stderr } = await run.catch((error: unknown) => error as { stdout: string; stderr: string });
  printed = stdout.split('\f');
  errors = stderr;
});

for (const [index, program] of programs.entries()) {
  examples(`${program} ends by itself with exit code 0 and says something`, () => {
    assert.ok(printed.length > index + 1, `it did not:\n${printed[index]}\n${errors}`);
    assert.ok((printed[index] ?? '').trim().length > 0, 'nothing was printed');
  });
}

examples('none of them warns', () => assertQuiet(errors));

examples('the first three show a handler, a job and a workflow', () => {
  const [handler = '', job = '', workflow = ''] = printed;
  assert.equal(handler.trim().split('\n').sort(), ['ada left 2 in the cart', 'bob left 1 in the cart']);
  assert.is(job.trim(), 'mailed ada in attempt 2');
  assert.match(workflow.trim(), /^charged for tea\nshipped tea\ncharged for cups\nrefunded cups\n.*not approved$/);
});

examples('a subscription stays small for ten years, gets each deploy, and hears its last event', () => {
  const lines = printed[programs.indexOf('15-subscription.js')]?.trim().split('\n');
  const years = [1, 1, 2, 2, 2, 3, 3, 4, 4, 4].map(
    (version, at) => `round ${12 * (at + 1)}: version ${version}, 2 stored steps`,
  );
  assert.equal(lines, [...years, 'quit in month 121, after 120 invoices']);
});

/** As they stand in the sources: nothing compiles them for the user either. */
const TESTING = resolve(import.meta.dirname, '../../../examples/testing');

for (const [runner, args, passed] of [
  // Named, because Node.js 24 reports in another way to whom is no terminal.
  ['node:test', ['--test', '--test-reporter=tap', 'node-test.test.mjs'], /^# fail 0$/m],
  ['node:test', ['--test', '--test-reporter=tap', 'one-clock.test.mjs'], /^# fail 0$/m],
  ['uvu', ['uvu.test.mjs'], /Passed: +2/],
] as const) {
  examples(`testing/${args.at(-1)} shows a test with ${runner} that passes`, async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [...args], { cwd: TESTING, timeout: TIMEOUT_MS });
    assert.match(stdout, passed);
  });
}

examples.run();
