/**
 * What reads and reports do with the name `<name>.handler` of release 0.1.2. Each method here translates it, so that `KeyOperations` and
 * `Statuses` see today's names. Any other call finds the stand-in of keep-handlers.ts.
 */

import { hasKeep } from '../../../core/compat/keep-names.ts';
import type { DeadLetter } from '../../../core/events/contracts.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import { type CancelSelection, checkSelection } from '../../../core/events/scheduling/cancel-marks.ts';
import type { TimelineEntry } from '../../../core/events/timeline/entry.ts';
import { splitTableName, tableNameOf } from '../../../core/kit/table-names.ts';
import type { PipelineStatus, PipelinesStatus } from '../../pipelines/base/pipeline-status.ts';
import type { KeptTable } from '../../pipelines/base/state/kept-table.ts';
import type { KeyStates } from '../../pipelines/base/state/key-states.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';
import { Statuses } from '../../pipelines/lifecycle/statuses.ts';
import type { CatchUpOptions, Offsets } from '../../pipelines/operations/keys/catch-up.ts';
import { KeyOperations } from '../../pipelines/operations/keys/key-operations.ts';
import type { TimelineOptions } from '../../pipelines/operations/keys/timelines.ts';
import type { KeepHandlers } from './keep-handlers.ts';

export class KeysWithKeepNames extends KeyOperations {
  readonly #names: KeepHandlers;

  constructor(running: RunningPipelines) {
    super(running);
    this.#names = running.keepHandlers;
  }

  override hasState(pipeline: string): boolean {
    return super.hasState(this.#names.ownerOf(pipeline));
  }

  override statesOf(table: string): KeyStates {
    return super.statesOf(this.#currentTable(table));
  }

  override tableOf(table: string): KeptTable {
    return super.tableOf(this.#currentTable(table));
  }

  override catchUp(pipeline: string, options: CatchUpOptions): Promise<Offsets> {
    return super.catchUp(this.#names.ownerOf(pipeline), options);
  }

  override untilKept(pipeline: string, signal?: AbortSignal): Promise<void> {
    return super.untilKept(this.#names.ownerOf(pipeline), signal);
  }

  /** No event waits under the old name. */
  override async cancel(pipeline: string, selection: CancelSelection): Promise<number> {
    if (this.#names.ownerOf(pipeline) === pipeline) return await super.cancel(pipeline, selection);
    checkSelection(selection);
    return 0;
  }

  /** The old name selects the kept values from the definition's entries. */
  override async timeline(key: string, options: TimelineOptions = {}): Promise<readonly TimelineEntry[]> {
    const pipeline = options.pipeline && this.#currentTable(options.pipeline);
    const own = this.#names.configOf(options.pipeline ?? '')?.name;
    if (own === undefined) return await super.timeline(key, { ...options, pipeline });
    const { limit = 100 } = options;
    const found: TimelineEntry[] = [];
    let { before } = options;
    do {
      const page = await super.timeline(key, { pipeline, limit, before });
      found.unshift(...page.filter((entry) => entry.pipeline === own));
      before = page[0]?.cursor;
    } while (before !== undefined && found.length < limit);
    return found.slice(-limit);
  }

  #currentTable(name: string): string {
    const [pipeline, table] = splitTableName(name);
    return tableNameOf(this.#names.ownerOf(pipeline), table);
  }
}

export class StatusesWithKeepNames extends Statuses {
  readonly #running: RunningPipelines;
  readonly #names: KeepHandlers;

  constructor(running: RunningPipelines, untilRecalled: () => Promise<void>) {
    super(running, untilRecalled);
    this.#running = running;
    this.#names = running.keepHandlers;
  }

  /** Adds an entry for each definition with `keep`. */
  override known(): PipelinesStatus {
    const known = super.known();
    const keeping = new Set(this.#running.config.pipelines.filter(hasKeep).map(({ name }) => name));
    const entries = known.pipelines.filter(({ name }) => keeping.has(name)).map((one) => this.#entryFor(one));
    return { ...known, pipelines: [...known.pipelines, ...entries] };
  }

  override of(name: string): PipelineStatus {
    const owner = this.#names.ownerOf(name);
    return owner === name ? super.of(name) : this.#entryFor(super.of(owner));
  }

  override async lag(pipeline: string): Promise<number | null> {
    return this.#names.ownerOf(pipeline) === pipeline ? await super.lag(pipeline) : 0;
  }

  override deadLetters(pipeline?: string): readonly DeadLetter[] {
    const all = super.deadLetters(pipeline && this.#names.ownerOf(pipeline));
    return all.filter(this.#names.lettersOf(pipeline ?? '') ?? (() => true));
  }

  override isLeftToOthers(pipeline: string): boolean {
    return super.isLeftToOthers(this.#names.ownerOf(pipeline));
  }

  #entryFor({ name, keys, storeBytes, steps = [] }: PipelineStatus): PipelineStatus {
    const own = this.#running.named(handlerPipelineOf(name)).status();
    const { storedName: topic } = this.#running.configOf(own.name);
    const unpaused = own.state === 'paused' ? 'running' : own.state;
    const state = this.#running.services.pauses.has(topic) ? 'paused' : unpaused;
    const handled = steps.reduce((sum, step) => sum + (step.kind === 'keep' ? step.out : 0), 0);
    return { ...own, topic, state, keys, storeBytes, handled, partOf: name };
  }
}
