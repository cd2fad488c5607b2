import { CleaningRounds } from '../../../../../runtime/events/broker/cleaning-rounds.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/events/broker/cleaning-rounds');

t('one round finishes the work of a partition that stands behind a thousand idle ones', async () => {
  const busy = { steps: 5 };
  const rounds = new CleaningRounds<{ steps: number }>({
    clean: (partition) => --partition.steps > 0,
    onFailure: (_, error) => assert.unreachable(String(error)),
  });
  rounds.begin([...Array.from({ length: 1000 }, () => ({ steps: 0 })), busy]);
  await eventually(() => busy.steps === 0);
  rounds.stop();
});

t('a partition that fails is reported, and tried again thirty rounds later', () => {
  const failedIn: number[] = [];
  const partition = {};
  let round = 0;
  const rounds = new CleaningRounds<object>({
    clean: () => {
      throw new Error('no room');
    },
    onFailure: () => failedIn.push(round),
  });
  for (; round < 40; round += 1) rounds.begin([partition]);
  assert.equal(failedIn, [0, 30]);
});

t.run();
