/**
 * One backfill, from its checks to its switch. README.md has the picture.
 *
 * Until the switch its work is disposable (E752), so whatever changes the definition just ends it.
 */

import { tablesIn } from '../../../../core/events/backfill/branch.ts';
import type { BackfillReport } from '../../../../core/events/backfill/report.ts';
import type { Remark } from '../../../../core/events/notices/remarks.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { splitTableName } from '../../../../core/kit/table-names.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { catchUp } from '../keys/catch-up.ts';
import { repeatWithoutRefused } from './compacted-rows.ts';
import { countedBy } from './counted-letters.ts';
import { type Cut, LiveDefinition } from './live.ts';
import { markChanged } from './outdated-values.ts';
import { type Plan, planBackfill } from './plan.ts';
import { Reader } from './reader.ts';
import { type BackfillRequest, Refusal } from './request.ts';
import { Shadow } from './shadow.ts';
import { Switch, TakenBack } from './switch.ts';

/** After a round this short, little is left for the time in which the definition stands still. */
const SHORT_ROUND_MS = 100;
/** A backfill may be no faster than the live events. */
const ROUNDS_MAX = 8;
const LOOKS = { delayMs: 5, maxDelayMs: 500 };

interface Work {
  readonly plan: Plan;
  readonly reader: Reader;
  readonly shadow: Shadow;
  readonly signal: AbortSignal;
}

export class Backfill {
  isSwitching = false;
  /** Something has ended it, and it only has to delete its files. */
  isEnding = false;
  readonly #running: RunningPipelines;
  readonly #table: string;
  readonly #request: BackfillRequest;
  #phase = 'it waits for the stream to catch up';
  #work: Work | null = null;
  #live: LiveDefinition;

  /** @throws RangeError unless it is a definition that runs */
  constructor(running: RunningPipelines, table: string, request: BackfillRequest) {
    this.#running = running;
    this.#table = table;
    this.#request = request;
    this.#live = new LiveDefinition(running, table, request);
  }

  get remark(): Remark {
    const progress = this.#work?.reader.progress ?? { done: 0, total: 0 };
    const tables = this.#work?.plan.report.tables.join(', ') ?? this.#table;
    const share = `it has read ${Math.floor((100 * progress.done) / Math.max(1, progress.total))}% of its events`;
    const detail = `a backfill computes ${tables} again: ${this.#phase || share}`;
    return { code: 'backfilling', pipeline: this.#live.name, detail, progress };
  }

  async preview(): Promise<BackfillReport> {
    const { draining } = this.#running.services;
    return await withAnySignal([this.#request.signal, draining], async (signal) => (await this.#plan(signal)).report);
  }

  async run(): Promise<BackfillReport> {
    const { signal: given } = this.#request;
    try {
      return await withAnySignal([given], (signal, end) => this.#untilEnded(signal, (cause) => end(new Error(cause))));
    } catch (error) {
      const isRefusedOrAborted =
        !this.isSwitching && (error instanceof Refusal || (given?.aborted && error === given.reason));
      if (isRefusedOrAborted && this.#work === null) throw error;
      const outcome =
        this.isSwitching && !(error instanceof TakenBack)
          ? 'was interrupted in its switch, so repeat it'
          : 'has ended with nothing changed';
      const text = `the backfill of ${this.#table} ${outcome}: ${messageOf(error)}`;
      this.#log('warn', text);
      throw isRefusedOrAborted ? error : new Error(text, { cause: error });
    }
  }

  /** Runs until it is done, or something else needs the definition. */
  async #untilEnded(signal: AbortSignal, end: (cause: string) => void): Promise<BackfillReport> {
    signal.addEventListener('abort', () => (this.isEnding = !this.isSwitching), { once: true });
    const abort = (by: string): void => end(`${by} has begun. Repeat it after that`);
    const { begun, release } = this.#running.lock.claim('backfill', { pipeline: this.#live.name, abort });
    let stopWatching = (): void => {};
    try {
      await raceAbort(begun, signal);
      // The operation before may have replaced its steps.
      this.#live = new LiveDefinition(this.#running, this.#table, this.#request);
      stopWatching = this.#live.watch(end);
      return await repeatWithoutRefused(this.#live, () => this.#compute(signal));
    } catch (error) {
      throw signal.aborted && !this.isSwitching ? signal.reason : error;
    } finally {
      stopWatching();
      release();
    }
  }

  #log(level: 'info' | 'warn', text: string): void {
    this.#running.services.seams.log[level](`${this.#live.name}: ${text}`);
  }

  #plan(signal: AbortSignal): Promise<Plan> {
    return raceAbort(planBackfill(this.#live, this.#table, { ...this.#request, signal }), signal);
  }

  async #compute(signal: AbortSignal): Promise<BackfillReport> {
    const live = this.#live;
    await live.checkNothingIsAside(signal);
    await live.checkIsAlone(signal);
    // Otherwise the rest of an import would come after the time has moved, and be late.
    await raceAbort(catchUp(this.#running, live.name, { signal }), signal).catch((error: unknown) => {
      throw live.isPaused || live.sink.heldBecause !== null ? live.refusal(messageOf(error)) : error;
    });
    // Otherwise those marks would come after the switch, and hit whole values.
    await markChanged(live, signal);
    const plan = await this.#plan(signal);
    const tables = plan.report.tables.join(', ');
    this.#log('info', `a backfill computes ${tables} again`);
    const shadow = new Shadow(live, plan, { skipFailed: this.#request.skipFailed === true, signal });
    const reader = new Reader(live, plan, signal);
    try {
      await shadow.open();
      this.#work = { plan, reader, shadow, signal };
      await this.#approach(this.#work);
      const changed = await this.#switchWhenReady(this.#work);
      this.#log(
        'info',
        `the backfill of ${tables} is done (values changed: ${changed}, failures skipped: ${shadow.failed})`,
      );
      return {
        ...plan.report,
        changed,
        failed: shadow.failed,
        warnings: [...plan.report.warnings, ...shadow.warnings],
      };
    } finally {
      await reader.close();
      await shadow.close();
    }
  }

  /** Reads all that is stored, and then follows the definition until little is left. */
  async #approach(work: Work): Promise<void> {
    const { clock } = this.#live.services.seams;
    for (let round = 1; ; round += 1) {
      const cut = await this.#live.whileStill((now) => now, work.signal);
      const startMs = clock.elapsedMs();
      await this.#read(work, cut);
      await this.#advance(work, cut);
      if (clock.elapsedMs() - startMs < SHORT_ROUND_MS || round === ROUNDS_MAX) return;
    }
  }

  async #read({ reader, shadow }: Work, cut: Cut): Promise<void> {
    this.#phase = '';
    shadow.follow(cut);
    for await (const events of reader.upTo(cut.positions)) await shadow.apply(events);
  }

  async #advance({ shadow }: Work, { watermarks }: Cut): Promise<void> {
    this.#phase = "it has read its events, and moves to the stream's time";
    await shadow.advance(watermarks);
  }

  /** @returns how many values have changed */
  async #switchWhenReady(work: Work): Promise<number> {
    const { signal } = work;
    for (let looks = 1; ; looks += 1) {
      const trying = this.#running.lock.run('switch', () => this.#tryToSwitch(work));
      // It must not wait for the lock, because a holder may wait for its end.
      const outcome = await raceAbort(trying, signal).catch((error: unknown) =>
        this.isSwitching ? trying : Promise.reject(error),
      );
      if (typeof outcome !== 'string') return outcome;
      if (this.#live.isPaused) throw this.#live.refusal(`it is paused, and ${outcome}. Resume it first`);
      await this.#approach(work);
      this.#phase = `it waits for its switch, because ${outcome}`;
      await this.#live.services.seams.clock.wait(backoffMs(LOOKS, looks), signal);
    }
  }

  /** @returns why it has to wait, or how many values have changed */
  async #tryToSwitch(work: Work): Promise<string | number> {
    const outcome = await this.#live.whileStill(
      async (cut) => (await this.#live.obstacleAt(cut, work.signal)) ?? (await this.#switchAt(work, cut)),
      work.signal,
    );
    if (typeof outcome === 'string') return outcome;
    this.#phase = 'it has switched, and deletes the old state';
    await this.#request.closeLetters?.(this.#live.name, outcome.isCounted);
    this.#forgetDiscards(work.plan);
    await outcome.switched.cleanUp();
    return outcome.changed;
  }

  /** Values that went to a topic or were dropped have no letter, so their finding would advise a backfill again. */
  #forgetDiscards({ branch: { graph, stored } }: Plan): void {
    if (tablesIn(stored).length === tablesIn(graph.steps).length)
      this.#live.services.discards.get(this.#live.name)?.onReprocess();
  }

  async #switchAt(work: Work, cut: Cut) {
    const { plan, shadow, signal } = work;
    await this.#read(work, cut);
    await this.#advance(work, cut);
    const { from, skipFailed = false } = this.#request;
    const atMs = Math.floor(this.#live.services.seams.clock.now());
    const options = { table: splitTableName(this.#table)[1], ...(from && { from }), skipFailed, atMs };
    const switched = new Switch(this.#live, { plan, shadow, cut, options });
    const cutMs = this.#live.services.seams.clock.now();
    const isCounted = countedBy(this.#live, { plan, cut, cutMs, uncounted: shadow.uncounted });
    await switched.check();
    signal.throwIfAborted();
    this.isSwitching = true;
    this.#phase = 'it switches, and new events wait';
    return { switched, isCounted, changed: await switched.run() };
  }
}
