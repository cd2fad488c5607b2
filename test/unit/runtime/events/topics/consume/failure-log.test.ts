import { retry } from 'rxjs';
import { testTopology } from 'threadkeeper/testing';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/consume/failure-log');
const NEVER = new AbortController().signal;

t('a consumer that keeps failing logs one line per minute, and another cause at once', async () => {
  const shop = await testTopology({ topics: { orders: { propagator: 'log' } } });
  let cause = 'the database is down';
  const work = async (): Promise<void> => {
    await shop.clock.wait(5000, NEVER);
    if (cause !== '') throw new Error(cause);
  };
  const failures = () => shop.lines.filter((line) => line.includes('has failed at'));
  shop.consume('orders', { group: 'g' }, work).pipe(retry()).subscribe();
  try {
    await shop.publish('orders', { type: 'order' });
    await shop.advance(61_000);
    assert.is(failures().length, 1);
    await shop.advance(10_000);
    assert.is(failures().length, 2);
    assert.match(failures()[1] ?? '', /the database is down \(11 lines like this left out\)$/);
    cause = 'the password is wrong';
    await shop.advance(5000);
    assert.match(failures()[2] ?? '', cause);
  } finally {
    cause = '';
    await shop.advance(5000);
    await shop.close();
  }
  assert.match(failures()[3] ?? '', 'the database is down (2 lines like this left out)');
});

t.run();
