/**
 * Random runs of pipelines with operators: lost answers, concurrent writers, partitions that move and return, and a process that
 * dies at any commit and restarts. Every event is counted once, each key in order, and counts never go back.
 */

import { VirtualClock } from '../../../../../runtime/app/testing.ts';
import type { Pipelines } from '../../../../../runtime/pipelines/pipelines.ts';
import { startTestPipelines, testPlugin } from '../../../../support/pipelines.ts';
import { orders, resetOrders } from '../../../../support/plugins/counting-operator.ts';
import { newWorld, world } from '../../../../support/plugins/model-propagator.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const seeds = suite('runtime/pipelines/operators crash seeds');

const EVENTS = 60;
const KEYS = 5;
const MODEL = { use: testPlugin('model-propagator'), options: { partitions: 2 } };

class World {
  readonly chance: () => number;
  readonly clock = new VirtualClock();
  readonly #seed: number;
  #pipelines: Pipelines | null = null;
  isDead = false;

  constructor(seed: number) {
    this.#seed = seed;
    this.chance = mulberry(seed);
    newWorld();
    resetOrders();
    orders.failing = (id) => id.startsWith('bad');
  }

  async start(): Promise<Pipelines> {
    this.isDead = false;
    const operators = [{ use: testPlugin('counting-operator'), options: { ticks: true } }];
    const handling = {
      batchMax: 1 + (this.#seed % 9),
      deadLetter: { topic: 'dead' },
      retry: { attempts: 1000, delayMs: 5 },
    };
    const pipelines = [{ name: 'p', topic: 'in', propagator: MODEL, operators, to: 'out', handling }];
    this.#pipelines = (await startTestPipelines({ pipelines }, world.znodes, this.clock)).pipelines;
    return this.#pipelines;
  }

  /** From now on commits may fail, and after this many the process is dead: nothing more is applied. */
  suffer(commitsLeft: number): void {
    const last = world.znodes.commits + commitsLeft;
    world.znodes.faultOf = (commit) => {
      if (this.isDead) return 'request lost';
      this.isDead = commit >= last;
      const draw = this.chance();
      return draw < 0.15 ? 'reply lost' : draw < 0.3 ? 'request lost' : 'none';
    };
    world.znodes.beforeCommit = () => {
      if (this.chance() < 0.05) world.topics.get('p.state')?.disturb(this.chance() < 0.5 ? 0 : 1);
      if (this.chance() < 0.2) world.topics.get('in')?.groups.get('p')?.redeliver();
      if (this.chance() < 0.2) orders.due = 1;
    };
  }

  recover(): void {
    world.znodes.faultOf = () => 'none';
    world.znodes.beforeCommit = () => {};
  }

  async runUntil(isOver: () => boolean | Promise<boolean>): Promise<void> {
    for (let turn = 0; !(await isOver()); turn += 1) {
      assert.ok(turn < 5000, `seed ${this.#seed} stands still: ${JSON.stringify(this.#pipelines?.status().pipelines)}`);
      await this.clock.advance(50);
    }
  }
}

seeds(
  'in random runs with crashes and reassignments, every event is counted once, in the order of its key',
  async () => {
    for (const seed of seedsToPlay(5)) await runSeed(seed);
  },
);

async function runSeed(seed: number): Promise<void> {
  const run = new World(seed);
  let pipelines = await run.start();
  const events = Array.from({ length: EVENTS }, (_, index) => {
    return { type: 'order', id: `${index % 17 === 9 ? 'bad' : 'e'}${index}`, partitionkey: `k${index % KEYS}` };
  });
  for (let at = 0; at < EVENTS; at += 15) await pipelines.publish('in', events.slice(at, at + 15));
  for (let life = 0; life < 4; life += 1) {
    run.suffer(2 + Math.floor(run.chance() * 12));
    let idle = 0;
    await run.runUntil(() => {
      idle = pipelines.status().pipelines[0]?.inFlight === 0 ? idle + 1 : 0;
      return run.isDead || idle > 30;
    });
    await pipelines.close();
    run.recover();
    pipelines = await run.start();
  }
  await run.runUntil(async () => (await pipelines.lag('p')) === 0);
  await pipelines.close();
  check(
    seed,
    events.map(({ id }) => id),
  );
}

function check(seed: number, ids: readonly string[]): void {
  const shown = (topic: string) => {
    const model = world.topics.get(topic);
    return (model?.disk ?? []).flatMap((entries, partition) => entries.slice(0, model?.highWater(partition)));
  };
  const out = shown('out');
  const good = ids.filter((id) => id.startsWith('e'));
  for (let key = 0; key < KEYS; key += 1) {
    const counted = out.filter(({ partitionkey }) => partitionkey === `k${key}`).map(({ id }) => id);
    const expected = good.filter((id) => Number(id.slice(1)) % KEYS === key).map((id, index) => `${id}=${index + 1}`);
    assert.equal(counted, expected, `seed ${seed}: k${key}`);
  }
  // Both partitions count their own ticks from 1, so lost or duplicated state shows in the numbers.
  const ticks = out.filter(({ type }) => type === 'tick').map(({ id }) => Number(id.slice(5)));
  for (let count = 1; count <= ticks.length; count += 1) {
    const times = (number: number): number => ticks.filter((tick) => tick === number).length;
    assert.ok(times(count) <= 2 && times(count) >= times(count + 1), `seed ${seed}: ticks ${ticks.join(' ')}`);
  }
  const dead = shown('dead').map(({ dloffset, dlpartition }) => `${dlpartition}/${dloffset}`);
  assert.is(new Set(dead).size, ids.length - good.length, `seed ${seed}: dead letters`);
  assert.is(dead.length, ids.length - good.length, `seed ${seed}: dead letters, each once`);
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
