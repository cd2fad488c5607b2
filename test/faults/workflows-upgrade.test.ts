/**
 * Data directories of formats 10 and 11 with open runs. Commits 6b86ee65 and 8b0faf1a wrote them with upgraded-runs.ts, and got `kill -9`.
 * The file `runs.json` has what `stateOf` returned then, and the calls so far. Each key has a run with a `version`, and one without.
 *
 *     done, waiting, sleeping    as named
 *     early, late, racing        sleeps, and has its event already; waits with a timeout; races a wait against a sleep
 *     retrying, undoing          a step or an undo is in its backoff
 *     running                    a step has saved a checkpoint, and hangs
 *     buggy                      `run` has thrown: it is held with a version, and failed without
 *     grandparent                calls `parent`, which calls two children. `waiting-first` has replied, and `waiting-second` waits
 *     cancelled                  calls `waiting-cancelled`. The test cancels it
 */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import * as hooks from '../../core/hooks/index.ts';
import * as workflow from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { type ArchivePlace, type Place, placeArchive } from '../support/archive-places.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';
import { workflowsOf } from './upgraded-runs.ts';

const t = suite('faults/workflows upgrade');
const FORMATS = [10, 11];
const { now } = Date;
const RESULTS = {
  done: 'done',
  waiting: 'new',
  sleeping: 'sleeping',
  early: 'old',
  late: 'timeout',
  racing: 'pause',
  retrying: 'retrying',
  running: 'running',
  grandparent: ['old', 'new'],
};
/** The steps that are left, with their attempts and checkpoints. */
const CALLS = [
  ...['waiting', 'sleeping', 'early', 'late', 'racing', 'buggy'].map((key) => `${key}: ship 1 -`),
  ...['grandparent', 'parent', 'waiting-second'].map((key) => `${key}: ship 1 -`),
  ...['cancelled', 'waiting-cancelled'].map((key) => `${key}: release 1 -`),
  'retrying: ship 2 -',
  'running: ship 1 half',
  'undoing: release 2 -',
];

let directory: ReturnType<typeof makeTemporaryDirectory>;
let before: { timeMs: number; runs: Record<string, Record<string, workflow.WorkflowRun>>; calls: string[] };
let placed: ArchivePlace | undefined;
let app: Runtime;
let calls: string[];

function unpack(format: number): void {
  directory = makeTemporaryDirectory('workflows-upgrade');
  unpackFixture(`data-directory-version-${format}-runs`, directory.path);
  before = JSON.parse(readFileSync(join(directory.path, 'runs.json'), 'utf8'));
}

t.after.each(async () => {
  await app?.close();
  await placed?.close();
  Date.now = now;
  directory.remove();
});

/** @param afterMs  since the kill */
async function open(afterMs: number, place: Place = 'log'): Promise<readonly workflow.RunPlugin[]> {
  const shiftMs = before.timeMs + afterMs - now();
  Date.now = () => now() + shiftMs;
  calls = [];
  const handlers = workflowsOf(workflow, hooks, { isUpgraded: true, calls });
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(directory.path, 'data') };
  placed = await placeArchive(ensemble.dataDir, place);
  const pipelines = handlers.map((handler) => ({ name: handler.name, topic: handler.name, handler }));
  app = await start({ log: () => {}, config: { ensemble, propagator: placed.propagator, pipelines } });
  return handlers;
}

async function finishRuns(name: string, runs: workflow.RunsHandle): Promise<void> {
  for (const key of ['waiting', 'waiting-second']) await runs.send(key, 'approved', 'new');
  // Without a version, the bug has undone its run.
  if (name === 'plain') await assert.rejects(runs.retry('buggy'), /is final/);
  else assert.equal([await runs.retry('buggy'), await runs.result('buggy')], [1, 'buggy']);
  await runs.cancel('cancelled');
  for (const [key, result] of Object.entries(RESULTS)) assert.equal(await runs.result(key), result, key);
  for (const key of ['cancelled', 'waiting-cancelled']) await assert.rejects(runs.result(key), /is cancelled/);
  await assert.rejects(runs.result('undoing'), /is failed: refused/);
}

function assertCalls(name: string): void {
  const own = (all: readonly string[]) => all.filter((one) => one.startsWith(name)).map((one) => one.split(' '));
  const expected = CALLS.filter((call) => name !== 'plain' || !call.startsWith('buggy'));
  const found = own(calls).map((words) => words.slice(1, -1).join(' '));
  assert.equal(found.sort(), expected.sort());
  for (const key of ['retrying:', 'running:', 'undoing:']) {
    const [oldId, newId] = [before.calls, calls].map((all) => own(all).findLast((words) => words[1] === key)?.[5]);
    assert.ok(oldId !== undefined && newId === oldId, `${key} ${oldId} has become ${newId}`);
  }
}

for (const format of FORMATS)
  t(`a run of format ${format} shows as it did`, async () => {
    unpack(format);
    await open(1000);
    for (const [name, runs] of Object.entries(before.runs))
      for (const [key, run] of Object.entries(runs))
        if (key !== 'running') {
          const expected = run.status === 'running' ? { version: 0, ...run } : run;
          assert.equal(await app.stateOf(name, key), expected, `${name} ${key}`);
        }
  });

for (const format of FORMATS)
  for (const store of ['kept', 'lost', 'left behind by a move to Kafka'])
    t(
      `open runs of format ${format} and their children continue where they were, and end, with a store that is ${store}`,
      async () => {
        unpack(format);
        if (store === 'lost') rmSync(join(directory.path, 'data/stores'), { recursive: true });
        // Sleeps, timeouts and backoffs are over, and nothing has expired.
        for (const handler of await open(600_000, store.includes('Kafka') ? 'kafka' : 'log')) {
          await finishRuns(handler.name, workflow.runsOf(app, handler));
          assertCalls(handler.name);
        }
      },
    );

t.run();
