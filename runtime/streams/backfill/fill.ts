/**
 * One try to give the past to the tables that a deploy has added or changed, in this process's partitions (E796).
 *
 *     mark what is outdated ─▶ which parts may run? ─▶ compute them (computation.ts)
 */

import { type AddedPart, addedParts, unionOfParts } from '../../../core/events/backfill/added-tables.ts';
import { type Branch, tablesIn } from '../../../core/events/backfill/branch.ts';
import { obstacleOfEdits } from '../../../core/events/backfill/manual-edits.ts';
import { commandsFor } from '../../../core/events/backfill/step-notes.ts';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { splitTableName, tableNameOf } from '../../../core/kit/table-names.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { LackedPast } from '../../pipelines/base/pipeline-status.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';
import { catchUp } from '../../pipelines/operations/keys/catch-up.ts';
import { repeatWithoutRefused } from './compacted-rows.ts';
import { type BackfillServices, Computation } from './computation.ts';
import { FailedEvents } from './failed-events.ts';
import { type Cut, LiveStream } from './live.ts';
import { canFindOwnKeys, obstacleIn } from './obstacles.ts';
import { markChanged, markValues } from './outdated-values.ts';
import { type Plan, planBackfill } from './plan.ts';
import { Refusal } from './request.ts';

export interface FillServices extends BackfillServices {
  /** Resolves once the files of earlier backfills are gone. */
  readonly cleanUp: (storedName: string) => Promise<void>;
}

export type Outcome =
  /** Further parts may still be blocked. */
  | { readonly type: 'done' }
  | { readonly type: 'interrupted' }
  /** `blocked`: it has read nothing. */
  | { readonly type: 'blocked' | 'failed'; readonly lacking: readonly LackedPast[] };

interface Watcher {
  /** Gets the parts that it leaves out, once the others begin. */
  readonly onLacking: (lacking: readonly LackedPast[]) => void;
  /** The returned tables whose values have their marks. It lasts from one try to the next. */
  readonly marked: Set<string>;
}

export class AddedTablesRun {
  readonly #running: RunningPipelines;
  readonly #pipeline: string;
  readonly #services: FillServices;
  readonly #watcher: Watcher;
  readonly #ending = sharedAbort();
  #lacking: LackedPast[] = [];
  #work: Computation | null = null;
  /** Of the parts that run. */
  #changed: AddedPart['changed'] = [];

  constructor(running: RunningPipelines, pipeline: string, services: FillServices, watcher: Watcher) {
    this.#running = running;
    this.#pipeline = pipeline;
    this.#services = services;
    this.#watcher = watcher;
  }

  get #signal(): AbortSignal {
    return this.#ending.signal;
  }

  get remark(): Remark | undefined {
    if (this.#work === null) return undefined;
    const { progress, phase, plan } = this.#work;
    const detail = `a backfill gives ${plan.report.tables.join(', ')} the past: ${phase}`;
    const [, table] = splitTableName(plan.report.tables[0] ?? '');
    return { code: 'backfilling', pipeline: this.#pipeline, table, detail, progress };
  }

  interrupt(cause: string): void {
    this.#ending.abort(new Error(cause));
  }

  /** @throws what keeps all its tables from beginning */
  async run(): Promise<Outcome> {
    const abort = (by: string): void => this.interrupt(`${by} has begun`);
    const { begun, release } = this.#running.lock.claim('backfill', { pipeline: this.#pipeline, abort });
    let stopWatching = (): void => {};
    try {
      await raceAbort(begun, this.#signal);
      const live = new LiveStream(this.#running, this.#pipeline, { countLetters: async () => 0, ownShare: true });
      stopWatching = live.watch((cause) => this.interrupt(cause));
      if (await markChanged(live, this.#signal)) return { type: 'done' };
      return await repeatWithoutRefused(live, () => this.#fill(live));
    } catch (error) {
      if (this.#signal.aborted) return { type: 'interrupted' };
      if (this.#work === null) throw error instanceof Refusal ? new Error(error.why) : error;
      const failed = { tables: this.#work.plan.report.tables, cause: `its backfill has failed: ${messageOf(error)}` };
      return { type: 'failed', lacking: [...this.#lacking, failed] };
    } finally {
      stopWatching();
      release();
    }
  }

  async #fill(live: LiveStream): Promise<Outcome> {
    this.#lacking = [];
    const plan = await this.#plan(live);
    if (plan !== null) await this.#compute(live, plan);
    if (plan !== null) return { type: 'done' };
    if (this.#lacking.length === 0) return { type: 'interrupted' };
    return { type: this.#work === null ? 'blocked' : 'failed', lacking: this.#lacking };
  }

  /** Null if no part may run. */
  async #plan(live: LiveStream): Promise<Plan | null> {
    const [signal, { graph }] = [this.#signal, live.recipe];
    const lists = [...(await live.whileStill((cut) => cut, signal)).lists.values()];
    const parts = addedParts(graph, lists);
    for (const part of parts) if (canFindOwnKeys(live, part.branch)) await this.#markReturned(live, part);
    if (live.isPaused) throw new Error('its pipeline is paused');
    const planOf = (branch: Branch) => raceAbort(planBackfill(live, live.name, { branch, signal }), signal);
    const free: AddedPart[] = [];
    for (const part of parts) {
      const ofPlan = () => planOf(part.branch).then((plan) => obstacleIn(plan, part, live, signal), causeOfRefusal);
      const cause = part.obstacle ?? (await ofPlan()) ?? (await this.#ofResultLetters(live, part));
      if (cause === null) free.push(part);
      else await this.#leaveOut(live, part, cause);
    }
    this.#changed = free.flatMap(({ changed }) => changed);
    if (free.length === 0) return null;
    await live.checkNothingIsAside(signal);
    this.#watcher.onLacking(this.#lacking);
    // The rest of an import or of a new input would otherwise come after the time has moved.
    if (live.hasAllPartitions) await raceAbort(catchUp(this.#running, live.name, { signal }), signal);
    return await planOf(unionOfParts(graph, free));
  }

  /** The backfill cannot leave out a result of earlier options, because it makes other results. */
  async #ofResultLetters({ name }: LiveStream, { branch, changed }: AddedPart): Promise<string | null> {
    if (changed.length === 0) return null;
    const failed = new FailedEvents(name, { letters: this.#services.letters, branch, onRedriven() {} });
    await raceAbort(failed.update(), this.#signal);
    if (!failed.hasResultOf(changed)) return null;
    return `an earlier result is a dead letter, which would count twice. First run threadkeeper events dlq redrive ${name}, or discard it`;
  }

  async #leaveOut(live: LiveStream, part: AddedPart, cause: string): Promise<void> {
    this.#lacking.push({ tables: tablesIn(part.branch.stored).map((one) => tableNameOf(live.name, one)), cause });
    await this.#markReturned(live, part);
  }

  async #markReturned(live: LiveStream, { returned }: AddedPart): Promise<void> {
    for (const table of tablesIn(returned)) {
      if (!this.#watcher.marked.has(table)) await markValues(live, { table, untilMs: Infinity }, this.#signal);
      this.#watcher.marked.add(table);
    }
  }

  async #compute(live: LiveStream, plan: Plan): Promise<void> {
    const { log } = live.services.seams;
    const tables = plan.report.tables.join(', ');
    await this.#services.cleanUp(live.config.storedName);
    log.info(`a backfill gives ${tables} the past`);
    const work: Computation = new Computation(live, plan, this.#services, {
      command: null,
      skipFailed: true,
      signal: this.#signal,
      interrupt: (cause) => this.interrupt(cause),
      onFollowed: (cut) => this.#judgeFailures(live, work, cut),
      afterPiece: (obstacle) => {
        if (obstacle !== null && live.isPaused) this.interrupt('its pipeline is paused');
        // After such an edit, the piece has left out its table. The next try reports why.
        const edit = obstacleOfEdits(tablesIn(plan.branch.stored), live.sink.intake.store);
        if (edit !== null) this.interrupt(edit);
      },
    });
    this.#work = work;
    await work.run();
    log.info(`the backfill of ${tables} is done`);
    const { warnings, values } = work.shadow;
    const ofLosses = plan.cutoff === null ? [] : plan.report.warnings;
    const advice = `So its values are partial. Fix the cause, and run: ${commandsFor(plan.report.tables, live.name)}`;
    const ofFailures = warnings.map((text) => (values.arePartial ? `${text}. ${advice}` : text));
    for (const text of [...ofFailures, ...ofLosses]) log.warn(`the backfill of ${tables}: ${text}`);
  }

  async #judgeFailures(live: LiveStream, { shadow, failed, switch: { hasBegun } }: Computation, cut: Cut) {
    // With `skip`, no failure leaves a letter, and every table does without such events.
    const skips = live.config.handling.onPoison === 'skip';
    const refuses = this.#changed.length > 0 && !hasBegun;
    if ((skips && !refuses) || !(await failed.hasOwnFailures(this.#signal))) return;
    if (!refuses) return shadow.markAll(cut);
    // The stored values may have counted that event, so they are better than the new ones.
    const cause = `its backfill fails at ${shadow.firstFailure}. With --skip-failed, the command leaves out such events`;
    for (const { name } of this.#changed) live.refusedSteps.set(name, cause);
    throw live.refusal(cause);
  }
}

function causeOfRefusal(error: unknown): string {
  if (error instanceof Refusal) return error.why;
  throw error;
}
