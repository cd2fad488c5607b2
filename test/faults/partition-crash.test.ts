/** Power failures under partition logs: what was acknowledged is there afterwards, in order and once, with nothing in between. */
import type { Appended, PartitionLog } from '../../runtime/events/storage/partition/partition-log.ts';
import { RefusedBatchError } from '../../runtime/events/storage/segments/errors.ts';
import { Prng } from '../simulation/prng.ts';
import { CrashDisk } from '../support/crash-disk.ts';
import { batch, contentOf, openLog } from '../support/partition-records.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const crash = suite('faults/partitions: power failures');

const ACTS = 'append append append append sync sync clean clean replace freeze restart zombie'.split(' ');
const PRODUCERS = 3;

type Cleanup = 'nothing goes' | 'old segments go' | 'compaction';

interface Sent {
  /** `key=number` each. */
  readonly words: readonly string[];
  readonly sequence: number;
}

/** An idempotent producer, which sends again what was not acknowledged, in order. */
class Producer {
  readonly id: number;
  /** Sent and not acknowledged, ascending. */
  waiting: Sent[] = [];
  #sequence = 0;

  constructor(id: number) {
    this.id = id;
  }

  next(words: readonly string[]): Sent {
    const sent = { words, sequence: this.#sequence };
    this.#sequence += words.length;
    this.waiting.push(sent);
    return sent;
  }
}

/** A partition with owners that come and go, and what its producers were promised. */
class World {
  readonly disk: CrashDisk;
  readonly prng: Prng;
  readonly #cleanup: Cleanup;
  readonly #producers = Array.from({ length: PRODUCERS }, (_, index) => new Producer(index + 1));
  /** By offset, what was acknowledged. */
  readonly #promised = new Map<number, string>();
  /** Owners that were replaced, and do not know it. */
  readonly #frozen: PartitionLog[] = [];
  #count = 0;
  #epoch = 1;
  #log: PartitionLog | null = null;

  constructor(seed: number, cleanup: Cleanup) {
    this.#cleanup = cleanup;
    this.prng = new Prng(seed);
    this.disk = new CrashDisk(this.prng.fork());
  }

  /** The owner. */
  get log(): PartitionLog {
    if (this.#log === null) throw new Error('nobody owns the partition');
    return this.#log;
  }

  /** Everybody sends again what waits. */
  async open(): Promise<void> {
    this.#log = await openLog({
      files: this.disk.files(),
      epoch: this.#epoch,
      settings: {
        segmentBytesMax: 900,
        indexIntervalBytes: 300,
        cleanup: this.#cleanup === 'compaction' ? 'compact' : 'delete',
        retentionMs: null,
        retentionBytes: this.#cleanup === 'old segments go' ? 3000 : null,
        dirtyRatioMin: 0.2,
        compactionKeysMax: 5,
        cleanSliceBytes: 600,
      },
    });
    for (const producer of this.#producers) for (const sent of producer.waiting) this.#send(producer, sent);
  }

  async act(): Promise<void> {
    const { prng, log } = this;
    switch (prng.pick(ACTS)) {
      case 'append': {
        const producer = prng.pick(this.#producers);
        if (producer.waiting.length === 5) return;
        const words = Array.from({ length: prng.between(1, 3) }, () => `k${prng.below(8)}=${++this.#count}`);
        this.#send(producer, producer.next(words));
        return;
      }
      case 'sync':
        await this.#acknowledge();
        return;
      case 'clean':
        for (let slice = prng.between(1, 8); slice > 0; slice--) {
          log.clean();
          await new Promise((resolve) => setImmediate(resolve));
        }
        return;
      case 'replace':
        await log.close();
        this.#epoch += 1;
        await this.open();
        return;
      case 'freeze':
        // Before anything is written, nothing on the disk says who came first. Nobody relies on anything then, either.
        if (this.#promised.size === 0) return;
        this.#frozen.push(log);
        this.#epoch += 1;
        await this.open();
        return;
      case 'restart':
        // In good order, and under the same epoch.
        await log.close();
        await this.open();
        return;
      default:
        await this.#haunt();
    }
  }

  /** The machine starts again: the same owner, or another one. */
  async restart(): Promise<void> {
    this.disk.restart();
    this.#frozen.length = 0;
    if (this.prng.chance(0.5)) this.#epoch += 1;
    await this.open();
  }

  async check(when: string): Promise<void> {
    await this.#acknowledge();
    const seen = contentOf(this.log, { bytesMax: this.prng.pick([1, 300, 1 << 20]) });
    const promised = [...this.#promised].sort(([a], [b]) => a - b).map(([offset, word]) => `${offset} ${word}`);
    assert.is(promised.length, this.#count, `${when}: each word has a place of its own`);
    if (this.#cleanup !== 'compaction') {
      const { startOffset } = this.log;
      if (this.#cleanup === 'nothing goes') assert.is(startOffset, 0, when);
      const kept = promised.filter((line) => Number.parseInt(line, 10) >= startOffset);
      return assert.equal(seen, kept, when);
    }
    const last = new Map(promised.map((line) => [/ (k\d+)=/.exec(line)?.[1], line]));
    const kept = promised.filter((line) => seen.includes(line));
    assert.equal(seen, kept, `${when}: nothing else, and in order`);
    for (const line of last.values()) assert.ok(seen.includes(line), `${when}: ${line} is missing`);
  }

  #send({ id: producerId }: Producer, { words, sequence: baseSequence }: Sent): Appended {
    const records = words.map((value) => ({ value, key: value.slice(0, value.indexOf('=')) }));
    return this.log.append(batch(records, { producerId, producerEpoch: 0, baseSequence }), 'client');
  }

  /** What a sync covers is promised, wherever the log says that it is. */
  async #acknowledge(): Promise<void> {
    const { log } = this;
    const covered = this.#producers.map((producer) => [...producer.waiting]);
    await log.sync();
    for (const [index, producer] of this.#producers.entries()) {
      for (const sent of covered[index] ?? []) {
        const { type, first } = this.#send(producer, sent);
        assert.is(type, 'repeated');
        for (const [place, word] of sent.words.entries()) this.#promised.set(first + place, word);
      }
      producer.waiting = producer.waiting.slice(covered[index]?.length);
    }
  }

  /** A frozen owner goes on, and wonders at its errors. */
  async #haunt(): Promise<void> {
    if (this.#frozen.length === 0) return;
    const zombie = this.prng.pick(this.#frozen);
    try {
      for (let count = this.prng.between(1, 5); count > 0; count--) {
        zombie.append(batch([{ value: 'zombie'.repeat(this.prng.between(1, 80)), key: 'k1' }]), 'client');
      }
      await zombie.sync();
      for (let slice = 0; slice < 20; slice++) {
        zombie.clean();
        await new Promise((resolve) => setImmediate(resolve));
      }
      if (this.prng.chance(0.3)) await zombie.close();
    } catch (error) {
      assert.not.instance(error, TypeError);
      assert.not.instance(error, RefusedBatchError);
    }
  }
}

/** Acts until the crash comes, or so many times; then the machine starts again. */
async function live(world: World, acts: number): Promise<void> {
  try {
    for (let count = 0; count < acts; count++) await world.act();
  } catch (error) {
    if (!world.disk.isDown) throw error;
  }
}

for (const cleanup of ['nothing goes', 'old segments go', 'compaction'] as const) {
  crash(`wherever the power fails, what was acknowledged is there, in order, once (${cleanup})`, async () => {
    for (const seed of seedsToPlay(3)) {
      const world = new World(seed, cleanup);
      await world.open();
      for (let life = 1; life <= 6; life++) {
        world.disk.crashAt = world.disk.steps + world.prng.between(1, 200);
        await live(world, 100);
        await world.restart();
        await world.check(`seed ${seed}, life ${life}`);
      }
      await world.log.close();
    }
  });
}

crash('a crash at every single step of one life, and one at every step of the recovery from it', async () => {
  for (let at = 1; ; at++) {
    const world = new World(7, 'compaction');
    world.disk.crashAt = at;
    try {
      await world.open();
    } catch (error) {
      if (!world.disk.isDown) throw error;
    }
    if (!world.disk.isDown) await live(world, 25);
    const isOver = !world.disk.isDown;
    for (let more = 1; more < 40; more += 3) {
      world.disk.restart();
      world.disk.crashAt = world.disk.steps + more;
      try {
        await world.open();
        break;
      } catch (error) {
        if (!world.disk.isDown) throw error;
      }
    }
    await world.restart();
    await world.check(`step ${at}`);
    await world.log.close();
    if (isOver) return assert.ok(at > 25, `the life has only ${at} steps`);
    assert.ok(at < 2000, 'the life ends');
  }
});

crash.run();
