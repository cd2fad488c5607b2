/** A step that ends its thread costs one dead letter. All other events count once, and the app keeps answering (E661). */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('steps that end their thread');
const PROGRAM = join(import.meta.dirname, '../kills/deadly-steps-program.js');
const HARMLESS = Object.fromEntries(Array.from({ length: 10 }, (_, at) => [`k${at}`, 30]));
const CAUSES = {
  exit: 'it called process.exit(3)',
  fill: 'it filled its heap',
  loop: 'it was blocked for more than 1500 ms (stepTimeoutMs)',
};

async function play(pipeline: string, ...orders: (keyof typeof CAUSES)[]) {
  const folder = makeTemporaryDirectory('deadly-steps');
  try {
    const args = ['--max-old-space-size=128', PROGRAM, pipeline, ...orders];
    const { stdout, stderr } = await promisify(execFile)(process.execPath, args, {
      cwd: folder.path,
      timeout: 120_000,
    });
    const seen = JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
    assert.equal(
      seen.letters,
      orders.map(
        (order) =>
          `${order}: plugin ${pipeline} failed in operator steps: it has ended its thread twice: ${CAUSES[order]}`,
      ),
    );
    assert.equal(seen.counts, HARMLESS);
    assert.match(stderr, /thread \d has ended.*, and is replaced/);
    return seen;
  } finally {
    folder.remove();
  }
}

t('an event that loops fails alone, and the app answers during both tries', async () => {
  const { answers, ofNeighbour } = await play('events', 'loop');
  assert.equal(answers.slice(0, 2), [0, 1]);
  assert.equal(ofNeighbour, { ...HARMLESS, loop: 1 });
});

t('an event that calls process.exit and one that fills the heap fail alone', async () => {
  assert.equal((await play('events', 'exit', 'fill')).ofNeighbour, { ...HARMLESS, exit: 1, fill: 1 });
});

t("a window's result that ends the thread in a tick fails alone", async () => {
  await play('results', 'exit');
});

t('a call of mapAsync that ends the thread after an await fails alone', async () => {
  await play('calls', 'exit');
});

t.run();
