import { StuckGroups } from '../../../../../../runtime/events/topics/consume/stuck-groups.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/consume/stuck groups');

const EVENT = { specversion: '1.0', id: '1', source: '/', type: 'order' } as const;
const at = (partition: number, offset: number) => ({ topic: 'orders', partition, offset, key: null, event: EVENT });
const failure = (error: string) => ({ events: 1, forMs: 0, error });

let nowMs: number;
let groups: StuckGroups;

t.before.each(() => {
  nowMs = 0;
  groups = new StuckGroups(() => nowMs);
});

function join() {
  let end = (): void => {};
  const ended = new Promise<void>((resolve) => (end = resolve));
  return {
    ...groups.add({ isOut: () => true, lag: () => 0, ended }, { topic: 'orders', group: 'g' }),
    leave: async () => end(),
  };
}

async function failOnce(error: string): Promise<void> {
  const member = join();
  member.heldUp(at(0, 7), failure(error));
  await member.leave();
}

const shown = () => groups.list().map(({ offset, forMs, error }) => `${offset} ${forMs} ${error}`);

t('an event that fails in each subscription shows with its first time and its last error', async () => {
  await failOnce('first');
  nowMs = 60_000;
  await failOnce('second');
  assert.equal(shown(), ['7 60000 second']);
});

t('a group shows its oldest event, until that very event is settled', () => {
  const member = join();
  member.heldUp(at(0, 7), failure('old'));
  nowMs = 5;
  member.heldUp(at(1, 3), failure('new'));
  member.settled([at(0, 8), at(1, 7)]);
  assert.equal(shown(), ['7 5 old']);
  member.settled([at(0, 7)]);
  assert.equal(shown(), ['3 0 new']);
});

t('hanging work shows as long as its member stays', async () => {
  const member = join();
  member.heldUp(at(0, 7), { events: 1, forMs: 10_000 });
  nowMs = 60_000;
  assert.equal(shown(), ['7 70000 undefined']);
  await member.leave();
  assert.equal(shown(), []);
});

t(
  'a failure is forgotten if the next member does not meet its event, as when another process has taken it',
  async () => {
    await failOnce('away');
    const member = join();
    nowMs = 19_999;
    assert.equal(shown(), ['7 19999 away']);
    nowMs = 20_000;
    await member.leave();
    assert.equal(shown(), []);
  },
);

t.run();
