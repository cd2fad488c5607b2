import type { Delivery } from '../../../../../../core/events/contracts.ts';
import type { Subscription } from '../../../../../../core/hooks/steps.ts';
import { GroupMembership } from '../../../../../../runtime/events/pipeline/sink/group-membership.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipeline/membership');

function deliveries(...offsets: readonly number[]): readonly Delivery[] {
  return offsets.map((offset) => {
    const event = { specversion: '1.0', id: String(offset), source: '/t', type: 't' } as const;
    return { topic: 't', partition: 0, offset, key: null, event };
  });
}

function offsetsOf(given: readonly Delivery[] | null): readonly number[] | null {
  return given === null ? null : given.map(({ offset }) => offset);
}

/** A subscription whose pulls the test answers, one after another. */
class ScriptedSubscription implements Subscription {
  readonly asked: number[] = [];
  closes = 0;
  #answer: {
    readonly resolve: (given: readonly Delivery[] | null) => void;
    readonly reject: (error: Error) => void;
  } | null = null;

  pull(max: number): Promise<readonly Delivery[] | null> {
    assert.is(this.#answer, null, 'one pull at a time');
    this.asked.push(max);
    return new Promise((resolve, reject) => {
      this.#answer = { resolve, reject };
    });
  }

  answer(given: readonly Delivery[] | Error | null): void {
    const answer = this.#answer;
    assert.ok(answer, 'no pull is open');
    this.#answer = null;
    if (given instanceof Error) answer.reject(given);
    else answer.resolve(given);
  }

  async settle(): Promise<void> {}

  async close(): Promise<void> {
    this.closes += 1;
  }
}

t('deliveries that arrive after a release go to the next holder, after those that were returned', async () => {
  const subscription = new ScriptedSubscription();
  const membership = new GroupMembership(subscription);
  const pulled = membership.hold().pull(5);
  membership.release();
  assert.is(await pulled, null);
  subscription.answer(deliveries(3, 4));
  const next = membership.hold();
  const first = next.pull(2);
  assert.equal(offsetsOf(await first), [3, 4]);
  membership.release();
  membership.returnDeliveries(deliveries(1, 2));
  assert.is(membership.size, 2);
  const last = membership.hold();
  assert.equal(offsetsOf(await last.pull(1)), [1]);
  assert.equal(offsetsOf(await last.pull(9)), [2]);
  assert.equal(subscription.asked, [5]);
});

t('at most one pull of the subscription is open, whatever the holders do', async () => {
  const subscription = new ScriptedSubscription();
  const membership = new GroupMembership(subscription);
  for (let holder = 0; holder < 3; holder += 1) {
    const pulled = membership.hold().pull(4);
    membership.release();
    assert.is(await pulled, null);
  }
  assert.equal(subscription.asked, [4]);
  const pulled = membership.hold().pull(2);
  subscription.answer(deliveries(1, 2, 3));
  assert.equal(offsetsOf(await pulled), [1, 2]);
});

t('closing ends the membership for the present holder, but not for a released one', async () => {
  const subscription = new ScriptedSubscription();
  const membership = new GroupMembership(subscription);
  const first = membership.hold();
  membership.release();
  await first.close();
  assert.is(subscription.closes, 0);
  const second = membership.hold();
  await first.close();
  assert.is(subscription.closes, 0);
  await second.close();
  assert.is(subscription.closes, 1);
});

t('the next pull reports the end or failure of the subscription, even if it happened in between', async () => {
  const subscription = new ScriptedSubscription();
  const membership = new GroupMembership(subscription);
  const gone = membership.hold().pull(1);
  membership.release();
  subscription.answer(new Error('no more'));
  assert.is(await gone, null);
  await Promise.resolve();
  const holder = membership.hold();
  await assert.rejects(holder.pull(1), /no more/);
  const pulled = holder.pull(1);
  subscription.answer(null);
  assert.is(await pulled, null);
  assert.is(await holder.pull(1), null);
});

t('a holder offers only what its subscription supports', () => {
  const bare = new GroupMembership(new ScriptedSubscription()).hold();
  assert.equal([bare.progress, bare.assignments, bare.lag, bare.lags], [undefined, undefined, undefined, undefined]);
});

t.run();
