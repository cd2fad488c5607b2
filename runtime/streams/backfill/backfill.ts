/**
 * The backfill of a command, from its checks to its report. computation.ts does the work.
 *
 * Until its switch that work is disposable (E752), so whatever changes the stream just ends it. From then on, other operations wait.
 */

import { tablesIn } from '../../../core/events/backfill/branch.ts';
import type { BackfillReport } from '../../../core/events/backfill/report.ts';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { splitTableName } from '../../../core/kit/table-names.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { onAnyAbort, withAnySignal } from '../../kit/shared-abort.ts';
import type { Claim } from '../../pipelines/lifecycle/pipeline-lock.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';
import { catchUp } from '../../pipelines/operations/keys/catch-up.ts';
import { repeatWithoutRefused } from './compacted-rows.ts';
import { type BackfillServices, Computation, type Starter } from './computation.ts';
import { LiveStream } from './live.ts';
import { markChanged } from './outdated-values.ts';
import { type Plan, planBackfill } from './plan.ts';
import { type BackfillRequest, Refusal } from './request.ts';

/** Other operations wait for a switch, so it gives up if the stream keeps it from its next piece for this long. */
const OBSTACLE_MS_MAX = 30_000;

export class Backfill {
  isSwitching = false;
  /** Something has ended it, and it only has to delete its files. */
  isEnding = false;
  readonly #running: RunningPipelines;
  readonly #table: string;
  readonly #request: BackfillRequest;
  readonly #services: BackfillServices;
  #work: Computation | null = null;
  /** That of its switch. */
  #claim: Claim | null = null;
  /** When it has last written a piece, in elapsed time. */
  #pieceMs = 0;
  #live: LiveStream;

  /** @throws RangeError unless it is a stream that runs */
  constructor(running: RunningPipelines, table: string, request: BackfillRequest, services: BackfillServices) {
    this.#services = services;
    this.#running = running;
    this.#table = table;
    this.#request = request;
    this.#live = new LiveStream(running, table, request);
  }

  get remark(): Remark {
    const progress = this.#work?.progress ?? { done: 0, total: 0 };
    const tables = this.#work?.plan.report.tables.join(', ') ?? this.#table;
    const detail = `a backfill computes ${tables} again: ${this.#work?.phase ?? 'it waits for the stream to catch up'}`;
    return { code: 'backfilling', pipeline: this.#live.name, detail, progress };
  }

  async preview(): Promise<BackfillReport> {
    const { draining } = this.#running.services;
    return await withAnySignal([this.#request.signal, draining], async (signal) => (await this.#plan(signal)).report);
  }

  async run(): Promise<BackfillReport> {
    const { signal: given } = this.#request;
    try {
      given?.throwIfAborted();
      return await withAnySignal([], (signal, end) => {
        const stopWatching = onAnyAbort([given], () => this.isSwitching || end(given?.reason));
        return this.#untilEnded(signal, (cause) => end(new Error(cause))).finally(stopWatching);
      });
    } catch (error) {
      const isRefusedOrAborted =
        !this.isSwitching && (error instanceof Refusal || (given?.aborted && error === given.reason));
      if (isRefusedOrAborted && this.#work === null) throw error;
      const outcome = this.isSwitching
        ? 'was interrupted in its switch, so repeat it'
        : 'has ended with nothing changed';
      const text = `the backfill of ${this.#table} ${outcome}: ${messageOf(error)}`;
      this.#log('warn', text);
      throw isRefusedOrAborted ? error : new Error(text, { cause: error });
    }
  }

  /** Runs until it is done, or something else needs the stream. */
  async #untilEnded(signal: AbortSignal, end: (cause: string) => void): Promise<BackfillReport> {
    signal.addEventListener('abort', () => (this.isEnding = !this.isSwitching), { once: true });
    const abort = (by: string): void => end(`${by} has begun. Repeat it after that`);
    const { begun, release } = this.#running.lock.claim('backfill', { pipeline: this.#live.name, abort });
    let stopWatching = (): void => {};
    try {
      await raceAbort(begun, signal);
      // The operation before may have replaced its steps.
      this.#live = new LiveStream(this.#running, this.#table, this.#request);
      stopWatching = this.#live.watch(end);
      return await repeatWithoutRefused(this.#live, () => this.#compute(signal, end));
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

  async #compute(signal: AbortSignal, end: (cause: string) => void): Promise<BackfillReport> {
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
    const work = new Computation(live, plan, this.#services, this.#starterOf(signal, end));
    this.#work = work;
    try {
      await work.run();
    } catch (error) {
      throw await this.#takeBack(work, error);
    } finally {
      this.#releaseClaim();
    }
    this.#forgetDiscards(plan);
    const [{ changed }, { failed, warnings }] = [work.switch, work.shadow];
    this.#log('info', `the backfill of ${tables} is done (values changed: ${changed}, failures skipped: ${failed})`);
    return { ...plan.report, changed, failed, warnings: [...plan.report.warnings, ...warnings] };
  }

  #starterOf(signal: AbortSignal, interrupt: (cause: string) => void): Starter {
    const { from, skipFailed = false } = this.#request;
    const atMs = Math.floor(this.#live.services.seams.clock.now());
    const options = { table: splitTableName(this.#table)[1], ...(from && { from }), skipFailed, atMs };
    const onBegin = (): void => {
      signal.throwIfAborted();
      this.isSwitching = true;
      this.#live.allowLetters();
    };
    const beforePiece = async (): Promise<void> => {
      this.#claim ??= this.#running.lock.claim('switch');
      // A holder of the lock may wait for its end.
      await raceAbort(this.#claim.begun, signal);
    };
    const afterPiece = (obstacle: string | null) => this.#afterPiece(obstacle);
    return { command: { options, onBegin }, skipFailed, signal, interrupt, beforePiece, afterPiece };
  }

  #afterPiece(obstacle: string | null): void {
    const nowMs = this.#live.services.seams.clock.elapsedMs();
    if (obstacle === null) this.#pieceMs = nowMs;
    else if (this.#live.isPaused) throw this.#live.refusal(`it is paused, and ${obstacle}. Resume it first`);
    else if (!this.isSwitching) this.#releaseClaim();
    else if (nowMs - this.#pieceMs > OBSTACLE_MS_MAX) throw new Error(obstacle);
  }

  #releaseClaim(): void {
    this.#claim?.release();
    this.#claim = null;
  }

  /** Until the steps have their new state, a switch can still leave no trace. @returns the error to report */
  async #takeBack({ switch: begun }: Computation, error: unknown): Promise<unknown> {
    if (!this.isSwitching || begun.switched !== null) return error;
    try {
      await this.#live.whileStill((cut) => begun.takeBack(cut), this.#live.sink.closing);
      this.isSwitching = false;
    } catch {
      // Its note stays, so the next start repeats it.
    }
    return error;
  }

  /** Values that went to a topic or were dropped have no letter, so their finding would advise a backfill again. */
  #forgetDiscards({ branch: { graph, stored } }: Plan): void {
    if (tablesIn(stored).length === tablesIn(graph.steps).length)
      this.#live.services.discards.get(this.#live.name)?.onReprocess();
  }
}
