/** Makes the public calls of a story, and keeps the history that the auditor reads. */

import { Outside, type Perform } from '../app/outside.ts';
import { serviceOf } from '../app/pools.ts';
import { defineShop, parksIn, type Shop, settingsOf } from '../app/program.ts';
import {
  type Call,
  type Calls,
  describeThrown,
  type Failure,
  type History,
  jumpedIn,
  possible,
  type Span,
  type Survey,
  type Target,
  type Trouble,
} from '../auditor/history.ts';
import type { Host, News, Outcome, Running, World } from '../contracts.ts';
import type { Thread } from '../machine/contracts.ts';
import { fieldsOf } from './reads.ts';

/** How long a command may still be on its way after its caller has given up. An event may wait for any time. */
const IN_FLIGHT_MS = 60_000;
const EVENTS: readonly (keyof Calls)[] = ['post', 'start', 'add', 'approve', 'comment', 'cancel', 'retry', 'erase'];
/** The next process finishes an erase, and handles a stored retry. */
const OUTLIVE_A_CRASH: readonly (keyof Calls)[] = ['erase', 'retry'];
const TRY_EVERY_MS = 1000;
const TRIES_MAX = 4;

export interface Request<Name extends keyof Calls> extends Target {
  readonly name: Name;
  readonly given: Calls[Name][0];
}

type Act<Value> = (shop: Shop, host: Host) => Promise<Value>;

export class Recorder {
  readonly world: Omit<World, 'auditor'>;
  readonly outside: Outside;
  readonly calls: Call[] = [];
  readonly surveys: Survey[] = [];
  /** The highest that a process has had. */
  versionMax = 1;
  /** Of each process's main thread, in the order of their numbers. */
  readonly #hosts: Host[] = [];
  readonly #troubles: Trouble[] = [];
  /** For each fault that lasts: notes a process, if the fault touches it. */
  readonly #strikes = new Set<(running: Running) => void>();
  readonly #failures: Failure[] = [];
  readonly #lives = new Map<Running, { began: number; readyAt: number; ended: number; goneAt: number }>();
  readonly #onReady: (() => void)[] = [];
  readonly #backups = new Map<number, Span>();
  readonly #restores: History['restores'][number][] = [];
  readonly #moves: { began: number; ended: number; isAborted: boolean }[] = [];
  #trimmedSince = Infinity;
  readonly #jumps: History['jumps'][number][] = [];
  readonly #warnings: History['warnings'][number][] = [];
  readonly #growths: number[] = [];
  #lastStamp = 0;
  #ids = 0;

  constructor(world: Omit<World, 'auditor'>) {
    this.world = world;
    this.outside = new Outside(
      () => this.stamp(),
      (text) => world.note(text),
    );
  }

  get history(): History {
    const { kinds, threads = 0 } = this.world.mix;
    return {
      trimmedSince: this.#trimmedSince,
      onKafkaSince: this.#onKafkaSince,
      moves: this.#moves,
      calls: this.calls,
      attempts: this.outside.attempts,
      saves: this.outside.saves,
      surveys: this.surveys,
      failures: this.#failures,
      troubles: this.#troubles,
      lives: Array.from(this.#lives, ([{ host }, life]) => ({ ...life, version: host.release.version })),
      isAlone: this.world.site.services.length === 1,
      restores: this.#restores,
      jumps: this.#jumps,
      warnings: this.#warnings,
      growths: this.#growths,
      firstSlots: settingsOf(this.world.mix, 1).concurrency,
      threads,
      hasSchedule: kinds.includes('schedule'),
      hasConsumer: kinds.includes('consume'),
      parks: parksIn(this.world.mix),
    };
  }

  get #onKafkaSince(): number {
    return this.world.mix.site !== 'log' ? 0 : (this.#moves.find(({ isAborted }) => !isAborted)?.began ?? Infinity);
  }

  /** Whether nothing is left to take a call further once its process has ended. */
  get #isAlone(): boolean {
    return this.world.site.services.length === 1 && this.#onKafkaSince === Infinity;
  }

  /** The world's time, but never twice the same. */
  stamp(): number {
    this.#lastStamp = Math.max(this.world.clock.nowMs, this.#lastStamp + 1e-6);
    return this.#lastStamp;
  }

  newId(): string {
    return `=w${++this.#ids}=`;
  }

  program(host: Host): Shop {
    this.versionMax = Math.max(this.versionMax, host.release.version);
    const process = this.#hosts.push(host);
    return defineShop(host, this.world.mix, (own) => this.outside.connect(own, process));
  }

  performIn(host: Host): Perform {
    return this.outside.connect(host, this.#hosts.indexOf(host) + 1);
  }

  strike(kind: Trouble['kind'], touches: (thread: Thread) => boolean): () => void {
    const trouble = { kind, began: this.stamp(), ended: Infinity, processes: [] as number[] };
    const meet = (running: Running): void => {
      const { thread } = running.host;
      if (thread.isAlive && touches(thread)) trouble.processes.push(this.#numberOf(running));
    };
    for (const running of this.#lives.keys()) meet(running);
    this.#troubles.push(trouble);
    this.#strikes.add(meet);
    return () => {
      trouble.ended = this.stamp();
      this.#strikes.delete(meet);
    };
  }

  #numberOf(running: Running | null): number {
    return running === null ? 0 : this.#hosts.indexOf(running.host) + 1;
  }

  #runningAt(via: number): Running<Shop> | null {
    const { services } = this.world.site;
    // Every program of this world comes from `program`.
    return (services[via % services.length]?.running ?? null) as Running<Shop> | null;
  }

  hear(news: News): void {
    const now = this.stamp();
    if ('running' in news) this.#followLife(news.running, news.type, now);
    const process = 'running' in news ? this.#numberOf(news.running) : 0;
    switch (news.type) {
      case 'starting':
        for (const meet of this.#strikes) meet(news.running);
        return;
      case 'ended':
        if (news.how === 'killed') this.#troubles.push({ kind: 'death', processes: [process], began: now, ended: now });
        return;
      case 'failed':
        return void this.#failures.push({
          of: news.of,
          error: news.error,
          code: news.code,
          process,
          began: news.began,
          ended: now,
        });
      case 'log':
        return void (news.level === 'warn' && this.#warnings.push({ at: now, process, text: news.text }));
      case 'clock':
        return void this.#jumps.push({ at: now, byMs: news.byMs });
      case 'backup-begins':
      case 'backup-ends':
        return void this.#backups.set(news.backup, { began: now, ...this.#backups.get(news.backup), ended: now });
      case 'restored':
        // The next computer may have another clock.
        this.#jumps.push({ at: now, byMs: jumpedIn(this.history, { began: 0, ended: now }) });
        return void this.#restores.push({
          at: now,
          backup: this.#backups.get(news.backup) ?? { began: 0, ended: now },
          isAcknowledging: news.isAcknowledging,
        });
      case 'grown':
        return void (news.topic === 'ledger' && this.#growths.push(now));
      case 'retention':
        this.#trimmedSince = Math.min(this.#trimmedSince, now);
        return;
      case 'move-begins':
        return void this.#moves.push({ began: now, ended: Infinity, isAborted: false });
      case 'move-ends':
      case 'move-is-aborted':
        return void Object.assign(this.#moves.at(-1) ?? {}, { ended: now, isAborted: news.type === 'move-is-aborted' });
      default:
    }
  }

  #followLife(running: Running, change: News['type'], now: number): void {
    const life = this.#lives.get(running) ?? { began: now, readyAt: Infinity, ended: Infinity, goneAt: Infinity };
    this.#lives.set(running, life);
    if (change === 'stopping' || change === 'ended') life.ended = Math.min(life.ended, now);
    if (change === 'ended') life.goneAt = now;
    if (change !== 'ready') return;
    life.readyAt = now;
    for (const resolve of this.#onReady.splice(0)) resolve();
  }

  /** Resolves as soon as the process is ready, so the next call meets the end of its start. */
  async untilReady(via: number): Promise<void> {
    while (!this.#runningAt(via)?.isReady) await new Promise<void>((resolve) => this.#onReady.push(resolve));
  }

  async kill(via: number): Promise<void> {
    const { services } = this.world.site;
    await services[via % services.length]?.restart('kill');
  }

  /** Runs `act` once, as soon as the next process is ready. That may never happen. */
  atNextStart(act: () => Promise<unknown>): void {
    this.#onReady.push(() => void act().catch(this.world.fail));
  }

  /** Calls without a record. @param via  picks the process. @returns undefined if that is down */
  async reach<Value>(via: number, act: Act<Value>): Promise<Outcome<Value> | undefined> {
    const running = this.#runningAt(via);
    return await running?.call((shop) => act(shop, running.host));
  }

  /** Any pool takes a start. Other calls go to the pool that runs their pipeline, because most of them need a worker. */
  async call<Name extends keyof Calls>(
    preferred: number,
    request: Request<Name>,
    act: Act<Calls[Name][1]>,
  ): Promise<Call<Name>> {
    const { name, pipeline, key, given } = request;
    const via = name === 'start' ? preferred : (serviceOf(this.world.mix, pipeline) ?? preferred);
    const text = `${name} ${pipeline ?? 'all'} ${key}${request.isPrefix ? '*' : ''}`;
    const process = this.#numberOf(this.#runningAt(via));
    const call: Call<Name> = { ...request, process, began: this.stamp(), ended: Infinity, outcome: 'unknown' };
    this.calls.push(call);
    this.world.note(`call ${text} ${JSON.stringify(given)}`);
    const outcome = await this.reach(via, act);
    const now = this.stamp();
    if (outcome?.type === 'returned') {
      const value = outcome.value === undefined ? undefined : JSON.parse(JSON.stringify(outcome.value));
      Object.assign(call, { outcome: 'acknowledged', ended: now, value });
    } else if (outcome === undefined || (outcome.type === 'threw' && isRefusal(outcome.error) && name !== 'erase'))
      Object.assign(call, { outcome: 'refused', ended: now });
    else if (outcome.type === 'unknown' && this.#isAlone && !OUTLIVE_A_CRASH.includes(name))
      Object.assign(call, { ended: now });
    else if (!EVENTS.includes(name)) Object.assign(call, { ended: now + IN_FLIGHT_MS });
    if (outcome?.type === 'threw') Object.assign(call, { rejection: { ...describeThrown(outcome.error), at: now } });
    const detail = call.rejection?.error ?? JSON.stringify(call.value) ?? '';
    this.world.note(`${call.outcome}: ${text} ${'id' in given ? given.id : ''} ${detail}`);
    return call;
  }

  /**
   * Makes a call that has an `id`, and repeats it while its outcome is unknown.
   * @param againAfterMs  repeats it in any case, as a webhook does that has missed its response
   */
  async repeat<Name extends keyof Calls>(
    via: number,
    request: Request<Name>,
    act: Act<Calls[Name][1]>,
    againAfterMs?: number | null,
  ): Promise<void> {
    const { clock, mix } = this.world;
    let call = await this.call(via, request, act);
    for (let tries = 1; tries < TRIES_MAX; tries += 1) {
      const isMissed = tries === 1 && typeof againAfterMs === 'number';
      if (call.outcome !== 'unknown' && !isMissed) return;
      await clock.sleep(againAfterMs ?? TRY_EVERY_MS);
      const next = await this.#readyVia(via + tries);
      // An erase between two tries removes the id too, so both would count.
      if (mix.kinds.includes('erase') || possible(this.history, 'erase', request).length > 0) return;
      call = await this.call(next, request, act);
    }
  }

  /** As a load balancer does, it prefers a process that is ready. */
  async #readyVia(via: number): Promise<number> {
    if (!this.#runningAt(via)?.isReady && this.#runningAt(via + 1)?.isReady) return via + 1;
    await Promise.race([this.untilReady(via), this.world.clock.sleep(IN_FLIGHT_MS)]);
    return via;
  }

  /** Repeats a call until it resolves, as an operator would, or the step never ends. Its earlier tries are then over too. */
  async insist<Name extends keyof Calls>(via: number, request: Request<Name>, act: Act<Calls[Name][1]>): Promise<void> {
    const tries: Call<Name>[] = [];
    for (;;) {
      const call = await this.call(via + tries.length, request, act);
      if (call.outcome === 'acknowledged') {
        for (const one of tries) Object.assign(one, { ended: Math.min(one.ended, call.ended) });
        return;
      }
      tries.push(call);
      await this.world.clock.sleep(TRY_EVERY_MS * tries.length);
    }
  }
}

/** Whether the error says that the call has had no effect. */
function isRefusal(error: unknown): boolean {
  const { code, applied } = fieldsOf(error);
  return code === 'DISK_FULL' || applied === 'no';
}
