/** Starts backfills, and shows them in `status`: those that run, those that a crash has interrupted, and those of added tables that cannot run. */

import { inputsIn, tablesIn } from '../../../core/events/backfill/branch.ts';
import { causeOfMissed, joinedMissed, tablesLacking } from '../../../core/events/backfill/missed-events.ts';
import type { BackfillReport } from '../../../core/events/backfill/report.ts';
import { type StepNotes, unfinishedTables } from '../../../core/events/backfill/step-notes.ts';
import type { FollowNotices, Remark } from '../../../core/events/notices/remarks.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import { splitTableName, tableNameOf } from '../../../core/kit/table-names.ts';
import { inEmptyContext } from '../../kit/empty-context.ts';
import { type CheckedPipeline, keptTablesOf } from '../../pipelines/base/config/check-pipelines.ts';
import type { HealthSigns, LackedPast } from '../../pipelines/base/pipeline-status.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';
import { AddedTables } from './added-tables.ts';
import type { Backfill } from './backfill.ts';
import type { BackfillServices } from './computation.ts';
import { reportEditedCode } from './edited-code.ts';
import type { FillServices } from './fill.ts';
import { type BackfillRequest, Refusal, recipeIn } from './request.ts';
import { Unfinished } from './unfinished.ts';

interface BackfillsParts extends Omit<FillServices, 'cleanUp'> {
  readonly follow: FollowNotices;
  readonly backfill: Backfills['run'];
}

export class Backfills {
  readonly added: AddedTables;
  readonly #running: RunningPipelines;
  readonly #services: BackfillServices;
  /** By the name of their stream. */
  readonly #open = new Map<string, Backfill>();
  readonly #ends = new Map<string, Promise<unknown>>();
  /** By stored name: the removal of the stores that a crash has left. None rejects. */
  readonly #cleanups = new Map<string, Promise<void>>();
  /** The inputs that this process has noted, as JSON. */
  readonly #noted = new Set<string>();
  readonly #withNotedCode = new WeakSet<CheckedPipeline>();

  constructor(running: RunningPipelines, { follow, backfill, ...services }: BackfillsParts) {
    this.#running = running;
    this.#services = services;
    this.added = new AddedTables(running, { ...services, cleanUp: (storedName) => this.#cleanUp(storedName) });
    const notedIn = (pipeline: string) => (this.#open.has(pipeline) ? null : this.#notedIn(pipeline));
    const unfinished = new Unfinished(running, { notedIn, backfill });
    running.backfillSignsOf = (pipeline) => this.#signsOf(pipeline);
    const measure = () => {
      for (const checked of this.#definitions()) {
        const { config } = checked;
        this.#noteCode(checked);
        this.#noteInputs(config);
        unfinished.look(config.name);
        this.added.look(config.name);
      }
      return Promise.all(this.#definitions().map(({ config }) => this.#cleanUp(config.storedName)));
    };
    follow({ list: () => this.#remarks(), measure });
  }

  /** @param table  or the name of a stream, for all its tables */
  async run(table: string, request: BackfillRequest): Promise<BackfillReport> {
    const { name, storedName } = this.#running.configOf(splitTableName(table)[0]);
    const [{ Backfill }] = await Promise.all([import('./backfill.ts'), this.#cleanUp(storedName)]);
    const backfill = new Backfill(this.#running, table, request, this.#services);
    if (request.dryRun === true) return await backfill.preview();
    if (this.#open.get(name)?.isEnding) await this.#ends.get(name);
    if (this.#open.has(name))
      throw new Refusal(`pipeline ${name} already has a backfill in progress: wait until it finishes`);
    this.#open.set(name, backfill);
    const running = inEmptyContext(() =>
      this.added.yieldTo(name, () => backfill.run().finally(() => this.#open.delete(name))),
    );
    this.#ends.set(name, Promise.allSettled([running]));
    return await running;
  }

  hasPartitions(pipeline: string): boolean {
    return (this.#running.byName.get(pipeline)?.intake?.subscription.assignments().size ?? 0) > 0;
  }

  #signsOf(pipeline: string): HealthSigns {
    const noted = this.#open.get(pipeline)?.isSwitching ? null : this.#notedIn(pipeline);
    const tables = noted === null ? [] : unfinishedTables(noted);
    const lacksPast = [...this.added.lackingIn(pipeline), ...this.#withoutStart(pipeline)];
    return { ...(tables.length > 0 && { unfinishedBackfill: tables }), ...(lacksPast.length > 0 && { lacksPast }) };
  }

  /** The tables of a stream whose input had lost events before it began, or has lost some to compaction. */
  #withoutStart(pipeline: string): readonly LackedPast[] {
    const noted = this.#notedIn(pipeline, ({ missed }) => missed?.some(causeOfMissed) === true);
    if (noted === null) return [];
    const nowMs = this.#running.services.seams.clock.now();
    return joinedMissed(noted.partitions.flatMap(({ missed = [] }) => missed)).flatMap((missed) => {
      const tables = tablesIn(tablesLacking(missed, noted.graph, nowMs)).map((one) => tableNameOf(pipeline, one));
      const cause = causeOfMissed(missed);
      return cause !== null && tables.length > 0 ? { tables, cause, isGone: true } : [];
    });
  }

  *#remarks(): Iterable<Remark> {
    for (const { config } of this.#definitions()) {
      const remark = this.#open.get(config.name)?.remark ?? this.added.remarkOf(config.name);
      if (remark !== undefined) yield remark;
    }
  }

  #definitions() {
    return this.#running.checked.pipelines.filter(({ operators }) => operators[0]?.recipe.backfill !== undefined);
  }

  /** Null unless a loaded partition has a note. */
  #notedIn(pipeline: string, hasNote = ({ switching = [] }: StepNotes) => switching.length > 0) {
    const recipeOf = recipeIn(this.#running, pipeline);
    const states = recipeOf && this.#running.byName.get(pipeline)?.stages.sink?.states?.ready().values();
    const partitions = [...(states ?? [])]
      .flatMap(({ tables }) => notesIn(() => tables[0]?.peek(STEP_LIST_ENTRY)))
      .filter(hasNote);
    return recipeOf === undefined || partitions.length === 0 ? null : { pipeline, graph: recipeOf().graph, partitions };
  }

  /** No status waits for it. After a failure, the next measurement tries again. */
  #noteInputs({ name, storedName }: { readonly name: string; readonly storedName: string }): void {
    const { services, byName } = this.#running;
    const steps = (byName.get(name)?.handled ?? 0) > 0 ? recipeIn(this.#running, name)?.().graph.steps : undefined;
    if (steps === undefined || tablesIn(steps).length === 0) return;
    const inputs = { storedName, round: services.rounds.of(storedName) ?? '', topics: inputsIn(steps) };
    const key = JSON.stringify(inputs);
    if (this.#noted.has(key)) return;
    this.#noted.add(key);
    import('./note-inputs.ts')
      .then(({ noteInputs }) => noteInputs(inputs, services))
      .catch(() => this.#noted.delete(key));
  }

  /** The same. A test's code lasts no longer than its data. */
  #noteCode(checked: CheckedPipeline): void {
    const { services, byName } = this.#running;
    const isDurable = byName.get(checked.config.name)?.intake?.store.kind === 'durable';
    if (this.#withNotedCode.has(checked) || !isDurable || services.seams.clock.isVirtual) return;
    this.#withNotedCode.add(checked);
    if (keptTablesOf(checked).length > 0)
      reportEditedCode(checked, services).catch(() => this.#withNotedCode.delete(checked));
  }

  #cleanUp(storedName: string): Promise<void> {
    const { storeDirectory, seams } = this.#running.services;
    const remove = async (): Promise<void> => {
      if (storeDirectory !== null)
        await (await import('../../pipelines/base/state/store-folders.ts')).removeScratchStores(
          storeDirectory,
          storedName,
        );
    };
    const warn = (error: unknown) =>
      seams.log.warn(`${storedName}: the files of an earlier backfill stay: ${String(error)}`);
    const cleanup = this.#cleanups.getOrInsertComputed(storedName, () => remove().catch(warn));
    return cleanup;
  }
}

function notesIn(readList: () => unknown): readonly StepNotes[] {
  try {
    return [(readList() ?? {}) as StepNotes];
  } catch {
    return []; // The pipeline reports a copy that cannot be read.
  }
}
