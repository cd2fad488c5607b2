import { DueQueue } from '../../../../../core/events/scheduling/due-queue.ts';
import { assert, suite } from '../../../../support/suite.ts';

const due = suite('core/events/scheduling/due-queue');

due('due items come out by time, and then in the order in which they were added', () => {
  const queue = new DueQueue<string>();
  for (const [ms, item] of [
    [30, 'c'],
    [10, 'a1'],
    [20, 'b'],
    [10, 'a2'],
  ] as const) {
    queue.add(ms, item);
  }
  assert.is(queue.nextMs, 10);
  assert.equal(queue.takeDue(9), []);
  assert.equal(queue.takeDue(20), ['a1', 'a2', 'b']);
  assert.equal([queue.nextMs, queue.size], [30, 1]);
});

due('the queue agrees with a sorted list for random input', () => {
  let state = 7;
  const chance = (max: number): number => {
    state = (Math.imul(state, 1103515245) + 12345) & 0x7fffffff;
    return state % max;
  };
  const queue = new DueQueue<number>();
  let plain: { readonly ms: number; readonly id: number }[] = [];
  for (let id = 0; id < 3000; id += 1) {
    const ms = chance(500);
    queue.add(ms, id);
    plain.push({ ms, id });
    if (chance(4) > 0) continue;
    const nowMs = chance(500);
    const expected = plain.filter((one) => one.ms <= nowMs).sort((a, b) => a.ms - b.ms || a.id - b.id);
    plain = plain.filter((one) => one.ms > nowMs);
    assert.equal(
      queue.takeDue(nowMs),
      expected.map((one) => one.id),
    );
  }
});

due.run();
