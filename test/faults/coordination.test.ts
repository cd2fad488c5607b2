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
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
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

function lastOf(entries: readonly Entry[], name: string, ...kinds: readonly string[]): Entry | undefined {
  return entries.findLast(({ who, what }) => who === name && kinds.includes(what));
}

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
      const hasHolder = ({ begins, ends }: (typeof EXCLUSIVE)[number]): boolean =>
        names.some((name) => lastOf(entries, name, begins, ends)?.what === begins);
      const isWell = (name: string): boolean =>
        String(lastOf(entries, name, 'members')?.value) === String(names) &&
        lastOf(entries.slice(from), name, 'enters short') !== undefined;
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

  /** Waits until the thawed process has given up what it held. */
  async freeze(name: string): Promise<void> {
    this.#note(name, 'frozen');
    this.#running.get(name)?.kill('SIGSTOP');
    await pause(SESSION_MS * 1.5);
    const owner = this.last('owner');
    const others = String(this.names.filter((other) => other !== name));
    // A guest's connection stays open, but its session must expire all the same.
    if (name !== owner)
      await eventually(() => String(lastOf(this.entries, owner, 'members')?.value) === others, { everyMs: 100 });
    const held = EXCLUSIVE.filter(({ begins, ends }) => lastOf(this.entries, name, begins, ends)?.what === begins);
    this.#note(name, 'thawed', held.length);
    const from = this.entries.length;
    this.#running.get(name)?.kill('SIGCONT');
    // Short work may end before the timer that aborts it, but its call must fail.
    const aborts = held.map(({ ends }) => (ends === 'leaves short' ? 'fails short' : ends));
    await eventually(() => aborts.every((what) => lastOf(this.entries.slice(from), name, what)), { everyMs: 100 });
  }

  async endCounting(): Promise<void> {
    for (const child of this.#running.values()) child.kill('SIGUSR2');
    await eventually(() => this.names.every((name) => lastOf(this.entries, name, 'quiet')));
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

  #note(who: string, what: string, value?: number): void {
    appendFileSync(this.#journal, `${JSON.stringify({ who, what, value })}\n`);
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
  'freeze of a guest, if possible the holder': (fleet) =>
    fleet.freeze([fleet.last('enters long'), ...fleet.names].find((name) => name !== fleet.last('owner')) ?? ''),
};

/** A frozen process is unhealthy until it has run again and holds nothing: the freeze may have come right before a note. */
function checkExclusion(entries: readonly Entry[], { begins, ends }: (typeof EXCLUSIVE)[number]): void {
  const holders = new Set<string>();
  const unhealthy = new Map<string, string>();
  let lastToken = 0;
  for (const [at, { who, what, value }] of entries.entries()) {
    if (['killed', 'frozen', 'thawed'].includes(what)) unhealthy.set(who, what);
    if (what === ends) holders.delete(who);
    if (what === 'counted' && unhealthy.get(who) === 'thawed' && !holders.has(who)) unhealthy.delete(who);
    if (what !== begins) continue;
    holders.add(who);
    if (unhealthy.has(who)) continue;
    const healthy = [...holders].filter((one) => !unhealthy.has(one));
    assert.equal(healthy, [who], `entry ${at}: ${who} ${what} beside another`);
    if (typeof value !== 'number') continue;
    assert.ok(value > lastToken, `entry ${at}: token ${value} after ${lastToken}`);
    lastToken = value;
  }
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

const t = suite('faults/coordination');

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
    const watched = (name: string) => lastOf(fleet.entries, name, 'watched')?.value;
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
    assert.ok(
      entries.some(({ what, value }) => what === 'thawed' && Number(value) > 0),
      'no holder was frozen',
    );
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
