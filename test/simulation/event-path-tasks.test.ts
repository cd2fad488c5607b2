/**
 * The event's path with tasks, under a seeded world on a virtual clock: starts, aborts, replacements, retries, timeouts, calls that ignore
 * their signals, failing `onTask`, pauses, reloads, rebalances, stops, kills, lost commits, erases and a damaged store. Checks E190 to
 * E193 of core/SPEC.md, and E195 and E196 where the tasks are eager.
 */

import { NonRetryableError } from '../../core/events/results/failure.ts';
import type { Clock, TaskHandler } from '../../core/hooks/steps.ts';
import type { Task, TaskContext, TaskOutcome } from '../../core/hooks/tasks.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { PathRig } from '../support/path-rig.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { damageRead, endDamage } from '../support/store-damage.ts';
import { assert, suite } from '../support/suite.ts';
import { withVirtualDeadlines } from '../support/virtual-deadlines.ts';

const t = suite('simulation/event path with tasks');
t.after.each(endDamage);
t.after.each(() => PathRig.closeAll());

const STEPS = 80;
const SLOTS = 2;
const TIMEOUT_MS = 2000;
/** How long a reload waits for the calls that it has aborted. */
const ABORTED_MS = 500;
const NEVER = new AbortController().signal;
const KINDS = [
  'quick',
  'quick',
  'slow',
  'flaky',
  'failing',
  'deaf',
  'hanging',
  'chain',
  'bad outcome',
  'flaky outcome',
] as const;

/** An event's data, and its task's. */
interface Job {
  readonly id: string;
  readonly name: string;
  readonly kind: (typeof KINDS)[number] | 'abort';
}

interface Ledger {
  readonly events: readonly string[];
  readonly started: readonly string[];
  readonly ended: readonly string[];
}
const EMPTY: Ledger = { events: [], started: [], ended: [] };

interface Call extends Task<Job> {
  readonly life: number;
  /** It began before its commit. */
  isEarly: boolean;
  abortedMs: number | null;
  returnedMs: number | null;
}

const reached = new Set<string>();

class World {
  readonly #seed: number;
  readonly #isEager: boolean;
  readonly #chance: () => number;
  readonly #rig: PathRig<Ledger>;
  /** An erased key is never used again, so anything of it has come back. */
  readonly #keys = ['x/a', 'x/b', 'y/c', 'd'];
  readonly #erased = new Set<string>();
  readonly #sent: (Job & { readonly key: string; readonly atMs: number })[] = [];
  readonly #calls: Call[] = [];
  /** By job: its task's id, and the last call whose checkpoint has resolved. */
  readonly #ids = new Map<string, string>();
  readonly #checkpoints = new Map<string, number>();
  readonly #problems: string[] = [];
  #life = 0;
  /** The first call of the present handler. Calls that outlast a reload take none of its slots. */
  #firstCall = 0;
  #isPaused = false;
  #isFixed = false;

  constructor(seed: number, tasks: 'stored first' | 'eager') {
    this.#isEager = tasks === 'eager';
    this.#seed = seed;
    this.#chance = seededChance(seed);
    const retry = { attempts: 3, delayMs: 1200, jitter: 0 };
    this.#rig = new PathRig({
      handler: (clock) => this.#handler(clock),
      declares: { tasks: true },
      settings: {
        retry,
        concurrency: SLOTS,
        timeoutMs: TIMEOUT_MS,
        stopTimeoutMs: 1,
        ...(seed % 4 > 1 && { limits: { perTenant: {} }, priorities: true }),
      },
      pipeline: { inFlightMax: 8 },
      topic: { partitions: 2 },
    });
    // A lost commit takes time, so that other things happen while it is on its way.
    this.#rig.znodes.interfere((ops) => {
      const isLost = seed % 2 === 0 && ops.some(({ path }) => path.endsWith('/pipelines/p')) && this.#chance() < 0.3;
      return isLost ? this.#pick(['request lost', 'reply lost'] as const) : 'none';
    });
  }

  play(): Promise<void> {
    return withVirtualDeadlines(this.#rig.clock, () => this.#play());
  }

  async #play(): Promise<void> {
    const rig = this.#rig;
    // A task begins early only if a slot is free, and a disturbance has to come within its hold.
    const kinds = this.#isEager ? [...KINDS, ...Array<Job['kind']>(60).fill('quick')] : KINDS;
    await rig.restart();
    for (let step = 0; step < STEPS; step += 1) {
      for (let left = this.#chance() < 0.1 ? 12 : 1; left > 0; left -= 1)
        await this.#send(this.#chance() < 0.15 ? 'abort' : this.#pick(kinds), this.#pick(['x', 'y', 'z']));
      await rig.clock.advance(Math.floor(this.#chance() ** 2 * (this.#isEager && step % 4 > 0 ? 80 : 1500)));
      await this.#disturb();
      if (step === STEPS / 2) await this.#erase();
    }
    // Nothing replaces these, so each run reaches every end.
    for (const kind of KINDS) await this.#send(kind, kind);
    await this.#setPaused(false);
    await rig.clock.advance(300_000);
    endDamage();
    this.#isFixed = true;
    const { length } = this.#calls;
    if ((await rig.during(rig.pipelines.redrive({ pipeline: 'p' }))).redriven > 0) reached.add('redrive');
    await rig.clock.advance(60_000);
    this.#check(this.#calls.length === length, 'E191: a redrive has run a task');
    await this.#checkEnd();
  }

  #handler(clock: Clock): TaskHandler<Ledger> {
    this.#firstCall = this.#calls.length;
    const start = (state: Ledger, job: Job) => ({
      state: { ...state, started: [...state.started, job.id] },
      tasks: { [job.name]: { data: job, eager: this.#isEager } },
    });
    return {
      handle: async ({ data }, { state: before = EMPTY, signal, isUncertain }) => {
        const job = data as Job;
        if (this.#calls.some((call) => call.data.id === job.id)) {
          reached.add('start again');
          this.#check(this.#isEager && isUncertain === true, `E196: ${job.id} comes again after its task has begun`);
        }
        await clock.wait(Math.floor(this.#chance() * 40), signal);
        const state = { ...before, events: [...before.events, job.id] };
        return job.kind === 'abort' ? { state, tasks: { [job.name]: null } } : start(state, job);
      },
      runTask: (task, context) => this.#run(task as Task<Job>, context, clock),
      onTask: async (outcome, { state: before = EMPTY, signal, attempt }) => {
        const job = outcome.data as Job;
        this.#checkOutcome(outcome, job, before);
        if (this.#chance() < 0.5) await clock.wait(Math.floor(this.#chance() * 60), signal);
        if (job.kind === 'bad outcome' && !this.#isFixed) throw new NonRetryableError('bad');
        if (job.kind === 'flaky outcome' && attempt === 1) throw new Error('flaky');
        const state = { ...before, ended: [...before.ended, job.id] };
        return job.kind === 'chain' ? start(state, { ...job, id: `${job.id}+`, kind: 'quick' }) : { state };
      },
    };
  }

  async #run(task: Task<Job>, context: TaskContext<Ledger>, clock: Clock): Promise<number> {
    const { signal, attempt, checkpoint } = context;
    const { id, kind } = task.data;
    this.#checkStart(task, context);
    const call: Call = { ...task, life: this.#life, isEarly: false, abortedMs: null, returnedMs: null };
    const number = this.#calls.push(call) - 1;
    signal.addEventListener('abort', () => (call.abortedMs = clock.now()));
    try {
      if (this.#isEager) call.isEarly = await this.#isEarly(task);
      if (kind === 'slow' || kind === 'flaky') await checkpoint(number).then(() => this.#checkpoints.set(id, number));
      const ms = kind === 'hanging' && attempt === 1 ? 3 * TIMEOUT_MS : this.#chance() * (kind === 'quick' ? 20 : 1500);
      await clock.wait(Math.floor(ms), kind === 'deaf' || kind === 'hanging' ? NEVER : signal);
      if (kind === 'deaf' || kind === 'hanging') await checkpoint(number).catch(() => reached.add('refused write'));
      if (kind === 'failing' || (kind === 'flaky' && attempt === 1)) throw new Error(kind);
      return number;
    } finally {
      call.returnedMs = clock.now();
    }
  }

  async #isEarly({ key, data: { id } }: Task<Job>): Promise<boolean> {
    const { started } = ((await this.#rig.pipelines.keysOf('p').stateOf(key)) ?? EMPTY) as Ledger;
    if (started.includes(id)) return false;
    reached.add('early');
    this.#check(this.#calls.filter(({ data }) => data.id === id).length === 1, `E196: ${id} begins early again`);
    return true;
  }

  #checkStart({ key, name, data: job }: Task<Job>, { id, state = EMPTY, resumed = -1 }: TaskContext<Ledger>): void {
    const running = this.#running();
    if (resumed !== -1) reached.add('resumed');
    this.#check(!this.#isPaused && !this.#erased.has(key), `E192: ${job.id} starts in a pause, or after its erase`);
    this.#check(state.started.includes(job.id), `E190: ${job.id} starts before its commit`);
    this.#check(!state.ended.includes(job.id), `E191: ${job.id} starts after its outcome`);
    this.#check(
      !running.some((one) => one.key === key && one.name === name),
      `E192: two calls of ${key}/${name} at once`,
    );
    this.#checkSlots(key, running);
    this.#check((this.#ids.get(job.id) ?? id) === id, `E190: ${job.id} has a new id`);
    this.#check(Number(resumed) >= (this.#checkpoints.get(job.id) ?? -1), `E190: ${job.id} has lost its checkpoint`);
    const later = this.#sent.slice(Number(job.id) + 1).find((one) => one.key === key && one.name === name);
    this.#check(
      job.id.endsWith('+') || !state.events.includes(later?.id ?? ''),
      `E192: ${job.id} starts after its abort`,
    );
    this.#ids.set(job.id, id);
  }

  #checkSlots(key: string, running: readonly Call[]): void {
    const isAbandoned = (call: Call): boolean =>
      !this.#calls.includes(call, this.#firstCall) &&
      (call.abortedMs ?? Infinity) + ABORTED_MS <= this.#rig.clock.now();
    const keys = running.filter((call) => !isAbandoned(call)).map((call) => call.key);
    this.#check(new Set([key, ...keys]).size <= SLOTS, 'E193: too many keys run');
  }

  #checkOutcome({ key, result, error }: TaskOutcome, job: Job, { events }: Ledger): void {
    reached.add(String(error?.code ?? error?.message ?? 'result'));
    this.#check(
      !this.#running().some(({ data }) => data.id === job.id),
      `E192: ${job.id} has an outcome while it runs`,
    );
    if (error !== undefined) {
      const wasAborted = this.#calls.some(({ data, abortedMs }) => data.id === job.id && abortedMs !== null);
      return this.#check(error.isUncertain || !wasAborted, `E192: ${job.id} was aborted, and is not uncertain`);
    }
    const call = this.#calls[Number(result)];
    this.#check(call?.data.id === job.id && call.abortedMs === null, `E192: ${job.id} has a result after its abort`);
    const missing = this.#sent.find(
      (one) => one.key === key && one.atMs < (call?.returnedMs ?? 0) && !events.includes(one.id),
    );
    this.#check(
      missing === undefined || call?.isEarly === true,
      `E191: the outcome of ${job.id} overtook event ${missing?.id}`,
    );
  }

  /** The calls of this process that the runtime still has to wait for. */
  #running(): readonly Call[] {
    const nowMs = this.#rig.clock.now();
    return this.#calls.filter(
      ({ life, abortedMs, returnedMs }) =>
        life === this.#life && returnedMs === null && nowMs < (abortedMs ?? nowMs) + TIMEOUT_MS,
    );
  }

  async #send(kind: Job['kind'], name: string): Promise<void> {
    const job: Job = { id: String(this.#sent.length), name, kind };
    const key = this.#pick(this.#keys);
    this.#sent.push({ ...job, key, atMs: this.#rig.clock.now() });
    await this.#rig.publish([`${job.id}:${key}`], {
      data: job,
      priority: this.#isEager && this.#sent.length % 4 > 0 ? 3 : 1 + (this.#sent.length % 3),
    });
  }

  async #disturb(): Promise<void> {
    const rig = this.#rig;
    const luck = this.#chance();
    if (luck < 0.1) {
      if (luck < 0.03) await rig.during(rig.pipelines.stop());
      await rig.close();
      this.#life += 1;
      await rig.restart(Math.floor(this.#chance() * 2000));
    } else if (luck < 0.13) await rig.during(rig.reload());
    else if (luck < 0.19) await rig.reassign();
    else if (luck < 0.22) await this.#erase();
    else if (luck < 0.3) damageRead(Math.ceil(this.#chance() * 40), () => reached.add('damage'));
    else if (luck < 0.34) await rig.during(rig.pipelines.redrive({ pipeline: 'p' }));
    else if (luck < (this.#isPaused ? 0.6 : 0.38)) await this.#setPaused(!this.#isPaused);
  }

  async #erase(): Promise<void> {
    const key = this.#keys.shift() ?? '';
    this.#keys.push(`${key}'`);
    await this.#rig.during(this.#rig.pipelines.erase(key));
    this.#erased.add(key);
    reached.add('erase');
    this.#check(
      !this.#running().some((one) => one.key === key && one.abortedMs === null),
      `E150: a task of ${key} is not aborted`,
    );
  }

  async #setPaused(isPaused: boolean): Promise<void> {
    const { pipelines } = this.#rig;
    this.#isPaused = false;
    await this.#rig.during(isPaused ? pipelines.pause('p') : pipelines.resume('p'));
    this.#isPaused = isPaused;
  }

  async #checkEnd(): Promise<void> {
    const rig = this.#rig;
    const keys = rig.pipelines.keysOf('p');
    for (const key of [...this.#keys, ...this.#erased]) {
      const { events, started, ended } = ((await keys.stateOf(key)) ?? EMPTY) as Ledger;
      const sent = this.#sent.filter((one) => one.key === key && !this.#erased.has(key)).map(({ id }) => id);
      this.#check(events.join() === sent.join(), `E23: key ${key} has seen ${events}, not ${sent}`);
      this.#check(
        started.toSorted().join() === ended.toSorted().join(),
        `E191: ${key} has started ${started}, and ended ${ended}`,
      );
    }
    const left = await keys.query((records) =>
      ['j', 'u'].flatMap((kind) => records.noteNames({ from: `${kind}/`, before: `${kind}0`, limit: 3 })),
    );
    const { tasks, stored, inFlight } = rig.status;
    const counts = [tasks?.running, tasks?.waiting, tasks?.ended, stored, inFlight];
    this.#check(
      left.length === 0 && counts.every((count) => count === 0),
      `E190: ${left} and the counts ${counts} are left`,
    );
    assert.equal(this.#problems.slice(0, 3), []);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.#chance() * items.length)] as Item;
  }

  /** A handler that throws would only be retried, so problems are collected. */
  #check(holds: boolean, problem: string): void {
    if (!holds) this.#problems.push(`SEED=${this.#seed}, at ${this.#rig.clock.elapsedMs()} ms: ${problem}`);
  }
}

t('each task starts after its commit, never runs twice at once, and has one outcome, in its place', async () => {
  const seeds = seedsToPlay(4);
  for (const seed of seeds) {
    await new World(seed, 'stored first').play();
    await PathRig.closeAll();
  }
  const wanted = ['result', 'cancelled', 'failing', 'resumed', 'refused write', 'redrive', 'erase', 'damage'];
  if (seeds.length >= 4)
    assert.equal(
      wanted.filter((what) => !reached.has(what)),
      [],
    );
});

t('the same holds for eager tasks, which begin early only once, and then make their events uncertain', async () => {
  const seeds = seedsToPlay(5);
  for (const seed of seeds) {
    await new World(seed, 'eager').play();
    await PathRig.closeAll();
  }
  if (seeds.length >= 4) assert.equal([reached.has('early'), reached.has('start again')], [true, true]);
});

t.run();
