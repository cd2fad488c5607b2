/**
 * A pipeline on the real event log, whose offsets are never saved by time. So each crash lies between a batch and its save. A seed
 * chooses the traffic, the moment of the crash, and what follows it. Checks E390 to E392 of core/SPEC.md.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ZnodeOp } from '../../core/events/results/znode-op.ts';
import { groupRootPath } from '../../core/events/topics/names.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { EventLogTopics } from '../../runtime/app/local-topics.ts';
import { MapZnodes } from '../../runtime/app/testing/map-znodes.ts';
import { LogTarget, LogTopic } from '../../runtime/events/move/log-topic.ts';
import { TopicCopy } from '../../runtime/events/move/move-topic.ts';
import { ownTopicPath } from '../../runtime/events/pipeline/base/topics/own-topic.ts';
import { type Pipelines, startPipelines } from '../../runtime/events/pipeline/pipelines.ts';
import { systemClock } from '../../runtime/events/shared/seams.ts';
import { type FileImage, filesFromImage } from '../../runtime/events/storage/segments/memory-file-system.ts';
import type { EventLog } from '../../runtime/events/topics/event-log.ts';
import { SAVE_MS } from '../../runtime/events/topics/groups/position-notes.ts';
import { depositPipelines, KEYS, requestAll } from '../kills/deposits.ts';
import { collect } from '../support/collect.ts';
import { EventLogWorld } from '../support/event-log-world.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { Prng } from './prng.ts';

const t = suite('simulation/event path with position notes', { timeoutMs: 300_000 });

const NEXT = ['seek', 'deleted group', 'reload', 'rename', 'erase', 'growth', 'restore', 'move', 'lost tail'] as const;
const clock = {
  ...systemClock,
  wait: (ms: number, signal: AbortSignal) => systemClock.wait(ms === SAVE_MS ? 1e9 : ms, signal),
};

/** What a crash leaves: the files, and the ensemble's log. */
interface Disk {
  readonly image: FileImage;
  readonly txns: readonly (readonly ZnodeOp[])[];
}

class LoggedZnodes extends MapZnodes {
  readonly txns: (readonly ZnodeOp[])[] = [];

  override async commit(ops: readonly ZnodeOp[]): Promise<'committed' | 'conflict'> {
    const outcome = await super.commit(ops);
    if (outcome === 'committed') this.txns.push(ops);
    return outcome;
  }
}

class Life {
  readonly znodes = new LoggedZnodes();
  readonly log: EventLog;
  readonly #files: ReturnType<typeof filesFromImage>;
  #pipelines: Pipelines | null = null;

  constructor(image: FileImage, firstOffset?: number) {
    this.#files = filesFromImage(image);
    this.log = new EventLogWorld({
      files: this.#files,
      directory: '/events',
      znodes: this.znodes,
      clock,
      firstOffset,
    }).log;
  }

  static async after({ image, txns }: Disk, firstOffset?: number): Promise<Life> {
    const life = new Life(image, firstOffset);
    for (const ops of txns) await life.znodes.commit(ops);
    return life;
  }

  async start(name = 'account'): Promise<Pipelines> {
    const { log: eventLog, znodes } = this;
    const localTopics = new EventLogTopics({ eventLog: async () => eventLog, dataDir: null, storeDirs: [] });
    const seams = { clock: systemClock, random: Math.random, log: { info() {}, warn() {} } };
    this.#pipelines = await startPipelines({ ...(await configOf(name)), znodes, eventLog, localTopics, seams });
    return this.#pipelines;
  }

  async crash(): Promise<Disk> {
    const disk = { image: structuredClone(this.#files.image()), txns: [...this.znodes.txns] };
    await this.#pipelines?.close();
    await this.log.close();
    return disk;
  }
}

/** A renamed pipeline keeps its stored name. */
async function configOf(name: string, concurrency = 4) {
  const inline = {
    propagator: 'log',
    topics: { deposits: { partitions: 2 } },
    pipelines: depositPipelines({ concurrency }),
  };
  const { config, directory } = await loadConfig({ inline, env: {}, cwd: process.cwd() });
  const pipelines = config.pipelines.map((one) => (one.name === 'account' ? { ...one, name } : one));
  return { config: { ...config, pipelines }, directory };
}

/** As `events move` does, with another event log in the place of Kafka. */
async function move(from: Life): Promise<Life> {
  const to = new Life({});
  for (const name of ['deposits', 'account.state']) {
    const topic = await from.log.openTopic(name);
    const origin = { source: 'old', partitions: topic.partitions.length, placeBehind: async () => null };
    const target = new LogTarget(to.log, await to.log.intake(name, origin), name);
    const copy = new TopicCopy({
      source: new LogTopic(from.log, topic),
      target,
      nowMs: Date.now,
      signal: new AbortController().signal,
    });
    await collect(copy.copy());
    await copy.finish('exact');
    target.close();
  }
  await to.log.znodes.ensure(ownTopicPath('account.state'));
  await from.crash();
  return to;
}

class World {
  readonly #prng: Prng;
  /** By key: the deposits in the topic, and the balance. */
  readonly #accounts = KEYS.map((key) => ({ key, stored: 0, balance: 0 }));
  #life = new Life({});
  #restores = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
  }

  async play(seed: number): Promise<void> {
    try {
      let pipelines = await this.#life.start();
      for (const left = [...NEXT, ...NEXT]; left.length > 0; ) {
        const [next = 'seek'] = left.splice(this.#prng.below(left.length), 1);
        await this.#deposit(pipelines);
        const kept = this.#life.znodes.txns.length;
        for (let rounds = this.#prng.between(1, 4); rounds > 0; rounds -= 1) await this.#deposit(pipelines);
        // The outcome of these would depend on how far the pipeline has come.
        if (!['seek', 'deleted group', 'growth'].includes(next)) await this.#interrupt(pipelines);
        const { image, txns } = await this.#life.crash();
        const disk = { image, txns: next === 'lost tail' ? txns.slice(0, kept) : txns };
        this.#life = await Life.after(disk, next === 'restore' ? ++this.#restores * 1e12 : undefined);
        pipelines = await this.#continue(next);
        // After a growth, a key's old events are in another partition than this request.
        while ((await this.#life.log.groups('deposits')).some(({ lag }) => lag > 0)) await nextTurn();
        const expected = this.#accounts.map(({ balance }) => balance);
        assert.equal(await requestAll(pipelines, 'read'), expected, `SEED=${seed}: wrong balances after: ${next}`);
      }
    } finally {
      await this.#life.crash();
    }
  }

  async #deposit(pipelines: Pipelines): Promise<void> {
    await requestAll(pipelines, this.#prng.chance(0.3) ? 'announced' : 'deposit');
    this.#count();
  }

  /** Leaves events at any point of their path. */
  async #interrupt(pipelines: Pipelines): Promise<void> {
    await pipelines.publish(
      'deposits',
      KEYS.map((partitionkey) => ({ type: this.#prng.chance(0.1) ? 'announced' : 'deposit', partitionkey })),
    );
    this.#count();
    for (let turns = this.#prng.below(8); turns > 0; turns -= 1) await nextTurn();
  }

  #count(): void {
    for (const one of this.#accounts) Object.assign(one, { stored: one.stored + 1, balance: one.balance + 1 });
  }

  async #continue(next: (typeof NEXT)[number]): Promise<Pipelines> {
    const { log } = this.#life;
    if (next === 'seek') await log.seek('deposits', 'account', 'start');
    if (next === 'deleted group') await log.znodes.removeTree(groupRootPath('account'));
    if (next === 'seek' || next === 'deleted group') for (const one of this.#accounts) one.balance += one.stored;
    if (next === 'growth') await log.growTopic('deposits', (await log.openTopic('deposits')).partitions.length + 1);
    if (next === 'move') this.#life = await move(this.#life);
    if (this.#prng.chance(0.3)) this.#life = await Life.after(await this.#life.crash());
    const pipelines = await this.#life.start(next === 'rename' ? 'wallet' : 'account');
    if (next === 'reload') await pipelines.reload({ wanted: (await configOf('account', 2)).config });
    if (next === 'erase')
      await pipelines.erase(Object.assign(this.#prng.pick(this.#accounts), { stored: 0, balance: 0 }).key);
    await requestAll(pipelines, 'read');
    return pipelines;
  }
}

t('after a crash between a batch and its save, each event counts once, whatever follows', async () => {
  for (const seed of seedsToPlay(3)) await new World(seed).play(seed);
});

t.run();
