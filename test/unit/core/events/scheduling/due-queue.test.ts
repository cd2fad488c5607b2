import { type DueItem, DueQueue } from '../../../../../core/events/scheduling/due-queue.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const due = suite('core/events/scheduling/due-queue');

function item(): DueItem {
  return { dueMs: 0, order: 0, heapPosition: -1 };
}

due('items come out when they are due, and those of one time in the order in which they were added', () => {
  const queue = new DueQueue();
  const [late, first, second] = [item(), item(), item()];
  queue.add(30, late);
  queue.add(10, first);
  queue.add(10, second);
  assert.is(queue.takeDue(9), undefined);
  assert.is(queue.takeDue(20), first);
  assert.is(queue.takeDue(20), second);
  assert.is(queue.takeDue(20), undefined);
  assert.is(queue.first, late);
});

due('the queue agrees with a sorted list while items are added, moved and removed', () => {
  const chance = seededChance(7);
  const below = (max: number): number => Math.floor(chance() * max);
  const queue = new DueQueue();
  const items = Array.from({ length: 200 }, item);
  let plain: { readonly ms: number; readonly one: DueItem }[] = [];
  for (let step = 0; step < 5000; step += 1) {
    const [one = item(), ms] = [items[below(items.length)], below(100)];
    plain = plain.filter((entry) => entry.one !== one);
    if (below(4) === 0) queue.remove(one);
    else {
      queue.add(ms, one);
      plain = [...plain, { ms, one }].sort((a, b) => a.ms - b.ms);
    }
    if (below(5) === 0) assert.is(queue.takeDue(100), plain.shift()?.one);
    assert.is(queue.size, plain.length);
  }
});

due.run();
