/**
 * The operations on the keys of running pipelines. Add a new one here: callers reach it as `pipelines.keys`.
 * One that writes calls `lock.checkNotHeld` first.
 */

import type { Observable } from 'rxjs';
import type { Decided, DecisionRequest } from '../../../../core/events/entries/run-kind.ts';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { StreamEnd, StreamHold, StreamItem } from '../../../../core/events/key-streams/stream-reader.ts';
import { handlerPipelineOf, isReader } from '../../../../core/events/plan/config-shape.ts';
import { type TaskPage, type TaskPageRequest, taskPageOf } from '../../../../core/events/results/key-tasks.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import { stateChangeOf } from '../../../../core/events/results/state-change.ts';
import { type CancelSelection, checkSelection } from '../../../../core/events/scheduling/cancel-marks.ts';
import type { Progress, ProgressRequest } from '../../../../core/events/scheduling/progress.ts';
import type { QueueCalls } from '../../../../core/events/scheduling/queue-calls.ts';
import type { RemovalCutoff, RemovalFate } from '../../../../core/events/scheduling/removal.ts';
import type { KeyChange } from '../../../../core/events/state/key-record.ts';
import { type SetStateOptions, setEventOf } from '../../../../core/events/state/set-state.ts';
import {
  type CountOptions,
  checkString,
  type StatePage,
  type StatePageRequest,
} from '../../../../core/events/state/state-pages.ts';
import type { StatesItem } from '../../../../core/events/state/state-updates.ts';
import type { TimelineEntry } from '../../../../core/events/timeline/entry.ts';
import { withCode } from '../../../../core/kit/errors.ts';
import { splitTableName } from '../../../../core/kit/table-names.ts';
import type { FeedOutlet } from '../../../kit/shared-feeds.ts';
import type { InspectedState, InspectRequest } from '../../../streams/operators/inspection.ts';
import { KeptTable } from '../../base/state/kept-table.ts';
import type { KeyStates } from '../../base/state/key-states.ts';
import type { StatesSelection } from '../../base/state/selected-states.ts';
import { countStates } from '../../keys/count-states.ts';
import { followChunks, type Whole } from '../../keys/key-streams/follow-stream.ts';
import { SortedStates } from '../../keys/sorted-states.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { logsFor, writerOf } from '../../lifecycle/services.ts';
import { type CatchUpOptions, catchUp, type Offsets, ownOffsets, progressOf } from './catch-up.ts';
import { commandRuns } from './command-runs.ts';
import { type HistoryPage, type HistoryRequest, historyPageOf } from './histories.ts';
import { ownerOfKey, ownersUnlessOwn } from './key-owners.ts';
import { type OtherStages, Peeks } from './peeks.ts';
import { Removal, type RemovalOptions, type RemovalPage, type RunsToRemove } from './removal.ts';
import { setKept } from './set-kept.ts';
import { StateSetter } from './state-setter.ts';
import { keysWithTimeline, type TimelineOptions, timelineOf } from './timelines.ts';

const CONDITIONS_CHARS_MAX = 10_000;

export class KeyOperations {
  readonly #running: RunningPipelines;
  /** By intake. */
  readonly #setters = new WeakMap<object, StateSetter>();
  readonly #sorted = new SortedStates();

  constructor(running: RunningPipelines) {
    this.#running = running;
  }

  hasState(pipeline: string): boolean {
    return this.#running.services.keyStates.has(pipeline);
  }

  /** @param table  a pipeline, or a table of it */
  statesOf(table: string): KeyStates {
    const [pipeline] = splitTableName(table);
    const { name } = this.#running.named(pipeline);
    const { keyStates } = this.#running.services;
    const found = keyStates.get(name) ?? keyStates.get(handlerPipelineOf(name));
    if (found !== undefined) return found;
    const hasOperators = this.#running.configOf(pipeline).operators.length > 0;
    const hint = hasOperators ? `. To see what its operators hold, run "threadkeeper events state ${name} KEY"` : '';
    const message = `pipeline ${name} has no state: it needs a handler whose plugin declares state${hint}`;
    throw withCode('NO_RUNS', new RangeError(message));
  }

  /** @param name  a pipeline, or a table of it */
  tableOf(name: string): KeptTable {
    const [pipeline, table] = splitTableName(name);
    return new KeptTable(this.statesOf(pipeline), pipeline, table);
  }

  /** One page of `Runtime.historyOf`. */
  async historyOf(request: HistoryRequest): Promise<HistoryPage> {
    return await historyPageOf(this.tableOf(request.pipeline), request);
  }

  /** One page of `Runtime.states` with `orderBy`. */
  async sortedStates(pipeline: string, request: StatePageRequest, signal?: AbortSignal): Promise<StatePage> {
    const { clock } = this.#running.services.seams;
    return await this.#sorted.page(pipeline, this.tableOf(pipeline), request, { clock, signal });
  }

  /** See `Runtime.countStates`. */
  async countStates(pipeline: string, options: CountOptions): Promise<Record<string, number>> {
    if (typeof options.by !== 'string')
      throw new TypeError("countStates needs the name of a label, such as { by: 'status' }");
    if (options.prefix !== undefined) checkString(options.prefix, 'prefix');
    const table = this.tableOf(pipeline);
    const { by, prefix = '' } = options;
    const hasJobs = by === 'status' && this.statesOf(pipeline).view?.runs?.startRules.isJob;
    const withCancels = hasJobs ? await this.peeksOf(pipeline).lists.countsByStatus(prefix) : null;
    if (withCancels !== null) return withCancels;
    return await countStates(table.all, { ...options, prefix: table.storedKeyOf(prefix) });
  }

  /** One page of `Runtime.tasks`. */
  async tasks(pipeline: string, request: TaskPageRequest): Promise<TaskPage> {
    checkString(request.key, 'key');
    const states = this.statesOf(pipeline);
    const startOf = (ref: string) => this.#handlingSink(pipeline)?.tasks?.attempts.startOf(ref);
    return await states.show(request.key, (records) => taskPageOf(records, request, startOf));
  }

  /** @internal What the pipeline's operators hold for a key, in the partitions of this process. */
  async held(pipeline: string, request: InspectRequest): Promise<InspectedState> {
    const held = await this.#running.named(pipeline).stages.sink?.loop?.runner.inspect(request);
    return held ?? { rows: [], notes: [] };
  }

  /** @internal Undefined unless this process runs the pipeline's jobs or steps. */
  queueCallsOf(pipeline: string): QueueCalls | undefined {
    return this.#running.byName.get(pipeline)?.stages.sink?.sink.tasks?.attempts.queueCalls;
  }

  peeksOf(pipeline: string, others?: OtherStages): Peeks {
    return new Peeks(this.#running, this.statesOf(pipeline), others);
  }

  /** @internal See key-owners.ts. */
  async ownerOf(pipeline: string, key: string): Promise<string | null> {
    const sink = this.#handlingSink(pipeline);
    return sink === undefined ? null : await ownerOfKey(sink, key);
  }

  /** @internal See key-owners.ts. */
  async ownersUnlessOwn(pipeline: string, key: string, ownId: string | null): Promise<readonly (string | null)[]> {
    const sink = this.#handlingSink(pipeline);
    return sink === undefined ? [] : await ownersUnlessOwn(sink, key, ownId);
  }

  #handlingSink(pipeline: string) {
    const handling = this.#running.services.requests.handlerNameOf(this.#running.configOf(pipeline));
    return this.#running.named(handling).stages.sink?.sink;
  }

  /** @internal See `Runtime.stream`. */
  stream(
    pipeline: string,
    key: string,
    after: string | null,
    whole?: Whole,
  ): Observable<StreamItem | StreamHold | StreamEnd> {
    checkString(key, 'key');
    return followChunks(this.statesOf(pipeline), key, after, this.#running.services.seams.clock, whole);
  }

  /** @internal See `Runtime.states$`. */
  statesFeed(pipeline: string, selection: StatesSelection, outlet?: FeedOutlet): Observable<StatesItem> {
    return this.tableOf(pipeline).feed(selection, outlet);
  }

  /** See `Runtime.catchUp`. */
  async catchUp(pipeline: string, options: CatchUpOptions): Promise<Offsets> {
    return await catchUp(this.#running, pipeline, options);
  }

  /** See `RunningPipelines.untilKept`. */
  async untilKept(pipeline: string, signal?: AbortSignal): Promise<void> {
    await this.#running.untilKept(pipeline, signal);
  }

  /** How far this process has come in its partitions. */
  async progressOf(request: ProgressRequest): Promise<Progress> {
    return await progressOf(this.#running, request);
  }

  /** How far this process has read its partitions. */
  async readOffsets(pipeline: string): Promise<Record<'end' | 'next' | 'unsettled', Offsets>> {
    const end = await ownOffsets(this.#running, pipeline, 'end');
    const next = await ownOffsets(this.#running, pipeline, 'next');
    return { end, next, unsettled: await ownOffsets(this.#running, pipeline, 'unsettled') };
  }

  /** See `Runtime.timeline`. */
  async timeline(key: string, options: TimelineOptions = {}): Promise<readonly TimelineEntry[]> {
    const pipeline = options.pipeline && this.#running.named(splitTableName(options.pipeline)[0]).name;
    const { timeline, seams } = this.#running.services;
    const parts = { pipelines: this.#running.all(), timeline, clock: seams.clock };
    return await timelineOf(key, { ...options, pipeline }, parts);
  }

  /** Keys that begin with `start` and have timeline entries: up to `limit` of each pipeline. */
  async keysWithTimeline(start: string, limit: number): Promise<readonly string[]> {
    return await keysWithTimeline(start, limit, this.#running.all());
  }

  /** See `Runtime.setState`. */
  async setState(pipeline: string, key: string, change: KeyChange, options: SetStateOptions = {}): Promise<void> {
    const checked = stateChangeOf(key, change, options);
    const { outline, pipeline: name } = this.tableOf(pipeline);
    if (outline === null) await this.#ask(pipeline, key, setEventOf(key, checked));
    else await setKept(this.#running, name, { table: outline, key }, checked);
  }

  /** See `Runtime.commandRun`. */
  async commandRun(pipeline: string, key: string, command: 'cancel' | 'retry', data: unknown = {}): Promise<boolean> {
    this.#checkCommand(pipeline, data);
    return (await this.#ask(pipeline, key, { type: `threadkeeper.run.${command}`, partitionkey: key, data })) === true;
  }

  /** See `Runtime.commandRuns`. */
  async commandRuns(pipeline: string, request: DecisionRequest): Promise<Decided> {
    this.#checkCommand(pipeline, [request.where, request.filter]);
    this.#running.lock.checkNotHeld();
    return await commandRuns(this.#running, this.statesOf(pipeline).storedName, request);
  }

  /** Waits until the records show the cancels of selections, unless the pipeline is paused. */
  async untilSwept(pipeline: string): Promise<void> {
    if (this.statesOf(pipeline).view?.runs?.startRules.isJob)
      await this.#handlingSink(pipeline)?.runs?.decisions.untilSwept();
  }

  /** See `RunsHandle.remove`. */
  async removeRuns(pipeline: string, which: RunsToRemove, options: RemovalOptions): Promise<number> {
    this.#checkHasRuns(pipeline);
    return await new Removal(this.#running, pipeline, this.statesOf(pipeline), options).run(which);
  }

  /** The keys for whose ends a caller waits in this process. */
  awaitedAmong({ pipeline, keys }: RemovalPage): readonly string[] {
    const states = this.#running.services.keyStates.values().find(({ storedName }) => storedName === pipeline);
    return keys.filter((key) => states?.isAwaited(key));
  }

  /** This process's part of a removal. It returns no fates while the pipeline does not run here. */
  async removeOwn({ pipeline, keys }: RemovalPage, cutoff: RemovalCutoff): Promise<readonly RemovalFate[]> {
    const { lock, ended, services } = this.#running;
    lock.checkNotHeld();
    const sink = services.requests.sinks().find(({ intake }) => intake.pipeline === pipeline);
    if (sink?.intake.halted) throw sink.intake.halted;
    if (!sink?.isRunning || ended.signal.aborted) return [];
    return (await sink.runs?.removals.remove(keys, cutoff)) ?? [];
  }

  /** Whether a decision would miss or miscount the unread starts: they have yet to pass operators, or nobody reads them. */
  hidesStarts(pipeline: string): boolean {
    const hasOperators = this.statesOf(pipeline).storedName !== this.#running.configOf(pipeline).storedName;
    return hasOperators || this.#running.named(pipeline).stages.sink?.sink.isPaused === true;
  }

  #checkCommand(pipeline: string, data: unknown): void {
    if (JSON.stringify(data).length > CONDITIONS_CHARS_MAX)
      throw new RangeError(`expected conditions of up to ${CONDITIONS_CHARS_MAX} characters`);
    this.#checkHasRuns(pipeline);
  }

  #checkHasRuns(pipeline: string): void {
    if (this.statesOf(pipeline).view?.runs === undefined)
      throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a job or a workflow`);
  }

  /** A request that skips the topic, and so its schema, its operators and its other readers. */
  async #ask(pipeline: string, key: string, event: EventInit): Promise<unknown> {
    this.statesOf(pipeline);
    this.#running.lock.checkNotHeld();
    const { topics, requests } = this.#running.services;
    const config = this.#running.configOf(pipeline);
    const { topic } = config;
    const handling = requests.handlerNameOf(config);
    const setter = this.#setterOf(handling);
    if (!this.#running.admits(topic, 'request'))
      throw new RequestError('closed', 'the pipelines are stopping or closed, so the key was not changed');
    const gate = this.#running.named(handling).intake?.gate;
    const send = (request: EventInit): Promise<void> => {
      const write = (): Promise<void> => setter.send(topics.complete(request, '/api'));
      return gate?.pass(key, write) ?? write();
    };
    return await requests.ask(event, { topic, pipeline, send });
  }

  #setterOf(pipeline: string): StateSetter {
    const running = this.#running.named(pipeline);
    const { intake } = running;
    if (intake === null || !intake.isStarted) throw new RangeError(`pipeline ${pipeline} has not started`);
    if (running.state === 'paused')
      throw new RangeError(`pipeline ${pipeline} is paused, and this change runs among its events: resume it first`);
    const { storedName } = this.#running.configOf(pipeline);
    const services = logsFor(pipeline, this.#running.services);
    const part = services.sharing === null ? 'set' : `set@${services.sharing.process}`;
    const openWriter = () => writerOf(storedName, services, { part });
    const { seams, closing: signal } = services;
    const setter = this.#setters.getOrInsertComputed(
      intake,
      () => new StateSetter({ storedName, intake, openWriter, seams, signal }),
    );
    return setter;
  }

  /** See `Runtime.cancel`. */
  async cancel(pipeline: string, selection: CancelSelection): Promise<number> {
    checkSelection(selection);
    this.#running.lock.checkNotHeld();
    const handling = this.#running.services.requests.handlerNameOf(this.#running.configOf(pipeline));
    let count = 0;
    for (const name of new Set([pipeline, handling])) count += await this.#cancelIn(name, selection);
    return count;
  }

  /** It waits for the new sink during a reload, and for the store during a rebuild. */
  async #cancelIn(pipeline: string, selection: CancelSelection): Promise<number> {
    if (!isReader(this.#running.configOf(pipeline)))
      throw new RangeError(`pipeline ${pipeline} has neither a handler nor operators, so it has nothing to cancel`);
    for (;;) {
      const count = (await this.#running.named(pipeline).stages.sink?.sink.keys.cancel(selection)) ?? null;
      if (count !== null) return count;
      await this.#running.waitForSink();
    }
  }
}
