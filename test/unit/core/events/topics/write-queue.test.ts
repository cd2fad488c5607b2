/** The write queue of a partition: what is joined and numbered, and what an owner that is lost or refuses costs. */
import { type QueueItem, type WriteBatch, WriteQueue } from '../../../../../core/events/topics/write-queue.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/topics/write-queue');

interface Item extends QueueItem {
  readonly name: string;
}

function publish(name: string, more: Partial<Item> = {}): Item {
  return { bytes: 10, count: 1, stamp: null, name, ...more };
}

function stamped(name: string, baseSequence = 0): Item {
  return publish(name, { stamp: { producerId: 99, producerEpoch: 3, baseSequence, isTransactional: true } });
}

const LIMITS = { sentMax: 4, batchBytes: 1000, batchItems: 100, worthBytes: 500, worthItems: 3 };

function openQueue(limits = LIMITS): WriteQueue<Item> {
  let ids = 0;
  const queue = new WriteQueue<Item>(() => (ids += 1), limits);
  queue.opened();
  return queue;
}

function take(queue: WriteQueue<Item>): WriteBatch<Item> {
  const batch = queue.take();
  assert.ok(batch !== null, 'the queue has nothing to send');
  return batch;
}

function namesOf(batch: WriteBatch<Item> | null): string {
  return (batch?.items ?? []).map(({ name }) => name).join('');
}

t('events that wait leave as one batch; those of a transaction are batches by themselves', () => {
  const queue = openQueue();
  for (const item of [publish('a'), publish('b', { count: 5 }), stamped('c'), publish('d')]) queue.add(item);
  const [first, second] = [take(queue), take(queue)];
  assert.equal([namesOf(first), namesOf(second), queue.take()], ['ab', 'c', null]);
  assert.equal(first.stamp, { producerId: 1, producerEpoch: 0, baseSequence: 0, isTransactional: false });
  assert.is(second.stamp.producerId, 99);
  queue.answered(first);
  queue.answered(second);
  assert.is(take(queue).stamp.baseSequence, 6, 'numbers go on behind the six events before');
});

t('while a batch is under way, the next one waits until it is worth it', () => {
  const queue = openQueue();
  queue.add(publish('a'));
  take(queue);
  for (const name of ['b', 'c']) queue.add(publish(name));
  assert.is(queue.take(), null);
  queue.add(publish('d'));
  assert.is(namesOf(take(queue)), 'bcd');
  queue.add(publish('e', { bytes: 500 }));
  assert.is(namesOf(take(queue)), 'e');
});

t('an owner never has more batches than it remembers, each within its limits', () => {
  const queue = openQueue({ ...LIMITS, sentMax: 2, batchItems: 2, worthItems: 1 });
  for (const name of 'abcdef') queue.add(publish(name));
  assert.equal([namesOf(queue.take()), namesOf(queue.take()), queue.take()], ['ab', 'cd', null]);
});

t('what a lost owner had goes to the next one as it was, before everything else', () => {
  const queue = openQueue({ ...LIMITS, worthItems: 1 });
  queue.add(publish('a'));
  const first = take(queue);
  queue.add(publish('b'));
  const second = take(queue);
  queue.add(publish('c'));
  queue.lost();
  assert.is(queue.take(), null);
  assert.not(queue.answered(first), 'an answer that comes too late counts for nothing');
  queue.opened();
  assert.ok(queue.take() === first && queue.take() === second);
  assert.is(namesOf(queue.take()), 'c');
});

t('after a refusal the writer restarts as a new producer, and keeps the later batches in order', () => {
  const queue = openQueue({ ...LIMITS, worthItems: 1 });
  const batches = ['a', 'b', 'c'].map((name) => {
    queue.add(publish(name));
    return take(queue);
  });
  const [a, b, c] = batches as [WriteBatch<Item>, WriteBatch<Item>, WriteBatch<Item>];
  assert.ok(queue.refused(a));
  queue.add(publish('d'));
  assert.is(queue.take(), null, 'the owner would refuse it too');
  queue.outOfOrder(b);
  queue.outOfOrder(c);
  const again = take(queue);
  assert.is(namesOf(again), 'bcd');
  assert.equal([again.stamp.producerId, again.stamp.baseSequence], [2, 0]);
});

/** As Kafka's brokers judge the batches of a producer: `ProducerStateManager`. */
class ModelOwner {
  readonly log: string[] = [];
  readonly #next = new Map<number, number>();
  readonly #seen = new Set<WriteBatch<Item>>();

  append(batch: WriteBatch<Item>): 'ok' | 'out of order' {
    const { producerId, baseSequence } = batch.stamp;
    if (this.#seen.has(batch)) return 'ok';
    const expected = this.#next.get(producerId);
    if (expected !== undefined && expected !== baseSequence) return 'out of order';
    this.#seen.add(batch);
    this.#next.set(producerId, baseSequence + batch.items.length);
    this.log.push(...batch.items.map(({ name }) => name));
    return 'ok';
  }
}

t('whatever is lost and refused, each event is in the log once, in order, unless its producer was told', () => {
  for (const seed of seedsToPlay(300)) {
    const prng = new Prng(seed);
    const queue = openQueue({ ...LIMITS, worthItems: prng.between(1, 4), batchItems: prng.between(1, 5) });
    const owner = new ModelOwner();
    const told = new Set<string>();
    let written = 0;
    let sent: WriteBatch<Item>[] = [];
    while (written < 60 || !queue.isEmpty) {
      const chance = prng.unit();
      if (chance < 0.4 && written < 60) {
        written += 1;
        queue.add(publish(`${written} `));
      } else if (chance < 0.7) {
        const batch = queue.take();
        if (batch !== null) sent.push(batch);
      } else if (chance < 0.75) {
        // The owner has carried out some of what was sent to it.
        for (const batch of sent.slice(0, prng.below(sent.length + 1))) owner.append(batch);
        queue.lost();
        sent = [];
        queue.opened();
      } else {
        const batch = sent.shift();
        if (batch === undefined) continue;
        if (prng.chance(0.1) && owner.append(batch) === 'out of order') queue.outOfOrder(batch);
        else if (prng.chance(0.1) && !owner.log.includes(batch.items[0]?.name ?? '')) {
          if (queue.refused(batch)) for (const { name } of batch.items) told.add(name);
        } else if (owner.append(batch) === 'ok') queue.answered(batch);
        else queue.outOfOrder(batch);
      }
    }
    const expected = Array.from({ length: 60 }, (_, index) => `${index + 1} `).filter((name) => !told.has(name));
    assert.equal(owner.log, expected, `seed ${seed}`);
  }
});

t.run();
