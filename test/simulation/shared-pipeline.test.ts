/**
 * Several processes share a pipeline on a virtual clock, while its topic grows and processes come, stop and are killed. Keys have tasks,
 * timers, entries, retries and delayed events. Checks E350 to E354, and E357 of core/SPEC.md.
 */

import { Subject } from 'rxjs';
import { RetryLaterError } from '../../core/events/results/failure.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import type { TaskHandler } from '../../core/hooks/steps.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { openBrokerGroups } from '../../runtime/events/topics/groups/broker-member.ts';
import { sharedAbort } from '../../runtime/kit/shared-abort.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { VirtualClock } from '../../runtime/testing/virtual-clock.ts';
import { range } from '../support/handler-rig.ts';
import { withChildren } from '../support/map-tree.ts';
import { ModelBroker } from '../support/model-broker.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('simulation/shared pipeline', { timeoutMs: 600_000 });

const NEVER = sharedAbort().signal;
const STEPS = 90;
const STOP_MS = 4000;
const KEYS = range(12, (at) => `t${at % 3}/${at}`);
/** They outlast a handover. `long` stores checkpoints, and `deaf` ignores its signal. */
const TASK_MS: Readonly<Record<string, number>> = { short: 3000, long: 9000, deaf: 20_000 };
const KINDS = ['plain', 'plain', 'plain', 'short', 'short', 'long', 'deaf', 'timer', 'retried', 'delayed', 'late'];
/** The first call of such an event ignores its signal. The second kind also outlasts its timeout. */
const CALL_MS: Readonly<Record<string, number>> = { slow: 20_000, overdue: 45_000 };
/** These have no place in their key's order. A `late` one comes from a producer that still knows only one partition. */
const UNORDERED = ['delayed', 'late'];

/** The ids of a key's events, and those of its tasks and timers that have ended. */
interface Ledger {
  readonly events: readonly string[];
  readonly ended: readonly string[];
}
const EMPTY: Ledger = { events: [], ended: [] };

class World {
  readonly #seed: number;
  readonly #chance: () => number;
  readonly #clock = new VirtualClock();
  readonly #znodes = new MapZnodes();
  readonly #notices = new Subject<unknown>();
  readonly #broker: ModelBroker;
  readonly #processes = new Map<string, Pipelines>();
  readonly #sent: { readonly id: string; readonly type: string; readonly key: string }[] = [];
  /** By task: the process in which it has started last, and its last checkpoint that was stored. */
  readonly #started = new Map<string, string>();
  readonly #checkpoints = new Map<string, number>();
  /** By key: the process in which a call ignores its signal. */
  readonly #calling = new Map<string | null, string>();
  readonly #failed = new Set<string>();
  readonly #problems: string[] = [];
  #lives = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#chance = seededChance(seed);
    this.#broker = new ModelBroker(this.#clock, this.#chance);
    this.#znodes.interfere((ops) => {
      if (ops.some(({ path }) => path.endsWith('/redriven')))
        this.#clock.startTimer(10, () => this.#notices.next({ type: 'present' }));
      return 'none';
    });
  }

  async play(): Promise<void> {
    const counts = this.#seed % 2 === 0 ? [4, 12] : [2, 3, 5];
    if (this.#seed % 3 === 0) await this.#growAlone(counts.shift() ?? 1);
    await this.#start();
    await this.#start();
    for (let step = 0; step < STEPS; step += 1) {
      await this.#traffic();
      if (step % 35 === 12) this.#broker.topic('in').grow(counts.shift() ?? 0);
      if (this.#chance() < 0.08) await this.#start();
      if (this.#chance() < 0.04 * (this.#processes.size - 1)) await this.#end(this.#chance() < 0.4 ? 'kill' : 'stop');
    }
    await this.#clock.advance(400_000);
    await this.#check();
  }

  async close(): Promise<void> {
    for (const pipelines of this.#processes.values()) await pipelines.close();
  }

  /** A single process leaves its keys' records where they are. */
  async #growAlone(count: number): Promise<void> {
    await this.#start('alone');
    for (let step = 0; step < 10; step += 1) await this.#traffic();
    await this.#clock.advance(4000);
    this.#broker.topic('in').grow(count);
    for (let step = 0; step < 5; step += 1) await this.#traffic();
    await this.#end('stop');
  }

  async #traffic(): Promise<void> {
    for (let left = this.#chance() < 0.1 ? 12 : 2; left > 0; left -= 1) {
      const kinds = this.#chance() < 0.04 ? Object.keys(CALL_MS) : KINDS;
      const [id, type, key] = [`e${this.#sent.length}`, this.#pick(kinds), this.#pick(KEYS)];
      const delay = type === 'delayed' && { notbefore: new Date(this.#clock.now() + 30_000).toISOString() };
      const event = { specversion: '1.0', source: '/world', id, type, partitionkey: key, ...delay } as const;
      this.#sent.push({ id, type, key });
      this.#broker.topic('in').append([event], type === 'late' ? 1 : undefined);
    }
    await this.#clock.advance(Math.floor(this.#chance() ** 2 * 3000));
  }

  async #start(how: 'shared' | 'alone' = 'shared'): Promise<void> {
    const [clock, znodes, ownId] = [this.#clock, this.#znodes, `process-${++this.#lives}`];
    const create = () => this.#handler(ownId);
    const use = defineHandler<undefined, Ledger>({ name: 'ledger', tasks: true, entries: true, create });
    const fair = this.#seed % 4 > 1 && { limits: { perTenant: {} } };
    const handler = { use, concurrency: 8, stopTimeoutMs: STOP_MS, timeoutMs: 30_000, ...fair };
    const inline = { pipelines: [{ name: 'p', topic: 'in', propagator: { use: this.#broker.plugin }, handler }] };
    const { config, directory } = await loadConfig({ inline, env: {}, cwd: process.cwd() });
    const trace = (text: string): void => void (process.env.SEED && console.log(clock.elapsedMs(), ownId, text));
    const processes = { ownId, readIds: async () => [...this.#processes.keys()] };
    const sharing = { process: ownId, machine: 'one', neighbours: { ownId, onGone: () => () => {} } };
    const pipelines = await startPipelines({
      config,
      directory,
      znodes,
      brokerGroups: async (seams, signal) => openBrokerGroups(withChildren(znodes), seams, signal, processes),
      sharing: how === 'shared' ? sharing : null,
      watch: () => unchecked(this.#notices),
      seams: {
        clock,
        random: seededChance(this.#lives),
        log: { info: trace, warn: trace },
        startTimer: (ms, ring) => clock.startTimer(ms, ring),
      },
    });
    this.#processes.set(ownId, pipelines);
  }

  /** The real stop polls in real time, so this one pauses the process by itself. */
  async #end(how: 'stop' | 'kill'): Promise<void> {
    const [id, pipelines] = this.#pick([...this.#processes]);
    if (how === 'stop') {
      pipelines.lifecycle.followPauses(Buffer.from('["p"]'));
      await this.#clock.advance(STOP_MS);
    }
    await pipelines.close();
    this.#processes.delete(id);
  }

  #handler(process: string): TaskHandler<Ledger> {
    const ended = (id: string, state = EMPTY) => ({ state: { ...state, ended: [...state.ended, id] } });
    return {
      handle: async ({ id, type }, { key, state = EMPTY, signal }) => {
        const other = this.#calling.get(key) ?? '';
        if (this.#processes.has(other)) this.#problems.push(`E351: key ${key} runs in ${other} and ${process}`);
        if (type in CALL_MS && !this.#failed.has(id)) {
          this.#failed.add(id);
          this.#calling.set(key, process);
          await this.#clock.wait(CALL_MS[type] ?? 0, NEVER);
          if (this.#calling.get(key) === process) this.#calling.delete(key);
        }
        await this.#clock.wait(30, signal);
        if (type === 'retried' && !this.#failed.has(id)) {
          this.#failed.add(id);
          throw new RetryLaterError('later', 12_000);
        }
        return {
          state: { ...state, events: [...state.events, id] },
          entries: { [id]: type },
          ...(type === 'timer' && { timers: { [id]: { afterMs: 25_000 } } }),
          ...(type in TASK_MS && { tasks: { [id]: { data: type } } }),
        };
      },
      onTimer: ({ name }, { state }) => ended(name, state),
      onTask: ({ name }, { state }) => ended(name, state),
      runTask: async ({ name, data }, { signal, checkpoint, resumed = 0 }) => {
        const other = this.#started.get(name) ?? '';
        if (this.#processes.has(other))
          this.#problems.push(`E357: ${data} task ${name} of ${other} starts in ${process}`);
        if (Number(resumed) < (this.#checkpoints.get(name) ?? 0))
          this.#problems.push(`E357: ${name} lost a checkpoint`);
        this.#started.set(name, process);
        const parts = data === 'long' ? 3 : 1;
        for (let part = Number(resumed) + 1; part <= parts; part += 1) {
          await this.#clock.wait((TASK_MS[String(data)] ?? 0) / parts, data === 'deaf' ? NEVER : signal);
          if (part < parts) await checkpoint(part).then(() => this.#checkpoints.set(name, part));
        }
      },
    };
  }

  async #check(): Promise<void> {
    const keys = this.#pick([...this.#processes.values()]).keysOf('p');
    const same = (found: readonly string[], sent: readonly { id: string }[], what: string): void => {
      const ids = sent.map(({ id }) => id);
      if (String(found) !== String(ids)) this.#problems.push(`${what}: expected ${ids}, found ${found}`);
    };
    const sorted = (ids: readonly string[]) => ids.toSorted((a, b) => Number(a.slice(1)) - Number(b.slice(1)));
    for (const key of KEYS) {
      const [found] = await keys.states({ key, limit: 1 });
      const { events, ended } = unchecked<Ledger>(found?.state ?? EMPTY);
      const sent = this.#sent.filter((one) => one.key === key);
      const ordered = sent.filter(({ type }) => !UNORDERED.includes(type));
      const inOrder = events.filter((id) => ordered.some((one) => one.id === id));
      const ending = sent.filter(({ type }) => type === 'timer' || type in TASK_MS);
      same(sorted(events), sent, `E352: events of ${key}`);
      same(sorted(ended), ending, `E352: tasks and timers of ${key}`);
      same(inOrder, ordered, `E354: order of ${key}`);
    }
    assert.equal(this.#problems, [], `SEED=${this.#seed} node dist/test/run.js simulation/shared-pipeline`);
  }

  #pick<One>(all: readonly One[]): One {
    return unchecked(all[Math.floor(this.#chance() * all.length)]);
  }
}

t(
  'every key counts each event, task and timer once and in order, and a task starts again only once its process has ended',
  async () => {
    for (const seed of seedsToPlay(4)) {
      const world = new World(seed);
      await world.play().finally(() => world.close());
    }
  },
);

t.run();
