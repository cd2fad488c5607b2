/** The short form of `npm run soak -- workflows`, and proof that its check finds what it is meant to find. */

import { fanOutRun } from '../kills/fan-out-run.ts';
import { verdictOf, workflowsRun } from '../kills/workflows-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/workflows');

t('through kills, deploys and cancels, each run is done or undone, and no committed step runs again', async () => {
  const { faults, counts } = await workflowsRun({ runs: 160, kills: 3, seed: 1 });
  assert.equal(faults, []);
  assert.ok(counts.done > 0 && counts.undone > 0, JSON.stringify(counts));
});

t('an upload fans out to its children, 10 at a time, through a kill and two deploys', async () => {
  assert.equal(await fanOutRun(120), []);
});

t('the check finds a committed step that ran again, a changed id, a missing undo and a missing event', () => {
  const ledger = [
    { key: 'a', what: 'ship', id: '1', nonce: 'first' },
    { key: 'a', what: 'ship', id: '2', nonce: 'second' },
    { key: 'b', what: 'charge', id: '3', nonce: 'third' },
  ];
  const answers = new Map([
    ['a', { status: 200, body: '{"ship":"first"}' }],
    ['b', { status: 422, body: 'the run was cancelled' }],
  ]);
  const orders = [
    { key: 'a', fate: 'done' },
    { key: 'b', fate: 'cancel' },
  ] as const;
  const { faults } = verdictOf(orders, answers, ledger.map((line) => `${JSON.stringify(line)}\n`).join(''));
  assert.match(faults.join('\n'), /two ids.*\n.*again after its commit.*\n.*wrong emitted.*\nb has not undone charge/);
});

t.run();
