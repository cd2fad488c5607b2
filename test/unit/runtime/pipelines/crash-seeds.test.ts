/**
 * Random runs of whole pipelines: failing handlers, lost answers, concurrent writers, duplicate deliveries, and a
 * process that dies at any commit and restarts. In the end every event has exactly one outcome, and keys kept their order.
 */

import { NonRetryableError } from '../../../../core/events/results/failure.ts';
import { VirtualClock } from '../../../../runtime/app/testing.ts';
import type { Pipelines } from '../../../../runtime/pipelines/pipelines.ts';
import { startTestPipelines, testPlugin } from '../../../support/pipelines.ts';
import { newWorld, world } from '../../../support/plugins/model-propagator.ts';
import { resetScript, script } from '../../../support/plugins/scripted-handler.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';

const seeds = suite('runtime/pipeline/crash seeds');

const EVENTS = 40;
const KEYS = 5;
const MODEL = { use: testPlugin('model-propagator'), options: { partitions: 2 } };

class World {
  readonly chance: () => number;
  readonly clock = new VirtualClock();
  readonly #seed: number;
  #pipelines: Pipelines | null = null;
  #isDead = false;

  constructor(seed: number) {
    this.#seed = seed;
    this.chance = mulberry(seed);
    newWorld();
    resetScript();
    script.act = ({ id }) => {
      if (id.startsWith('bad')) throw new NonRetryableError('poison');
      if (this.chance() < 0.2) throw new Error('now and then');
      return undefined;
    };
  }

  async start(): Promise<Pipelines> {
    this.#isDead = false;
    const onPoison = ['park', 'dead-letter', 'stop'][this.#seed % 3];
    const handler = {
      use: testPlugin('scripted-handler'),
      threads: 0,
      options: { emit: 'out' },
      batchMax: 1 + (this.#seed % 7),
      concurrency: 1 + (this.#seed % 3),
      retry: { attempts: 1000, delayMs: 5, maxDelayMs: 40, jitter: 0 },
      onPoison,
      deadLetter: { topic: 'dead' },
      setAsideMax: this.#seed % 4 === 0 ? 2 : 1000,
      limits: this.#seed % 5 === 0 ? { perSecond: 500, burst: 3 } : {},
    };
    const pipelines = [
      { name: 'p', topic: 'orders', propagator: MODEL, handler, inFlightMax: 4 + (this.#seed % 20) },
      { name: 'out', topic: 'out', propagator: MODEL },
    ];
    const started = await startTestPipelines({ pipelines }, world.znodes, this.clock);
    this.#pipelines = started.pipelines;
    return started.pipelines;
  }

  /** From now on commits may fail, and after this many the process is dead: nothing more is applied. */
  suffer(commitsLeft: number): void {
    const last = world.znodes.commits + commitsLeft;
    world.znodes.faultOf = (commit) => {
      if (this.#isDead) return 'request lost';
      this.#isDead = commit >= last;
      const draw = this.chance();
      return draw < 0.15 ? 'reply lost' : draw < 0.3 ? 'request lost' : 'none';
    };
    world.znodes.beforeCommit = () => {
      if (this.chance() < 0.05) world.topics.get('out')?.disturb(this.chance() < 0.5 ? 0 : 1);
      if (this.chance() < 0.2) world.topics.get('orders')?.groups.get('p')?.redeliver();
    };
  }

  recover(): void {
    world.znodes.faultOf = () => 'none';
    world.znodes.beforeCommit = () => {};
  }

  async runUntil(isOver: () => boolean | Promise<boolean>): Promise<void> {
    for (let turn = 0; !(await isOver()); turn += 1) {
      assert.ok(
        turn < 5000,
        `seed ${this.#seed} stands still: ${JSON.stringify(this.#pipelines?.status().pipelines[0])}`,
      );
      await this.clock.advance(20);
    }
  }

  get isDead(): boolean {
    return this.#isDead;
  }
}

seeds('in random runs with crashes, every event has exactly one outcome, and keys keep their order', async () => {
  for (const seed of seedsToPlay(6)) await runSeed(seed);
});

async function runSeed(seed: number): Promise<void> {
  const run = new World(seed);
  let pipelines = await run.start();
  const orders = Array.from({ length: EVENTS }, (_, index) => ({
    type: 'order',
    id: `${index % 13 === 6 ? 'bad' : 'good'}${index}`,
    partitionkey: `k${index % KEYS}`,
  }));
  await pipelines.publish('orders', orders);
  for (let life = 0; life < 3; life += 1) {
    run.suffer(2 + Math.floor(run.chance() * 15));
    // If all remaining events are parked, nothing is committed any more: end the process then.
    let idle = 0;
    await run.runUntil(() => {
      idle = pipelines.status().pipelines[0]?.inFlight === 0 ? idle + 1 : 0;
      return run.isDead || idle > 20;
    });
    await pipelines.close();
    run.recover();
    pipelines = await run.start();
  }
  await run.runUntil(async () => {
    await pipelines.release({ pipeline: 'p', by: 'dead-letter' });
    return (await pipelines.lag('p')) === 0;
  });
  check(
    seed,
    orders.map(({ id }) => id),
  );
  await pipelines.close();
}

function check(seed: number, ids: readonly string[]): void {
  const shown = (topic: string) => {
    const model = world.topics.get(topic);
    return (model?.disk ?? []).flatMap((entries, partition) => entries.slice(0, model?.highWater(partition)));
  };
  const passed = shown('out').map(({ data }) => String(data));
  const dead = shown('dead').map(({ id }) => id);
  const good = ids.filter((id) => id.startsWith('good'));
  assert.equal([...passed].sort(), [...good].sort(), `seed ${seed}: passed on`);
  assert.is(new Set(dead).size, ids.length - good.length, `seed ${seed}: dead letters`);
  assert.is(dead.length, ids.length - good.length, `seed ${seed}: dead letters, each once`);
  const counts = (world.znodes.json('/handled/p') ?? {}) as Readonly<Record<string, number>>;
  for (let key = 0; key < KEYS; key += 1) {
    const ofKey = good.filter((id) => Number(id.slice(4)) % KEYS === key);
    assert.is(counts[`k${key}`], ofKey.length, `seed ${seed}: count of k${key}`);
    const inOrder = shown('out').filter(({ partitionkey }) => partitionkey === `k${key}`);
    assert.equal(
      inOrder.map(({ data }) => data),
      ofKey,
      `seed ${seed}: order of k${key}`,
    );
  }
}

function mulberry(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

seeds.run();
