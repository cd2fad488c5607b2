import { defineJob, type RunsHandle, runsOf } from '../../../../plugins/workflow/index.ts';
import { testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing, calls while the clock advances');

t('a job can start, await and cancel other jobs', async () => {
  const seen: unknown[] = [];
  const job = defineJob({
    name: 'job',
    async run({ data }): Promise<unknown> {
      seen.push(data);
      if (data !== 'parent') return 'result';
      await jobs.start('never', { key: 'late', delayMs: 5000 });
      await jobs.start('child', { key: 'child', delayMs: 1000 });
      seen.push(await jobs.result('child'));
      await jobs.cancel('late');
      await jobs.pause();
      return seen.push('end');
    },
  });
  const topology = await testTopology({ handlers: [job] });
  const jobs: RunsHandle = runsOf(topology, job);
  try {
    await jobs.start('parent', { delayMs: 1000 });
    await topology.advance(86_400_000);
    assert.equal(seen, ['parent', 'child', 'result', 'end']);
  } finally {
    await topology.close();
  }
});

t('the clocks of concurrent tests do not wait for each other', async () => {
  const clocks = [new VirtualClock(0), new VirtualClock(0)];
  await Promise.all(clocks.map((clock) => clock.advance(5)));
  assert.equal(
    clocks.map((clock) => clock.now()),
    [5, 5],
  );
});

t.run();
