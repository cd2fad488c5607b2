import { CommitPace } from '../../../../../../runtime/events/topics/groups/commit-pace.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/groups/commit-pace');

function after(settled: number): CommitPace {
  const pace = new CommitPace();
  pace.settled(100_000);
  pace.begin();
  pace.settled(settled);
  return pace;
}

t(
  'a commit follows at once unless hundreds of events were settled during the last one, but not thousands',
  async () => {
    assert.is(after(0).pause(), undefined);
    assert.is(after(100).pause(), undefined);
    assert.is(after(5000).pause(), undefined);
    const pause = after(500).pause();
    assert.instance(pause, Promise);
    await pause;
  },
);

t('a member that is out of room ends the pause, or prevents it', async () => {
  const pace = after(500);
  const pause = pace.pause();
  pace.hurry();
  assert.is(
    await Promise.race([pause?.then(() => 'ended'), new Promise((done) => setImmediate(done, 'waits'))]),
    'ended',
  );
  assert.is(pace.pause(), undefined);
});

t.run();
