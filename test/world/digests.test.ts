/** An event with a start meets each point of each kind of end, and a kill. Seeds add the other faults. */

import { assert, suite } from '../support/suite.ts';
import { DIGEST_ENDINGS, DIGEST_STEP_MS } from './app/digests.ts';
import type { Step } from './contracts.ts';
import { play } from './play.ts';

const t = suite('world/digests');

function digestWith(ending: string, gapMs: number, more: { followsCancel?: boolean; killAfterMs?: number } = {}): Step {
  const { followsCancel = false, killAfterMs = null } = more;
  const comment = { gapMs, data: { reads: 1, ending }, followsCancel: false, againAfterMs: null };
  const comments = [comment, { ...comment, gapMs: 0, againAfterMs: 60 }, { ...comment, followsCancel }];
  return { kind: 'send-with-start', afterMs: 100, args: { comments, killAfterMs, via: 0, waitsForStart: true } };
}

t('events with a start keep their promises at every end', async () => {
  const gaps = [0.5, 1.1, 1.5, 3].map((share) => share * DIGEST_STEP_MS);
  const steps = [
    ...DIGEST_ENDINGS.flatMap((ending) => gaps.map((gapMs) => digestWith(ending, gapMs))),
    digestWith('new round', 10, { followsCancel: true }),
    { ...digestWith('return', 10, { killAfterMs: DIGEST_STEP_MS + 5 }), afterMs: 2000 },
  ];
  const lines: string[] = [];
  const mix = { site: 'log', kinds: ['send-with-start'], settings: 3, threads: 1 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  for (const reached of [/unread: its run has failed/, /unread: its run was cancelled/, /~read":\[("=w\d+=",?){3}/])
    assert.ok(reached.test(lines.join('\n')), `the story has not reached ${reached}`);
});

t.run();
