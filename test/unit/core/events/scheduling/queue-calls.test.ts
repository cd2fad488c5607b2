import type { Listing, RunPhase } from '../../../../../core/events/entries/run-listing.ts';
import { CALLS_KEPT, jobTimesOf, QueueCalls } from '../../../../../core/events/scheduling/queue-calls.ts';
import { attemptsOf } from '../../../../../plugins/job/reports.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/queue-calls');
const started = (key: string, startedMs: number) => ({ task: { key, name: 'run' }, startedMs });

/** It was published at 100, and handled at 150. */
function job(phase: RunPhase, endedAtMs: number | null = null): Listing {
  const row = { isJob: true, status: phase, startedAtMs: 150, endedAtMs };
  return { row, position: { phase }, start: { time: new Date(100).toISOString() } } as Listing;
}

t('successes displace only each other, and a running call is the latest', () => {
  const calls = new QueueCalls(attemptsOf('mail'), () => [started('retried', 9)]);
  for (const key of ['failed', 'retried']) calls.onEnded(started(key, 1), 5, { type: 'interrupted' });
  for (let at = 0; at <= CALLS_KEPT; at++) calls.onEnded(started(`${at}`, 2), 1, { type: 'returned', result: '{}' });
  const keys = ['failed', 'retried', '0', '1'];
  const latest = calls.latest(new Set(keys));
  assert.equal(
    keys.map((key) => latest.get(key)?.startedMs),
    [1, 9, undefined, 2],
  );
  assert.is(calls.done, CALLS_KEPT + 1);
});

t('a job waits from its publish until its last attempt', () => {
  const call = { key: 'a', startedMs: 400 };
  assert.equal(jobTimesOf(job('waiting'), undefined, 1000), { waitedMs: 900 });
  assert.equal(jobTimesOf(job('running'), call, 1000), { waitedMs: 300, ranMs: 600 });
  assert.equal(jobTimesOf(job('done', 430), { ...call, tookMs: 20 }, 1000), { waitedMs: 300, ranMs: 20 });
});

t('a call of another job of the key, or an earlier attempt, gives no times', () => {
  for (const call of [{ startedMs: 140 }, { startedMs: 500 }, { startedMs: 200, hasFailed: true }])
    assert.equal(jobTimesOf(job('done', 430), { key: 'a', tookMs: 1, ...call }, 1000), {});
});

t.run();
