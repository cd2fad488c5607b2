// timeout: 600s
/**
 * Plays seeded cancels and retries of selections, unread and later starts, and kills against a plain model (E470). The calls come from a web
 * process. Nothing waits for a sweep, so most calls find earlier cancels still open.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('faults/model-selections', { timeoutMs: 550_000 });
const main = join(import.meta.dirname, '../kills/selections-worker.js');
const ROUNDS = 2;
const MOVES_PER_ROUND = 5;
const JOBS_PER_ROUND = 700;
const UNREAD_JOBS = 2000;
const PREFIXES = ['', 'a/', 'a/1', 'b/', 'b/2'];
const PHASES = ['waiting', 'delayed', 'done', 'failed', 'cancelled'] as const;
const DAY_MS = 86_400_000;

type Phase = (typeof PHASES)[number];
type Selection = { readonly prefix: string; readonly phase?: Phase };

class Model {
  readonly jobs = new Map<string, { phase: Phase; data: number }>();
  readonly ran: number[] = [];

  /** With `ifOpen: 'ignore'`. Any other start would run next after a kill, because its key's job may have begun. */
  start(key: string, data: number, phase: Phase): void {
    const open = this.jobs.get(key)?.phase;
    if (open !== 'waiting' && open !== 'delayed') this.jobs.set(key, { data, phase });
  }

  keys(prefix: string, ...phases: Phase[]): string[] {
    const found = [...this.jobs].filter(([key, { phase }]) => key.startsWith(prefix) && phases.includes(phase));
    return found.map(([key]) => key).sort();
  }

  cancel({ prefix, phase }: Selection): number {
    return this.#move(phase ? this.keys(prefix, phase) : this.keys(prefix, 'waiting', 'delayed'), 'cancelled');
  }

  retry(prefix: string): number {
    return this.#move(this.keys(prefix, 'failed'), 'waiting');
  }

  runAll(): void {
    for (const job of this.jobs.values()) {
      if (job.phase !== 'waiting') continue;
      this.ran.push(job.data);
      const end = job.data < 0 ? 'failed' : 'done';
      job.phase = job.data % 7 === 0 ? 'delayed' : end;
    }
  }

  counts(prefix: string) {
    const counts = PHASES.map((phase) => [phase, this.keys(prefix, phase).length]);
    return { running: 0, held: 0, ...Object.fromEntries(counts) };
  }

  #move(keys: readonly string[], phase: Phase): number {
    for (const key of keys) this.jobs.set(key, { data: this.jobs.get(key)?.data ?? 0, phase });
    return keys.length;
  }
}

/** The queue is paused, except in `runAll`. So the model knows which jobs a cancel finds. */
class Game {
  readonly #directory = makeTemporaryDirectory('model-selections');
  readonly #model = new Model();
  readonly #chance: () => number;
  readonly #web;
  readonly #jobs;
  #worker = this.#launch();
  #starts = 0;

  constructor(seed: number) {
    const job = defineJob({ name: 'job', run() {} });
    const place = { cwd: this.#directory.path, env: {}, signals: false, connectTimeoutMs: 120_000, log() {} };
    this.#chance = seededChance(seed);
    this.#web = defineApp({ ...place, handlers: [job], pipelines: false });
    this.#jobs = runsOf(this.#web, job);
    writeFileSync(join(this.#directory.path, 'ran.txt'), '');
  }

  #launch(): ThreadkeeperProcess {
    return new ThreadkeeperProcess([], { cwd: this.#directory.path, main });
  }

  #pick<Item>(items: readonly Item[]): Item {
    return unchecked(items[Math.floor(this.#chance() * items.length)]);
  }

  async play(): Promise<void> {
    await this.#web.statusOf('job');
    await this.#jobs.pause();
    const moves = [this.#cancel, this.#cancel, this.#cancelTwo, this.#retry, () => this.#start(30)];
    for (let round = 0; round < ROUNDS; round += 1) {
      await this.#start(JOBS_PER_ROUND);
      await this.#cancel({ prefix: this.#pick(['', 'a/']) });
      const killAt = Math.floor(this.#chance() * 2);
      for (let at = 0; at < MOVES_PER_ROUND; at += 1) {
        if (at === killAt) await this.#kill();
        else await this.#pick(moves).call(this);
        await this.#check();
      }
      await this.#start(100);
      await this.#cancel(round === 0 ? { prefix: '', phase: 'delayed' } : undefined);
      await this.#runAll();
      await this.#check();
    }
    await this.#cancelUnread();
    await this.#check();
    await this.#kill();
    await this.#check();
  }

  /** The worker leaves most of a bulk add unread. A few of the starts are for old keys. */
  async #cancelUnread(): Promise<void> {
    const prefix = this.#pick(['', 'a/']);
    const fresh = Array.from({ length: UNREAD_JOBS }, (_, at) => `a/new/${at}`);
    await this.#startKeys([...this.#someKeys(10).filter((key) => key.startsWith(prefix)), ...fresh]);
    await this.#cancel({ prefix });
  }

  #someKeys(length: number): string[] {
    return Array.from({ length }, () => `${this.#pick(['a', 'a', 'b'])}/${Math.floor(this.#chance() * 900)}`);
  }

  async #start(count: number): Promise<void> {
    await this.#startKeys(this.#someKeys(count));
    await this.#web.catchUp('job');
  }

  async #startKeys(keys: readonly string[]): Promise<void> {
    const starts = [...new Set(keys)].map((key) => {
      const data = ++this.#starts * this.#pick([1, -1]);
      const phase = this.#pick(['waiting', 'waiting', 'delayed'] as const);
      this.#model.start(key, data, phase);
      return this.#jobs.start(data, { key, ifOpen: 'ignore', ...(phase === 'delayed' && { delayMs: DAY_MS }) });
    });
    await Promise.all(starts);
  }

  #selection(): Selection {
    const phase = this.#pick([false, false, 'waiting', 'delayed', 'failed'] as const);
    return { prefix: this.#pick(PREFIXES), ...(phase && { phase }) };
  }

  async #cancel(which = this.#selection()): Promise<void> {
    assert.is(await this.#jobs.cancel(which), this.#model.cancel(which), `the count of ${JSON.stringify(which)}`);
  }

  /** Either may be the first, but a job counts only once. */
  async #cancelTwo(): Promise<void> {
    const [one, other] = [this.#selection(), this.#selection()];
    const [first, second] = await Promise.all([this.#jobs.cancel(one), this.#jobs.cancel(other)]);
    assert.is(first + second, this.#model.cancel(one) + this.#model.cancel(other));
  }

  async #retry(): Promise<void> {
    const prefix = this.#pick(PREFIXES);
    assert.is(await this.#jobs.retry({ prefix }), this.#model.retry(prefix));
  }

  async #kill(): Promise<void> {
    await this.#worker.kill9();
    this.#worker = this.#launch();
    // Unlike the status, this has no time limit for finding the cancelled jobs again.
    await this.#web.countStates('job', { by: 'status' });
  }

  async #runAll(): Promise<void> {
    this.#model.runAll();
    await this.#jobs.resume();
    await eventually(async () => {
      const counts = await this.#jobs.counts();
      return counts.waiting + counts.running === 0;
    });
    await this.#jobs.pause();
    await this.#web.catchUp('job');
    const ran = readFileSync(join(this.#directory.path, 'ran.txt'), 'utf8').split('\n').slice(0, -1).map(Number);
    assert.equal(ran.sort(), [...this.#model.ran].sort(), 'the jobs that have run');
  }

  async #check(): Promise<void> {
    const [model, prefix, phase] = [this.#model, this.#pick(PREFIXES), this.#pick(PHASES)];
    const [counts, byStatus, listed, [overview], { entries }] = await Promise.all([
      this.#jobs.counts(),
      this.#web.countStates('job', { by: 'status', prefix }),
      collect(this.#jobs.list({ prefix, phase })),
      this.#askPage('runs.overview', { prefix }),
      this.#askPage('runs.byKey', { prefix, phase, limit: 20 }),
    ]);
    const { waiting, delayed, done, failed, cancelled } = model.counts(prefix);
    const statuses = Object.entries({ running: waiting + delayed, done, failed, cancelled });
    const expected = model.keys(prefix, phase).map((key) => [key, phase]);
    assert.equal(counts, model.counts(''));
    assert.equal(byStatus, Object.fromEntries(statuses.filter(([, count]) => count > 0)));
    assert.equal(
      listed.map(({ key, run }) => [key, run.phase]),
      expected,
    );
    assert.equal(overview.byPhase, { suspended: 0, ...model.counts(prefix) });
    assert.equal(
      entries.map((run: Record<string, unknown>) => [run.key, run.phase]),
      expected.slice(0, 20),
    );
  }

  async #askPage(name: string, params: object) {
    const page = this.#web.page({ base: '/admin/', authorize: () => true });
    const headers = { origin: 'https://shop.example', 'content-type': 'application/json' };
    const request = { method: 'POST', headers, body: JSON.stringify({ pipeline: 'job', ...params }) };
    const response = await page(new Request(`https://shop.example/admin/api/${name}`, request));
    const text = await response.text();
    assert.is(response.status, 200, text);
    return JSON.parse(text);
  }

  async close(): Promise<void> {
    await this.#worker.kill9();
    await this.#web.stop();
    this.#directory.remove();
  }
}

for (const seed of seedsToPlay(1))
  t(`counts, lists and the page agree with each cancel, and exactly the other jobs run: seed ${seed}`, async () => {
    const game = new Game(seed);
    try {
      await game.play();
    } finally {
      await game.close();
    }
  });

t.run();
