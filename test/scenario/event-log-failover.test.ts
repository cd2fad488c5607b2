/**
 * Owners of partitions are lost while events are published and read: nothing that was answered is lost, nothing is there
 * twice, keys keep their order, and only the lost owner's partitions move. Real threads; on disk and in memory.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Delivery } from '../../core/events/contracts.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import type { EventLog } from '../../runtime/events/topics/event-log.ts';
import type { MoveReport } from '../../runtime/events/topics/owners/owner-placement.ts';
import { numbered, numberOf, startEventRuntime } from '../support/event-runtime.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const PARTITIONS = 12;
const KEYS = 20;
const KILLS = 2;

const t = suite('scenario/event log failover');
let running: Runtime | null = null;
let directory: TemporaryDirectory | null = null;

t.after.each(async () => {
  await running?.close();
  running = null;
  directory?.remove();
  directory = null;
});

async function begin(onDisk: boolean): Promise<{ readonly runtime: Runtime; readonly log: EventLog }> {
  directory = onDisk ? makeTemporaryDirectory('event-failover') : null;
  const place = directory === null ? {} : { dataDir: directory.path };
  const { runtime } = await startEventRuntime({ ...place, topics: { orders: { partitions: PARTITIONS } } });
  running = runtime;
  return { runtime, log: await runtime.eventLog() };
}

/** Publishes batches until it is stopped, as quickly as they are read. */
class Producer {
  readonly #runtime: Runtime;
  #published = 0;
  #isStopped = false;
  readonly #running: Promise<void>;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
    this.#running = this.#run();
    // The caller that stops it gets the error.
    this.#running.catch(() => undefined);
  }

  get published(): number {
    return this.#published;
  }

  async stop(): Promise<number> {
    this.#isStopped = true;
    await this.#running;
    return this.#published;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await this.#runtime.publish('orders', numbered(this.#published, 10, KEYS));
      this.#published += 10;
      await delay(2);
    }
  }
}

/** Reads and settles until the group has everything up to a number. */
class Reader {
  readonly deliveries: Delivery[] = [];
  readonly #runtime: Runtime;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  async readAll(count: () => number | null): Promise<void> {
    const consumer = await this.#runtime.consumer('orders', { group: 'readers', ack: 'manual' });
    const done = eventually(() => this.#isDone(count), { withinMs: 280_000 });
    done.catch(() => undefined);
    while (this.#isDone(count) === null) {
      const pulled = await Promise.race([consumer.pull(), done]);
      if (pulled === true || pulled === null) break;
      this.deliveries.push(...pulled);
      await consumer.settle(pulled);
    }
    await consumer.close();
  }

  #isDone(count: () => number | null): true | null {
    const wanted = count();
    return wanted !== null && this.deliveries.length >= wanted ? true : null;
  }
}

function ownersOf(log: EventLog): Promise<readonly (number | null)[]> {
  return log.topics().then(([topic]) => topic?.partitions.map(({ owner }) => owner) ?? []);
}

/** Ascending, each once. */
function partitionsOf(rounds: readonly MoveReport[]): readonly number[] {
  const moved = rounds.flatMap((round) => round.moved.map(({ partition }) => partition));
  return [...new Set(moved)].sort((a, b) => a - b);
}

function assertOnceAndInOrder(deliveries: readonly Delivery[], count: number): void {
  const numbers = deliveries.map(numberOf).sort((a, b) => a - b);
  assert.equal(
    numbers,
    Array.from({ length: count }, (_, number) => number),
  );
  const last = new Map<string, number>();
  for (const delivery of deliveries) {
    const key = delivery.key ?? '';
    assert.ok(numberOf(delivery) > (last.get(key) ?? -1), `${key}: ${numberOf(delivery)} after ${last.get(key)}`);
    last.set(key, numberOf(delivery));
  }
}

for (const onDisk of [true, false]) {
  t(
    `${onDisk ? 'on disk' : 'in memory'}: killed owners cost nothing that was answered, and move nothing but their own`,
    async () => {
      const { runtime, log } = await begin(onDisk);
      const producer = new Producer(runtime);
      const reader = new Reader(runtime);
      let total: number | null = null;
      const reading = reader.readAll(() => total);
      reading.catch(() => undefined);
      for (let round = 1; round <= KILLS; round += 1) {
        const goal = producer.published + 200;
        await eventually(() => producer.published >= goal);
        const before = await ownersOf(log);
        const moves = log.moves.length;
        const killed = await runtime.killReplica(((round - 1) % 3) + 1);
        const lost = before.flatMap((owner, partition) => (owner === killed ? [partition] : []));
        // Who comes back takes the same ones again.
        await eventually(async () => log.moves.length > moves && (await ownersOf(log)).join() === before.join());
        const rounds = log.moves.slice(moves);
        // One round each way, or more where a partition was not at rest before the next news.
        assert.equal(partitionsOf(rounds), lost, `round ${round}: away from replica ${killed}, and back`);
        const told = rounds.map(({ moved, pauseMs }) => `${moved.length} moved in ${pauseMs} ms`).join(', then ');
        console.log(`replica ${killed} killed, of ${PARTITIONS} partitions ${told}`);
      }
      total = await producer.stop();
      await reading;
      assertOnceAndInOrder(reader.deliveries, total);
      const duplicates = reader.deliveries.length - new Set(reader.deliveries.map(numberOf)).size;
      console.log(`${total} events, ${duplicates} duplicates`);
    },
  );
}

t('a frozen owner is passed over, and what it answers when it wakes up is refused', async () => {
  const { runtime, log } = await begin(true);
  await runtime.publish('orders', numbered(0, 100, KEYS));
  const [frozen] = await ownersOf(log);
  assert.ok(frozen !== null && frozen !== undefined);
  // Blocked with appends in its queue, which it will carry out when it moves again.
  const thaw = runtime.freezeReplica(frozen, 1000);
  const publishing = runtime.publish('orders', numbered(100, 100, KEYS));
  await log.evacuate(frozen);
  await publishing;
  const owners = await ownersOf(log);
  assert.ok(!owners.includes(frozen), `${frozen} still owns ${owners}`);
  await thaw;
  await runtime.publish('orders', numbered(200, 100, KEYS));
  await log.readmit(frozen);
  await runtime.publish('orders', numbered(300, 100, KEYS));
  const reader = new Reader(runtime);
  await reader.readAll(() => 400);
  assertOnceAndInOrder(reader.deliveries, 400);
  assert.ok((await ownersOf(log)).includes(frozen), 'it has got nothing back');
});

t.run();
