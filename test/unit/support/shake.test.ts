import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { shakingVariables } from '../../support/shake.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';

const t = suite('support/shake');
const directory = makeTemporaryDirectory('shake');
t.after(() => directory.remove());

const SYNCS = 400;
/** A thread of a child process prints its delays, instead of waiting. Like a replica, it has flags of its own. */
const PROGRAM = `
import { execFileSync } from 'node:child_process';
import { fdatasyncSync, openSync, writeSync } from 'node:fs';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';

if (!isMainThread) {
  const delays = [];
  Atomics.wait = (_array, _index, _value, ms) => delays.push(ms);
  const fd = openSync(import.meta.filename, 'r+');
  for (let count = 0; count < ${SYNCS}; count++) fdatasyncSync(fd);
  const syncs = delays.splice(0);
  while (syncs.length > 0 && delays.length === 0) parentPort.postMessage(0);
  writeSync(1, JSON.stringify({ syncs, stalls: delays }));
} else if (process.argv[2] === 'child') new Worker(import.meta.filename, { execArgv: [] });
else execFileSync(process.execPath, [import.meta.filename, 'child'], { stdio: 'inherit' });`;

function delaysOf(seed: string): { syncs: number[]; stalls: number[] } {
  const program = join(directory.path, 'program.mjs');
  writeFileSync(program, PROGRAM);
  const env = { ...process.env, ...shakingVariables(seed) };
  return JSON.parse(execFileSync(process.execPath, [program], { env, encoding: 'utf8', timeout: 120_000 }));
}

t('a thread of a child process stalls, and the seed decides which of its syncs are slow', () => {
  const { syncs, stalls } = delaysOf('1');
  assert.ok(stalls.length > 0);
  assert.ok(syncs.length > 0 && syncs.length < SYNCS, `${syncs.length} slow syncs`);
  assert.equal(delaysOf('1').syncs, syncs);
  assert.not.equal(delaysOf('2').syncs, syncs);
});

t.run();
