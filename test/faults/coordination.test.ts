/**
 * Three processes share a data directory through deploys, kills and freezes, which a seed chooses. Their journal must show:
 *
 * - Two healthy processes never hold a lock or lead at once, and tokens only rise.
 * - A holder that was frozen for longer than its session is aborted.
 * - No count is lost or made twice, and every watcher ends with the last one.
 *
 * In the second kind of run, sessions last ten minutes. So it ends only if nobody ever waits for one to expire.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { seededChance } from '../../runtime/app/testing/seeded-chance.ts';
import { eventually } from '../support/eventually.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const PROGRAM = fileURLToPath(new URL('../kills/coordinating-process.js', import.meta.url));
const SESSION_MS = 5000;

interface Entry {
  readonly who: string;
  readonly what: string;
  readonly value?: unknown;
}

/** What one process at a time may do, with the entries that begin and end it. */
const EXCLUSIVE = [
  { begins: 'leads', ends: 'follows' },
  { begins: 'enters long', ends: 'leaves long' },
  { begins: 'enters short', ends: 'leaves short' },
] as const;

class Fleet {
  readonly #directory = makeTemporaryDirectory('coordination');
  readonly #journal = join(this.#directory.path, 'journal');
  readonly #ensemble: string;
  readonly #running = new Map<string, ChildProcess>();
  #started = 0;

  constructor(sessionMs: number) {
    const timeouts = { tickTimeMs: 250, minSessionTimeoutMs: sessionMs, maxSessionTimeoutMs: sessionMs };
    this.#ensemble = JSON.stringify({ dataDir: join(this.#directory.path, 'data'), ...timeouts });
    writeFileSync(this.#journal, '');
  }

  get names(): readonly string[] {
    return [...this.#running.keys()].sort();
  }

  get entries(): readonly Entry[] {
    const lines = readFileSync(this.#journal, 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line));
  }

  /** The process that wrote this entry last. */
  last(what: string): string {
    return this.entries.findLast((entry) => entry.what === what)?.who ?? '';
  }

  start(): void {
    const name = `p${++this.#started}`;
    const child = spawn(process.execPath, [PROGRAM, name, this.#journal, this.#ensemble], { stdio: 'inherit' });
    this.#running.set(name, child);
  }

  /** Waits until each process sees all members and has had a turn, and one of them leads and has the long lock. */
  async settle(): Promise<void> {
    const from = this.entries.length;
    const isSettled = (): boolean => {
      const { entries, names } = this;
      const lastOf = (name: string, ...kinds: string[]) =>
        entries.findLast(({ who, what }) => who === name && kinds.includes(what));
      const hasHolder = ({ begins, ends }: (typeof EXCLUSIVE)[number]): boolean =>
        names.some((name) => lastOf(name, begins, ends)?.what === begins);
      const isWell = (name: string): boolean =>
        String(lastOf(name, 'members')?.value) === String(names) &&
        entries.slice(from).some(({ who, what }) => who === name && what === 'enters short');
      return names.every(isWell) && EXCLUSIVE.slice(0, 2).every(hasHolder);
    };
    await eventually(isSettled, { everyMs: 100 });
  }

  async stop(name: string): Promise<void> {
    assert.equal(await this.#end(name, 'SIGTERM'), [0, null]);
  }

  async kill(name: string): Promise<void> {
    this.#note(name, 'killed');
    await this.#end(name, 'SIGKILL');
  }

  async freeze(name: string): Promise<void> {
    this.#note(name, 'frozen');
    this.#running.get(name)?.kill('SIGSTOP');
    await pause(SESSION_MS * 1.5);
    this.#note(name, 'thawed');
    this.#running.get(name)?.kill('SIGCONT');
  }

  async endCounting(): Promise<void> {
    for (const child of this.#running.values()) child.kill('SIGUSR2');
    await eventually(() =>
      this.names.every((name) => this.entries.some((one) => one.who === name && one.what === 'quiet')),
    );
  }

  async close(): Promise<void> {
    await Promise.all(this.names.map((name) => this.#end(name, 'SIGKILL')));
    this.#directory.remove();
  }

  async #end(name: string, signal: NodeJS.Signals): Promise<unknown> {
    const child = this.#running.get(name);
    this.#running.delete(name);
    if (child === undefined || child.exitCode !== null) return `${name} has ended by itself`;
    child.kill(signal);
    return await once(child, 'exit');
  }

  #note(who: string, what: string): void {
    appendFileSync(this.#journal, `${JSON.stringify({ who, what })}\n`);
  }
}

type Fault = (fleet: Fleet, anyone: string) => Promise<void>;

const deploy = async (fleet: Fleet, old: string): Promise<void> => {
  fleet.start();
  await fleet.settle();
  await fleet.stop(old);
};
const crash = async (fleet: Fleet, victim: string): Promise<void> => {
  await fleet.kill(victim);
  fleet.start();
};

const WITHOUT_EXPIRY: Readonly<Record<string, Fault>> = {
  'deploy of the leader': (fleet) => deploy(fleet, fleet.last('leads')),
  'deploy of the owner': (fleet) => deploy(fleet, fleet.last('owner')),
  'deploy of anyone': deploy,
  'kill of the owner': (fleet) => crash(fleet, fleet.last('owner')),
};
const WITH_EXPIRY: Readonly<Record<string, Fault>> = {
  'deploy of anyone': deploy,
  'kill of anyone': crash,
  'freeze of the leader': (fleet) => fleet.freeze(fleet.last('leads')),
  'freeze of the holder': (fleet) => fleet.freeze(fleet.last('enters long')),
};

/** A frozen process is unhealthy until it has let go. It may have been frozen right before it noted a beginning. */
function checkExclusion(entries: readonly Entry[], { begins, ends }: (typeof EXCLUSIVE)[number]): void {
  const holders = new Set<string>();
  const unhealthy = new Set<string>();
  let lastToken = 0;
  for (const [at, { who, what, value }] of entries.entries()) {
    if (what === 'killed' || what === 'frozen') unhealthy.add(who);
    if (what === ends) holders.delete(who);
    const hasRecovered =
      what === 'counted' && entries.findLast((one, i) => i < at && isAbout(who, one))?.what === 'thawed';
    if (hasRecovered && !holders.has(who)) unhealthy.delete(who);
    if (what !== begins) continue;
    holders.add(who);
    if (unhealthy.has(who)) continue;
    assert.equal(
      [...holders].filter((one) => !unhealthy.has(one)),
      [who],
      `entry ${at}: ${who} ${what} beside another`,
    );
    if (typeof value !== 'number') continue;
    assert.ok(value > lastToken, `entry ${at}: token ${value} after ${lastToken}`);
    lastToken = value;
  }
}

function isAbout(name: string, { who, what }: Entry): boolean {
  return who === name && ['killed', 'frozen', 'thawed'].includes(what);
}

/** @returns how many holders were frozen */
function checkThaws(entries: readonly Entry[]): number {
  let count = 0;
  for (const [at, { who, what }] of entries.entries()) {
    for (const { begins, ends } of what === 'thawed' ? EXCLUSIVE.slice(0, 2) : []) {
      const isTurn = (one: Entry): boolean => one.who === who && (one.what === begins || one.what === ends);
      if (entries.slice(0, at).findLast(isTurn)?.what !== begins) continue;
      const next = entries.slice(at).find(isTurn);
      // A stop would end it with CLOSED.
      assert.ok(next?.what === ends && next.value !== 'CLOSED', `entry ${at}: ${who} still ${begins} after its freeze`);
      const stoppedAt = entries.findIndex((one) => one.who === who && one.what === 'quiet');
      assert.ok(stoppedAt < 0 || entries.indexOf(next) < stoppedAt);
      count += 1;
    }
  }
  return count;
}

/** @returns the last count that was acknowledged */
function checkCounts(entries: readonly Entry[]): number {
  const valuesOf = (kind: string) => entries.filter(({ what }) => what === kind).map(({ value }) => value);
  const counted = valuesOf('counted').map(Number);
  const last = Math.max(...counted);
  assert.is(new Set(counted).size, counted.length, 'two writers made the same count');
  assert.ok(last <= valuesOf('counting').length, 'a call has counted twice');
  assert.equal(
    valuesOf('not counted').filter((applied) => applied !== 'unknown' && applied !== 'no'),
    [],
  );
  return last;
}

const t = suite('faults/coordination', { timeoutMs: 280_000 });

async function play(
  seed: number,
  sessionMs: number,
  faults: Readonly<Record<string, Fault>>,
): Promise<readonly Entry[]> {
  const random = seededChance(seed);
  const plan = Object.entries(faults).map((fault) => ({ fault, rank: random() }));
  const fleet = new Fleet(sessionMs);
  try {
    for (let count = 0; count < 3; count += 1) fleet.start();
    await fleet.settle();
    for (const { fault } of plan.sort((a, b) => a.rank - b.rank)) {
      await fault[1](fleet, fleet.names[Math.floor(random() * 3)] ?? '');
      await fleet.settle();
    }
    await fleet.endCounting();
    const last = checkCounts(fleet.entries);
    const watched = (name: string) =>
      fleet.entries.findLast(({ who, what }) => who === name && what === 'watched')?.value;
    await eventually(() => fleet.names.every((name) => watched(name) === last), { everyMs: 100 });
    const { entries } = fleet;
    for (const rule of EXCLUSIVE) checkExclusion(entries, rule);
    assert.equal(
      entries.filter(({ what, value }) => what === 'stopped' && value !== true),
      [],
    );
    return entries;
  } catch (error) {
    const notable = fleet.entries.filter(({ what }) => !/^count|watched|short/.test(what));
    console.log(`SEED=${seed}\n${notable.map((entry) => Object.values(entry).join(' ')).join('\n')}`);
    throw error;
  } finally {
    await fleet.close();
  }
}

for (const seed of seedsToPlay(1)) {
  t(`seed ${seed}: through deploys, kills and freezes, one healthy process holds and leads at a time`, async () => {
    const entries = await play(seed, SESSION_MS, WITH_EXPIRY);
    assert.ok(checkThaws(entries) >= 2);
  });

  t(
    `seed ${seed}: after a stop or the owner's death nobody waits for a session, and the others keep theirs`,
    async () => {
      const entries = await play(seed, 600_000, WITHOUT_EXPIRY);
      const losses = entries.filter(
        ({ what, value }) => what.startsWith('fails') && value !== 'CLOSED' && value !== 'ABORT_ERR',
      );
      assert.equal(losses, []);
    },
  );
}

t.run();
