/** Events, cancels, deploys and kills meet the seams of rounds, with each kind of child. Few seeds have rounds on worker threads. */

import { assert, suite } from '../support/suite.ts';
import type { Step } from './contracts.ts';
import { play } from './play.ts';

const t = suite('world/seams');

const PLAN = { waitMs: 0, mishap: 'none', rounds: 3, strikes: 'renew', inRound: 1, stepMs: 40, isDeclined: false };

function planWith(child: string | null, billKeyPer: string, act: string, lagMs: number, afterMs = 0): Step {
  const seams = [
    { lagMs, notes: 3, act },
    { lagMs, notes: 1, act: 'read' },
  ];
  const plan = { ...PLAN, child, billKeyPer };
  return {
    kind: 'keyed-child',
    afterMs,
    args: { owner: 'dee', plan, seams, againAfterMs: 20, via: 0, waitsForStart: true },
  };
}

const steps = [
  ...['bill', 'bill', 'receipt', 'receipt'].map((child, lagMs) => planWith(child, 'tenant', 'read', lagMs)),
  ...[-20, -1, 0, 2, 20].map((lagMs) => planWith(null, 'plan', 'cancel', lagMs, 1000)),
  planWith('bill', 'round', 'deploy', -20, 5000),
  planWith('receipt', 'plan', 'kill', 0.5, 10_000),
];

for (const threads of [0, 2])
  t(`rounds keep their promises at every seam, with ${threads} worker threads`, async () => {
    const lines: string[] = [];
    const mix = { site: 'log', kinds: ['keyed-child'], settings: 3, threads };
    const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
    const trace = lines.join('\n');
    assert.is(failure?.message, undefined);
    assert.is(/close 3 of .* begins on a worker thread/.test(trace), threads > 0);
    for (const reached of [/has another open run/, /revoke 2 of/, /notify 3 of/, /"isApproved":true/, /"notes":\["=w/])
      assert.ok(reached.test(trace), `the story has not reached ${reached}`);
  });

t.run();
