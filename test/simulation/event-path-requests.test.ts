/**
 * The event's path with requests between keys and with streams, under a seeded world on a virtual clock. Keys of `p` ask keys of `child`
 * and each other, and the key that is asked streams its work before it replies. Meanwhile there are aborts, timeouts, cancels, erases,
 * pauses, reloads, rebalances, stops, kills, lost commits and a damaged store. Checks E200 to E202 of core/SPEC.md.
 */

import type { Subscription } from 'rxjs';
import type { StreamChunk } from '../../core/events/key-streams/stream-reader.ts';
import { NonRetryableError } from '../../core/events/results/failure.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import type { Clock, TaskHandler } from '../../core/hooks/steps.ts';
import type { TaskContext, TaskOutcome } from '../../core/hooks/tasks.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { PathRig } from '../support/path-rig.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { damageRead, endDamage } from '../support/store-damage.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('simulation/event path with requests and streams');
t.after.each(endDamage);
t.after.each(() => PathRig.closeAll());

const STEPS = 60;
const CALLERS = ['a', 'b', 'c'];
const WORDS = [0, 1, 2, 3, 4];
const KINDS = ['echo', 'work', 'work', 'work', 'bad', 'silent', 'abort'] as const;

interface Job {
  readonly id: string;
  readonly name: string;
  readonly kind: (typeof KINDS)[number];
  readonly from: string;
  readonly to: string;
  /** Only in the task of the key that is asked. */
  readonly address?: string | null;
}

/** Ids of jobs. */
type Ledger = Readonly<Record<'asked' | 'ended' | 'served' | 'worked', readonly string[]>>;
const EMPTY: Ledger = { asked: [], ended: [], served: [], worked: [] };

/** What a browser would show of a key's stream. */
interface Screen {
  after: string | null;
  subscription: Subscription | null;
  readonly chunks: Map<string | null, StreamChunk[]>;
}

const reached = new Set<string>();

class World {
  readonly #seed: number;
  readonly #chance: () => number;
  readonly #rig = new PathRig({ handler: () => ({}) });
  readonly #sent: Job[] = [];
  /** The jobs that may end as cancelled. */
  readonly #cancelled = new Set<string>();
  readonly #screens = new Map(
    [...CALLERS, 'x'].map((key): [string, Screen] => [key, { after: null, subscription: null, chunks: new Map() }]),
  );
  readonly #problems: string[] = [];
  #version = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#chance = seededChance(seed);
    this.#deploy();
    this.#rig.znodes.interfere((ops) => {
      const isOurs = ops.some(({ path }) => /\/pipelines\/(p|child)$/.test(path));
      return seed % 2 === 0 && isOurs && this.#chance() < 0.2
        ? this.#pick(['request lost', 'reply lost'] as const)
        : 'none';
    });
  }

  async play(): Promise<void> {
    const rig = this.#rig;
    await rig.restart();
    await this.#reconnect();
    for (let step = 0; step < STEPS; step += 1) {
      await this.#send();
      await rig.clock.advance(Math.floor(this.#chance() ** 2 * 1000));
      await this.#disturb();
    }
    for (const name of ['p', 'child']) await rig.during(rig.pipelines.resume(name));
    await rig.clock.advance(300_000);
    endDamage();
    this.#mayCancel(({ to }) => to === 'doomed');
    await rig.during(rig.pipelines.erase('doomed'));
    await rig.clock.advance(60_000);
    for (const key of this.#screens.keys()) await this.#checkKey(key);
    await rig.clock.advance(3_700_000);
    for (const name of ['p', 'child']) {
      const left = await rig.pipelines.keysOf(name).query((all) => all.noteNames({ from: 'd', before: '~', limit: 3 }));
      this.#check(left.length === 0, `${name} still has ${left}`);
    }
    assert.equal(this.#problems.slice(0, 3), []);
  }

  /** Gives both pipelines a new handler, for the next start or reload. */
  #deploy(): void {
    const use = defineHandler<undefined, Ledger>({
      name: `both-${++this.#version}`,
      tasks: true,
      create: (_, { clock }) => this.#handler(clock),
    });
    const handler = { use, concurrency: 2, stopTimeoutMs: 1, retry: { attempts: 50, delayMs: 100, maxDelayMs: 500 } };
    const pipelines = [
      { name: 'p', topic: 'in', handler },
      { name: 'child', topic: 'jobs', handler },
    ];
    const topics = { in: { partitions: 2 }, jobs: { partitions: 2 } };
    this.#rig.options = { ...this.#rig.options, config: { topics, pipelines } };
  }

  #handler(clock: Clock): TaskHandler<Ledger> {
    const add = (state: Ledger, list: keyof Ledger, { id }: Job): Ledger => ({
      ...state,
      [list]: [...state[list], id],
    });
    return {
      handle({ type, data }, { state = EMPTY, replyLater }) {
        const job = data as Job;
        const { kind, name, to } = job;
        if (kind === 'abort') return { tasks: { [name]: null } };
        if (type === 'job') {
          const request = {
            topic: CALLERS.includes(to) ? 'in' : 'jobs',
            event: { type: 'ask', partitionkey: to, data },
          };
          const timeoutMs = kind === 'silent' && to !== 'doomed' ? 700 : undefined;
          return { state: add(state, 'asked', job), tasks: { [name]: { request, data, timeoutMs } } };
        }
        if (kind === 'bad') throw new NonRetryableError('bad');
        if (kind === 'echo') return { state: add(state, 'served', job), reply: job.id };
        const task = { data: { ...job, address: replyLater() } };
        return { state: add(state, 'served', job), tasks: kind === 'work' ? { [job.id]: task } : {} };
      },
      runTask: (_, context) => this.#work(context, clock),
      onTask: (outcome, { state = EMPTY }) => {
        const job = outcome.data as Job;
        if (job.address) return { state: add(state, 'worked', job), replies: [{ to: job.address, reply: job.id }] };
        this.#checkOutcome(outcome, job);
        return { state: add(state, 'ended', job) };
      },
    };
  }

  async #work({ write, checkpoint, resumed = 0, signal }: TaskContext, clock: Clock): Promise<void> {
    for (const word of WORDS.slice(Number(resumed))) {
      write(word);
      const luck = this.#chance();
      if (luck < 0.07) throw new Error('flaky');
      if (luck < 0.2) await checkpoint(word + 1);
      else if (luck < 0.35) void checkpoint(word + 1);
      else await clock.wait(Math.floor(this.#chance() * 300), signal);
    }
  }

  #checkOutcome({ result, error }: TaskOutcome, { id, kind }: Job): void {
    const expected = kind === 'bad' ? 'dead-letter' : kind === 'silent' ? 'timeout' : id;
    const found = error?.code ?? result;
    reached.add(/erased/.exec(error?.message ?? '')?.[0] ?? String(error?.code ?? 'reply'));
    this.#check(
      found === expected || (found === 'cancelled' && this.#cancelled.has(id)),
      `E200: ${kind} ${id} has ended with ${found}`,
    );
  }

  async #send(): Promise<void> {
    const [from, to] = [this.#pick(CALLERS), this.#pick([...CALLERS, 'x', 'x', 'doomed', 'doomed'])];
    const kind = to === 'doomed' && this.#chance() < 0.6 ? 'silent' : this.#pick(KINDS);
    const job: Job = {
      id: String(this.#sent.length),
      name: this.#pick(['m', 'n', 'o']),
      kind,
      from,
      to,
    };
    this.#mayCancel((one) => one.from === from && one.name === job.name);
    this.#sent.push(job);
    await this.#rig.during(this.#rig.publish([`${job.id}:${from}`], { data: job }));
  }

  #mayCancel(matches: (job: Job) => boolean): void {
    for (const { id } of this.#sent.filter(matches)) this.#cancelled.add(id);
  }

  async #disturb(): Promise<void> {
    const rig = this.#rig;
    const { pipelines } = rig;
    const luck = this.#chance();
    if (luck < 0.12) {
      if (luck < 0.03) await rig.during(pipelines.stop());
      await rig.restart(Math.floor(this.#chance() * 2000));
      await this.#reconnect();
    } else if (luck < 0.15) {
      this.#deploy();
      await rig.during(rig.reload());
    } else if (luck < 0.21) await rig.reassign();
    else if (luck < 0.3) {
      this.#mayCancel(({ to }) => to === 'doomed');
      await rig.during<unknown>(luck < 0.27 ? pipelines.erase('doomed') : pipelines.cancel('child', { key: 'doomed' }));
    } else if (luck < 0.37) damageRead(Math.ceil(this.#chance() * 40), () => reached.add('damage'));
    else if (luck < 0.42) await rig.during(pipelines.pause(this.#pick(['p', 'child'])));
    else if (luck < 0.75) await rig.during(pipelines.resume(this.#pick(['p', 'child'])));
    else await this.#reconnect();
  }

  async #reconnect(): Promise<void> {
    for (const [key, screen] of this.#screens) {
      screen.subscription?.unsubscribe();
      screen.subscription = this.#rig.pipelines.keys.stream(pipelineOf(key), key, screen.after).subscribe({
        next: (item) => {
          screen.after = item.id;
          if (item.type !== 'start' && item.type !== 'ended') this.#show(screen, item as StreamChunk);
        },
        error: (error: unknown) => this.#check(false, `E202: the stream of ${key} has failed: ${error}`),
      });
    }
    await this.#rig.clock.advance(0);
  }

  #show({ chunks }: Screen, chunk: StreamChunk): void {
    const shown = chunks.get(chunk.task) ?? [];
    if (chunk.type === 'reset') reached.add(chunk.data === null ? 'reset' : 'reset to a checkpoint');
    const kept = shown.slice(0, shown.findIndex(({ id }) => id === chunk.data) + 1);
    chunks.set(chunk.task, chunk.type === 'reset' ? kept : [...shown, chunk]);
  }

  async #checkKey(key: string): Promise<void> {
    const state = await this.#rig.pipelines.keysOf(pipelineOf(key)).stateOf(key);
    const { asked, ended, served, worked } = (state ?? EMPTY) as Ledger;
    const same = (found: readonly unknown[], wanted: readonly unknown[], what: string): void =>
      this.#check(found.toSorted().join() === wanted.toSorted().join(), `${what} of ${key}: ${found}, not ${wanted}`);
    const sent = (matches: (job: Job) => boolean) =>
      this.#sent.flatMap((one) => (one.kind !== 'abort' && matches(one) ? one.id : []));
    same(
      asked,
      sent(({ from }) => from === key),
      'E200: the requests',
    );
    same(ended, asked, 'E200: the outcomes');
    same(
      served,
      sent(({ to, kind }) => to === key && kind !== 'bad'),
      'E200: the handled requests',
    );
    const shown = [...(this.#screens.get(key)?.chunks ?? [])].map(
      ([task, all]) => `${task}=${all.map(({ data }) => data).join('')}`,
    );
    same(
      shown,
      worked.map((id) => `${id}=${WORDS.join('')}done`),
      'E202: the screen',
    );
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.#chance() * items.length)] as Item;
  }

  #check(holds: boolean, problem: string): void {
    if (!holds) this.#problems.push(`SEED=${this.#seed}, at ${this.#rig.clock.elapsedMs()} ms: ${problem}`);
  }
}

function pipelineOf(key: string): string {
  return CALLERS.includes(key) ? 'p' : 'child';
}

t('each request is handled once and has one outcome, and each reader ends up with what its tasks wrote', async () => {
  const seeds = seedsToPlay(2);
  for (const seed of seeds) {
    await new World(seed).play();
    await PathRig.closeAll();
  }
  const wanted = ['reply', 'timeout', 'dead-letter', 'cancelled', 'erased', 'damage', 'reset', 'reset to a checkpoint'];
  if (seeds.length >= 2)
    assert.equal(
      wanted.filter((what) => !reached.has(what)),
      [],
    );
});

t.run();
