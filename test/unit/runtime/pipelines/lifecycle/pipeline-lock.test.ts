import { setImmediate } from 'node:timers/promises';
import {
  OPERATIONS,
  type Operation,
  type Unfinished,
  type Verdict,
  verdictOf,
} from '../../../../../runtime/pipelines/lifecycle/overlaps.ts';
import { PipelineLock, type UnfinishedWork } from '../../../../../runtime/pipelines/lifecycle/pipeline-lock.ts';
import { assert, suite } from '../../../../support/suite.ts';

const locks = suite('pipeline/pipeline-lock');
const work = () => setImmediate();
const ALL = Object.keys(OPERATIONS) as Operation[];
const COLUMNS: readonly (Operation | Unfinished)[] = [...ALL, 'held', 'unreprocessed'];

function makeLock() {
  const lines: string[] = [];
  const unfinished: UnfinishedWork[] = [];
  return {
    lines,
    unfinished,
    lock: new PipelineLock({ log: (text) => lines.push(text), unfinished: () => unfinished }),
  };
}

/** Begins the second while the first is under way, and returns what becomes of it. */
async function play(first: Operation | Unfinished, second: Operation): Promise<Verdict> {
  const { lock, unfinished } = makeLock();
  let seen = null as Verdict | null;
  let release = (): void => {};
  if (first === 'held') lock.hold('they are moving');
  else if (first === 'unreprocessed' || first === 'conversion') unfinished.push({ kind: first, pipeline: 'a' });
  else {
    const claim = lock.claim(first, { abort: () => (seen = 'abort') });
    release = claim.release;
    await claim.begun;
  }
  let hasBegun = false;
  const running = lock.run(second, async () => (hasBegun = true)).catch(() => (seen = 'refuse'));
  await work();
  assert.not.ok(seen !== null && hasBegun, `${second} has begun before the end of ${first}`);
  const verdict = seen ?? (hasBegun ? 'allow' : 'wait');
  release();
  await running;
  assert.is(hasBegun, verdict !== 'refuse');
  assert.not.ok(lock.has(second), `${second} has kept its claim`);
  return verdict;
}

locks('each pair of operations waits, refuses, aborts or runs as the table says', async () => {
  for (const first of COLUMNS)
    for (const second of ALL)
      assert.is(await play(first, second), verdictOf(second, first), `${second} during ${first}`);
});

locks('two operations that exclude each other do so in both orders', () => {
  for (const one of ALL.filter((kind) => kind !== 'conversion'))
    for (const other of ALL.filter((kind) => kind !== 'conversion')) {
      const [there, back] = [verdictOf(one, other), verdictOf(other, one)];
      // A backfill only waits for these to begin with a whole definition. They change nothing that it reads later.
      const isHarmless = [one, other].includes('backfill') && [there, back].sort().join() === 'allow,wait';
      if (!isHarmless) assert.is(there === 'allow', back === 'allow', `${one} and ${other}`);
    }
});

locks('nothing that could bring erased data back runs beside an erase or a reprocess', async () => {
  for (const deleting of ['erase', 'reprocess', 'completion'] as const)
    for (const other of ['redrive', 'copy', 'backfill', 'switch', 'seek', 'growth', 'reload'] as const) {
      assert.is.not(await play(other, deleting), 'allow', `${deleting} during ${other}`);
      assert.is.not(await play(deleting, other), 'allow', `${other} during ${deleting}`);
    }
});

locks('an operation waits for the holder and names it, also if the holder fails', async () => {
  const { lock, lines } = makeLock();
  const erase = lock.run('erase', async () => {
    await work();
    lines.push('erase');
    throw new Error('disk full');
  });
  void lock.run('reload', async () => lines.push(await setImmediate('reload')));
  await assert.rejects(lock.run('reload', work), /another reload/);
  await assert.rejects(erase, /disk full/);
  await lock.untilReleased('reload');
  assert.equal(lines, ['a reload waits for an erase', 'erase', 'reload']);
  await lock.run('reload', work);
});

locks('an operation that has waited is refused by what has begun meanwhile', async () => {
  const { lock } = makeLock();
  const move = lock.run('move', async () => lock.hold(await setImmediate('they are moving')));
  await assert.rejects(lock.run('erase', work), /they are moving/);
  await move;
});

locks('a refusal names its cause, and spares other pipelines', async () => {
  const { lock, unfinished } = makeLock();
  const redrive = (pipeline: string, task: () => Promise<unknown> = work) => lock.run('redrive', task, { pipeline });
  await redrive('a', async () => {
    await assert.rejects(lock.run('erase', work), /pipeline a already has a redrive in progress/);
    await assert.rejects(redrive('a'), /pipeline a already has a redrive/);
    await lock.run('dryRun', () => redrive('b'));
  });
  await lock.run('erase', () => assert.rejects(redrive('a'), /an erase is in progress/));
  unfinished.push({ kind: 'conversion', pipeline: 'a' });
  await assert.rejects(redrive('a'), /pipeline a is being upgraded/);
  await redrive('b');
});

locks.run();
