/**
 * The scheduler with all parts around it, under a seeded world on a virtual clock: a backlog, timers, long backoffs, dead letters and
 * their redrives, pauses, reloads, rebalances, orderly stops, kills, events that end the process, cancels, `setState`, erases,
 * `onFailure`, entries, labels and a damaged store. Checks E23, E38, E84 to E89, E131, E132, E150, E160 and E172 to E174 of core/SPEC.md.
 */

import { isDeepStrictEqual } from 'node:util';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { NonRetryableError } from '../../core/events/results/failure.ts';
import type { Clock, Handler, Handling } from '../../core/hooks/steps.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { listPages } from '../../runtime/events/shared/list-pages.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { collect } from '../support/collect.ts';
import { PathRig } from '../support/path-rig.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { damageRead, endDamage } from '../support/store-damage.ts';
import { assert, suite } from '../support/suite.ts';
import { changeBy, matchesModel, modelOf } from './entries-model.ts';

const t = suite('simulation/event path');
t.after.each(endDamage);
t.after.each(() => PathRig.closeAll());

const KEYS = ['x/a', 'x/b', 'x/c', 'y/d', 'y/e', 'z'];
/** Even seeds have tenants and priorities, and every fourth turns them on and off. */
const FAIR = { limits: { perTenant: { concurrent: 1 } }, priorities: true };
const UNFAIR = { limits: {}, priorities: false };
const STEPS = 70;
const BACKOFF_MS = 3000;
const ATTEMPTS = 5;
/** One end to begin with, one with the same work left, and one for each attempt. */
const DEATHS_MAX = 2 + ATTEMPTS;

/** What an event does. A timer does what the event that set it says. */
type Kind = 'note' | 'arm' | 'arm flaky' | 'arm bad' | 'cancel' | 'flaky' | 'bad' | 'rescued' | 'killer' | 'close';
const KINDS: readonly Kind[] = [
  'note',
  'note',
  'note',
  'arm',
  'arm',
  'arm flaky',
  'arm bad',
  'cancel',
  'flaky',
  'bad',
  'rescued',
];

interface Account {
  readonly seen: readonly string[];
  /** The event that set the timer; null: none is set. */
  readonly armedBy: string | null;
}

interface Sent {
  readonly id: string;
  readonly key: string;
  readonly kind: Kind;
  readonly atMs: number;
}

/** The others return by a redrive. */
const keepsOrder = ({ kind }: Sent): boolean => kind !== 'bad' && kind !== 'killer';

/** What the seeds have reached, so that no invariant holds only because nothing happened. */
const reached = new Set<string>();

class World {
  readonly #seed: number;
  readonly #chance: () => number;
  readonly #rig: PathRig<Account>;
  readonly #sent: Sent[] = [];
  /** By event or timer: its last failure. */
  readonly #failures = new Map<string, { readonly atMs: number; readonly attempt: number }>();
  readonly #problems: string[] = [];
  /** Events that a cancel or an erase has covered. They never start again. */
  readonly #covered = new Set<string>();
  /** What no state may have at the end, and what it may lack: a cancel leaves dead letters alone, but not their redrives. */
  readonly #dropped = new Map<string, 'surely' | 'perhaps'>();
  /** What `setState` has added to the states. */
  readonly #added: Pick<Sent, 'id' | 'key'>[] = [];
  #isKillerErased = false;
  #isPaused = false;
  #deaths = 0;
  /** Whether the causes of all failures are fixed. */
  #isFixed = false;

  constructor(seed: number) {
    this.#seed = seed;
    this.#chance = seededChance(seed);
    const retry = { attempts: ATTEMPTS, delayMs: BACKOFF_MS, maxDelayMs: BACKOFF_MS, jitter: 0 };
    this.#rig = new PathRig({
      handler: (clock) => this.#handler(clock),
      hasState: true,
      hasRecords: true,
      declares: { failures: true, entries: true, labels: true },
      settings: { retry, concurrency: 2, ...(seed % 2 === 0 && FAIR) },
      pipeline: { inFlightMax: 8 },
      topic: { partitions: 2 },
    });
  }

  async play(): Promise<void> {
    const rig = this.#rig;
    await rig.restart();
    for (let step = 0; step < STEPS; step += 1) {
      const count = this.#chance() < 0.1 ? 15 : 1;
      for (let left = count; left > 0; left -= 1)
        await this.#send(step === 20 && left === 1 ? 'killer' : this.#pick(KINDS));
      await this.#pass(this.#chance() * 600);
      await this.#disturb();
      if (this.#seed % 3 !== 0 && this.#isSafe) await this.#repair();
    }
    await this.#setPaused(false);
    await this.#pass(200_000);
    endDamage();
    await this.#checkEnd();
  }

  #handler(clock: Clock): Handler<Account> {
    return {
      handle: async ({ id, type, redriveof = id }, handling) => {
        const [kind, own] = [type as Kind, String(redriveof)];
        this.#check(!this.#covered.has(id), `E131: ${id} starts after its cancel or erase`);
        if (kind === 'killer' && !this.#isFixed && !this.#rig.isDead) this.#onDeath();
        if (kind === 'killer' && !this.#isFixed) await this.#rig.die();
        // At once, while the key's last result may be uncommitted.
        const isReadRight = matchesModel(handling, handling.state?.seen ?? []).catch(() => false);
        await this.#work(clock, handling, { id, isFlaky: kind === 'flaky', isBad: kind === 'bad' });
        const { seen, armedBy } = handling.state ?? { seen: [], armedBy: null };
        if (kind === 'rescued') throw new NonRetryableError('rescue me');
        if (kind === 'close') return { state: null, entries: null, labels: null };
        // A call whose result is discarded may read anything, so a mismatch counts only if it is committed.
        const state = {
          seen: [...seen, (await isReadRight) ? own : `E173: wrong read in ${own}`],
          armedBy,
        };
        if (kind === 'cancel') return { ...changeBy(own), state: { ...state, armedBy: null }, timers: { t: null } };
        if (!kind.startsWith('arm')) return { ...changeBy(own), state };
        const timer = { afterMs: this.#chance() * 2000, data: { id: own, kind } };
        return { ...changeBy(own), state: { ...state, armedBy: own }, timers: { t: timer } };
      },
      onFailure: ({ event }, { state = { seen: [], armedBy: null } }) => {
        if (event?.type !== 'rescued') return {};
        reached.add('onFailure');
        return { ...changeBy(event.id), handled: true, state: { ...state, seen: [...state.seen, event.id] } };
      },
      onTimer: async ({ key, atMs, data }, handling) => {
        const { id, kind } = propertiesOf(data);
        const { seen, armedBy } = handling.state ?? { seen: [], armedBy: null };
        const isMissing = (one: Sent): boolean =>
          one.key === key && one.atMs < atMs && keepsOrder(one) && !this.#dropped.has(one.id) && !seen.includes(one.id);
        this.#check(!this.#sent.some(isMissing), `E86: the timer of ${id} overtook ${this.#sent.find(isMissing)?.id}`);
        this.#check(armedBy === id, `E84: the timer of ${id} was cancelled, or has fired before`);
        await this.#work(clock, handling, {
          id: `timer ${id}`,
          isFlaky: kind === 'arm flaky',
          isBad: kind === 'arm bad',
        });
        return { state: { seen, armedBy: null } };
      },
    };
  }

  async #work(
    clock: Clock,
    { attempt, signal }: Handling<Account>,
    { id, isFlaky, isBad }: { readonly id: string; readonly isFlaky: boolean; readonly isBad: boolean },
  ): Promise<void> {
    if (this.#rig.isDead) await this.#rig.die();
    const last = this.#failures.get(id) ?? { atMs: -Infinity, attempt: 0 };
    this.#check(!this.#isPaused, `E88: ${id} runs in a pause`);
    this.#check(clock.now() >= last.atMs + BACKOFF_MS - 1, `E88: ${id} runs during its backoff`);
    this.#check(attempt > last.attempt, `E88: ${id} has attempt ${attempt} again`);
    await clock.wait(this.#chance() * 150, signal);
    if (this.#rig.isDead) await this.#rig.die();
    if (isBad && !this.#isFixed) throw new NonRetryableError('bad');
    if (!isFlaky || attempt > 2) return;
    this.#failures.set(id, { atMs: clock.now(), attempt });
    throw new Error('flaky');
  }

  async #send(kind: Kind, key = this.#pick(KEYS)): Promise<void> {
    await this.#revive();
    const one = { id: String(this.#sent.length), key, kind, atMs: this.#rig.clock.now() };
    this.#sent.push(one);
    await this.#rig.publish([`${one.id}:${key}`], { type: kind, priority: 1 + (this.#sent.length % 5) });
  }

  async #pass(ms: number): Promise<void> {
    const { clock } = this.#rig;
    for (const endMs = clock.elapsedMs() + ms; clock.elapsedMs() < endMs;) {
      await clock.advance(endMs - clock.elapsedMs(), () => this.#rig.isDead);
      await this.#revive();
    }
  }

  #onDeath(): void {
    this.#deaths += 1;
    this.#forgetUnstored();
  }

  /** What has failed in the same moment may not have been stored. */
  #forgetUnstored(): void {
    for (const [id, { atMs }] of this.#failures) if (atMs === this.#rig.clock.now()) this.#failures.delete(id);
  }

  /** As a service manager does. */
  async #revive(): Promise<void> {
    while (this.#rig.isDead) await this.#rig.restart(10);
  }

  async #disturb(): Promise<void> {
    const rig = this.#rig;
    const luck = this.#chance();
    const isSafe = this.#isSafe;
    if (this.#seed % 4 === 0) Object.assign(rig.options.settings ?? {}, this.#pick([FAIR, UNFAIR]));
    if (luck < 0.06) await rig.restart(this.#chance() * 3000);
    else if (luck < 0.1 && isSafe)
      await rig.during(rig.pipelines.stop()).then(() => rig.restart(this.#chance() * 3000));
    else if (luck < 0.14 && isSafe) await rig.reload();
    else if (luck < 0.22) await this.#setPaused(!this.#isPaused);
    else if (luck < 0.3) await rig.during(rig.pipelines.redrive({ pipeline: 'p', filter: { cause: 'bad' } }));
    else if (luck < 0.33) await rig.reassign();
    await this.#revive();
    this.#check((rig.status.state === 'paused') === this.#isPaused, `E88: its state is ${rig.status.state}`);
  }

  async #repair(): Promise<void> {
    const [luck, key] = [this.#chance(), this.#pick(KEYS)];
    const own = this.#sent.filter((one) => one.key === key);
    if (luck < 0.05) await this.#cancel(key, own);
    else if (luck < 0.12) for (const last of own.slice(-1)) await this.#cancel(key, [last], last.id);
    else if (luck < 0.27) await this.#setState(key);
    else if (luck < 0.31) await this.#erase(key, own);
    else if (luck < 0.41) {
      damageRead(Math.ceil(this.#chance() * 20), () => {
        reached.add('damage');
        this.#forgetUnstored();
      });
    }
  }

  async #cancel(key: string, covered: readonly Sent[], id?: string): Promise<void> {
    const open = covered.filter((one) => !this.#dropped.has(one.id));
    for (const one of open) this.#dropped.set(one.id, 'perhaps');
    if ((await this.#rig.during(this.#rig.pipelines.cancel('p', { key, ...(id && { id }) }))) > 0)
      reached.add('cancel');
    for (const one of covered) this.#covered.add(one.id);
    const seen = (await this.#stateOf(key))?.seen ?? [];
    for (const one of open) {
      if (seen.includes(one.id) || one.kind === 'killer') this.#dropped.delete(one.id);
      else if (keepsOrder(one)) this.#dropped.set(one.id, 'surely');
    }
  }

  /** If `ifState` let a stale state through, the events in between would be missing at the end. */
  async #setState(key: string): Promise<void> {
    const id = `set ${this.#added.length}`;
    const before = await this.#stateOf(key);
    if (this.#added.length % 3 === 0) await this.#send('note', key);
    const state = { seen: [...(before?.seen ?? []), id], armedBy: before?.armedBy ?? null };
    const outcome = await this.#rig
      .during(this.#rig.pipelines.setState('p', key, { ...changeBy(id), state }, { ifState: before ?? null }))
      .then(
        () => 'set',
        ({ reason, message }) => (reason === 'conflict' ? reason : message),
      );
    this.#check((this.#isPaused ? /paused/ : /^(set|conflict)$/).test(outcome), `setState of ${key}: ${outcome}`);
    reached.add(outcome);
    this.#added.push({ id, key });
    if (outcome !== 'set') this.#dropped.set(id, 'surely');
  }

  async #erase(key: string, own: readonly Sent[]): Promise<void> {
    const { pipelines } = this.#rig;
    await this.#rig.during(pipelines.erase(key));
    reached.add('erase');
    this.#isKillerErased ||= own.some(({ kind }) => kind === 'killer');
    for (const { id } of [...own, ...this.#added.filter((one) => one.key === key)]) {
      this.#covered.add(id);
      this.#dropped.set(id, 'surely');
    }
    const hasLetters = pipelines.deadLetters('p').some(({ event }) => (event as CloudEvent).partitionkey === key);
    this.#check(!hasLetters && (await this.#stateOf(key)) === undefined, `E150: ${key} is left after its erase`);
  }

  async #stateOf(key: string): Promise<Account | undefined> {
    return (await this.#rig.during(this.#rig.pipelines.keysOf('p').stateOf(key))) as Account | undefined;
  }

  /** An operation would wait for a process that the killer has ended. */
  get #isSafe(): boolean {
    return !this.#sent.some(({ kind }) => kind === 'killer') || this.#isKillerSetAside || this.#isKillerErased;
  }

  get #isKillerSetAside(): boolean {
    return this.#rig.pipelines.deadLetters('p').some(({ event }) => propertiesOf(event).type === 'killer');
  }

  async #setPaused(isPaused: boolean): Promise<void> {
    const { pipelines } = this.#rig;
    this.#isPaused = false;
    // The killer may end the process before the resume is stored.
    const stored = isPaused ? pipelines.pause('p') : pipelines.resume('p');
    stored.catch(() => {});
    await this.#rig.clock.advance(0);
    this.#isPaused = isPaused;
    if (!this.#rig.isDead) return;
    await this.#revive();
    this.#isPaused = this.#rig.status.state === 'paused';
    if (this.#isPaused !== isPaused) await this.#setPaused(isPaused);
  }

  async #checkEnd(): Promise<void> {
    const rig = this.#rig;
    const { letters } = await rig.during(rig.pipelines.redrive({ pipeline: 'p', dryRun: true, shownMax: 1000 }));
    const blamed = letters
      .filter(({ cause }) => !/: bad$/.test(cause.message))
      .map(({ event }) => propertiesOf(event).type);
    this.#check(
      blamed.join() === (this.#isKillerErased ? '' : 'killer'),
      `E87: these were blamed for the crashes: ${blamed}`,
    );
    this.#check(this.#deaths <= 3 * DEATHS_MAX, `E87: the killer has ended ${this.#deaths} processes`);
    this.#isFixed = true;
    await rig.during(rig.pipelines.redrive({ pipeline: 'p', discards: true, filter: { type: 'threadkeeper.timer' } }));
    await rig.during(rig.pipelines.redrive({ pipeline: 'p' }));
    await this.#pass(60_000);
    await this.#checkEntriesAndLabels();
    for (const key of KEYS) {
      this.#checkSeen(key, (await this.#stateOf(key))?.seen ?? []);
      await this.#send('close', key);
    }
    await this.#pass(1000);
    await this.#checkEntriesAndLabels();
    this.#check(rig.status.storeBytes === 0, 'E173: deleted entries are still stored');
    const { keys, stored, inFlight } = rig.status;
    this.#check(
      keys + stored + inFlight === 0,
      `E89: ${keys} keys, ${stored} stored and ${inFlight} other events are left`,
    );
    this.#check(rig.published.length === this.#sent.length, 'E89: a redrive has reached the topic');
    assert.equal(this.#problems.slice(0, 3), []);
  }

  async #checkEntriesAndLabels(): Promise<void> {
    const { pipelines, status } = this.#rig;
    const groups: Record<string, number> = {};
    const problems: string[] = [];
    for (const key of KEYS) {
      const { entries, labels } = modelOf((await this.#stateOf(key))?.seen ?? []);
      const found = listPages(
        ({ after, limit }) => pipelines.keysOf('p').entriesOf(key, { after: after ?? undefined, limit }),
        {},
      );
      this.#check(
        isDeepStrictEqual(await collect(found), entries),
        `E173: key ${key} has other entries than its model`,
      );
      if (labels.group !== undefined) groups[labels.group] = (groups[labels.group] ?? 0) + 1;
      if (labels.problem !== undefined) problems.push(key);
    }
    const listed = await pipelines
      .keysOf('p')
      .entries({ prefix: '', after: null, limit: 100, where: { problem: true } });
    const found = [
      await pipelines.keys.countStates('p', { by: 'group' }),
      listed.entries.map(({ key }) => key),
      status.problemKeys ?? 0,
    ];
    this.#check(
      isDeepStrictEqual(found, [groups, problems, problems.length]),
      `E174: the index has ${JSON.stringify(found)}`,
    );
  }

  #checkSeen(key: string, seen: readonly string[]): void {
    const counts = ({ id }: Pick<Sent, 'id'>): boolean =>
      !this.#dropped.has(id) || (this.#dropped.get(id) === 'perhaps' && seen.includes(id));
    const idsOf = (list: readonly Pick<Sent, 'id' | 'key'>[]) =>
      list.filter((one) => one.key === key && counts(one)).map(({ id }) => id);
    const all = idsOf([...this.#sent, ...this.#added]);
    const inOrder = idsOf(this.#sent.filter(keepsOrder));
    this.#check(seen.toSorted().join() === all.toSorted().join(), `E80: key ${key} has seen ${seen}, not ${all}`);
    this.#check(
      seen.filter((id) => inOrder.includes(id)).join() === inOrder.join(),
      `E23: key ${key} has seen ${seen}`,
    );
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.#chance() * items.length)] as Item;
  }

  /** A handler that throws would only be retried, so problems are collected. */
  #check(holds: boolean, problem: string): void {
    if (!holds) this.#problems.push(`SEED=${this.#seed}, at ${this.#rig.clock.elapsedMs()} ms: ${problem}`);
  }
}

t(
  'timers keep their place in time, waits survive, a killer is set aside, dead letters stay in their pipeline, and repairs lose nothing',
  async () => {
    const seeds = seedsToPlay(6);
    for (const seed of seeds) {
      await new World(seed).play();
      await PathRig.closeAll();
    }
    const missed = ['cancel', 'set', 'conflict', 'erase', 'onFailure', 'damage'].filter((what) => !reached.has(what));
    if (seeds.length >= 6) assert.equal(missed, []);
  },
);

t("a killer is set aside although its partition has no tenant's first event", () => new World(58).play());

t.run();
