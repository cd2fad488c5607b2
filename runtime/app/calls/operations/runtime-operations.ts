/**
 * The public methods that every kind of runtime has. Each turns its arguments into an operation of table.ts. A subclass decides only
 * where operations run: in this process, in another one, or on a test's clock.
 */

import type { Observable } from 'rxjs';
import type { BackfillOptions, BackfillReport } from '../../../../core/events/backfill/report.ts';
import type { DeadLetter } from '../../../../core/events/contracts.ts';
import type { EntriesOptions, Entry } from '../../../../core/events/entries/entries.ts';
import { copyData } from '../../../../core/events/envelope/data-copy.ts';
import {
  checkKeys,
  type EraseOptions,
  type EraseResult,
  type KeysToErase,
} from '../../../../core/events/erase/erase-plan.ts';
import type {
  StreamChunk,
  StreamEnd,
  StreamOptions,
  WholeStreamOptions,
} from '../../../../core/events/key-streams/stream-reader.ts';
import { parseLabelFilter } from '../../../../core/events/labels/labels.ts';
import { advanceMsOf } from '../../../../core/events/reprocess/advance.ts';
import type { ReprocessOptions, ReprocessReport } from '../../../../core/events/reprocess/report.ts';
import type { KeyTask } from '../../../../core/events/results/key-tasks.ts';
import { checkTimeout, type RequestOptions } from '../../../../core/events/results/reply.ts';
import { stateChangeOf } from '../../../../core/events/results/state-change.ts';
import { type CancelSelection, checkSelection } from '../../../../core/events/scheduling/cancel-marks.ts';
import type { KeyChange } from '../../../../core/events/state/key-record.ts';
import type { SetStateOptions } from '../../../../core/events/state/set-state.ts';
import type { FieldPath } from '../../../../core/events/state/state-order.ts';
import {
  type CountOptions,
  checkString,
  type KeyEntry,
  type StatesOptions,
} from '../../../../core/events/state/state-pages.ts';
import type { StateUpdate, StateUpdatesOptions } from '../../../../core/events/state/state-updates.ts';
import type { TimelineEntry } from '../../../../core/events/timeline/entry.ts';
import { type HistoryRef, type PipelineRef, pipelineName } from '../../../../core/hooks/pipeline-ref.ts';
import type { EventInitOf, EventOf, ReplyOf, TopicRef } from '../../../../core/hooks/topic-definition.ts';
import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import { listPages } from '../../../events/shared/list-pages.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { filter, takeWhile } from '../../../kit/rxjs.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { SqlParameters } from '../../../kit/sql/requests.ts';
import type { PipelineStatus, PipelinesStatus } from '../../../pipelines/base/pipeline-status.ts';
import { listStates } from '../../../pipelines/base/state/list-states.ts';
import { checkCall } from '../../../pipelines/call-options.ts';
import type { RedriveOptions } from '../../../pipelines/event-path/dead-letters/redrive.ts';
import type { MapIndex, PauseOptions } from '../../../pipelines/lifecycle/pauses.ts';
import type { TimelineOptions } from '../../../pipelines/operations/keys/timelines.ts';
import { callOf, liveRows, type QueryOptions, typedRows } from '../../../tables/calls.ts';
import type { RuntimeStatus } from '../../services/health/runtime-status.ts';
import { boundsToSend, type HistoryOptions } from './history-options.ts';
import { type ReadOptions, readTopic, selectionOf, type TopicCalls } from './read-topic.ts';
import { stateUpdatesOf } from './state-updates.ts';
import { streamResponseOf } from './stream-response.ts';
import type { FeedName, ItemOf, OperationName, ParamsOf, PerformArgs, ResultOf } from './table.ts';

/** What the results of `defineApp`, `start`, `connectRuntime` and `testTopology` share. Code that takes this type works with each. */
export interface RuntimeOperations
  extends Omit<
    Operations,
    | `peek${string}`
    | 'states$'
    | 'historyOf'
    | `query${string}`
    | 'read'
    | 'reprocess'
    | 'backfill'
    | 'advanceTime'
    | 'pauseAbsent'
    | 'removeRuns'
    | `commandRun${string}`
  > {}

type CatchUpOptions = {
  /** How long to wait. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
};

/** Only `runsOf` passes it. */
type Holds = { readonly holds?: boolean | undefined };

export abstract class Operations {
  /** @internal The option `log`. */
  protected hostLog: Log | undefined;

  /** @internal */
  protected abstract get seams(): Required<Seams>;

  /** @internal */
  protected abstract perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>>;

  /** @internal */
  protected abstract observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>>;

  /**
   * Publishes one or more events, and resolves once the topic has accepted them.
   *
   * It copies the data during the call, so you may change your objects at once. While the disk is full, it rejects with
   * a `PublishRefusedError` that lists the events to send again.
   */
  abstract publish<Topic extends TopicRef>(
    topic: Topic,
    events: EventInitOf<Topic> | readonly EventInitOf<Topic>[],
  ): Promise<void>;

  /** Publishes one event, and resolves with the handler's `reply` once it is committed. */
  abstract request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    options?: RequestOptions,
  ): Promise<ReplyOf<Topic>>;

  /** The status of the process. A test topology returns only the part about pipelines; `statusOf` has one shape everywhere. */
  abstract status(): Promise<RuntimeStatus> | PipelinesStatus;

  /**
   * The last 1000 dead letters of one pipeline or of each pipeline, oldest first, without redriven and discarded ones.
   * @throws RangeError for an unknown pipeline
   */
  abstract deadLetters(pipeline?: string): Promise<readonly DeadLetter[]> | readonly DeadLetter[];

  /** Releases what this object has opened. Idempotent. */
  abstract close(): Promise<void>;

  /**
   * The state and the counts of one pipeline.
   * @throws RangeError for an unknown pipeline
   *
   * @example
   * await topology.publish('orders', { type: 'order' });
   * (await topology.statusOf('ship')).handled; // → 1
   */
  async statusOf(pipeline: string): Promise<PipelineStatus> {
    return await this.perform('statusOf', { pipeline });
  }

  /**
   * Stops taking new events; running handlers finish. Resolves once the pause is stored: it lasts through restarts, until `resume`.
   * With `{ only: 'tasks' }`, no task or step starts, but events, timers and cancels are still handled.
   * @throws RangeError for an unknown pipeline
   *
   * @example
   * await topology.pause('ship');
   * (await topology.statusOf('ship')).state; // → 'paused'
   */
  async pause(pipeline: string, options?: PauseOptions & MapIndex): Promise<void> {
    checkCall('pause', options);
    await this.perform('pause', { pipeline, only: options?.only });
  }

  /**
   * Resumes a paused or drained pipeline and its tasks, and resolves once that is stored.
   * @throws RangeError for an unknown pipeline, and during a move
   *
   * @example
   * await topology.pause('ship');
   * await topology.publish('orders', { type: 'order' });
   * await topology.resume('ship');
   * topology.events('shipped').length; // → 1
   */
  async resume(pipeline: string): Promise<void> {
    await this.perform('resume', { pipeline });
  }

  /**
   * Sends a pipeline's dead letters to it again, as `threadkeeper events dlq redrive` does.
   * @returns how many were sent
   *
   * @example
   * topology.fail('ship', { at: 'handler', times: 3 });
   * await topology.publish('orders', [{ type: 'order' }]);
   * await topology.advance(1000);
   * await topology.redrive('ship'); // → 1
   * topology.events('shipped').length; // → 1
   */
  async redrive(
    pipeline: string,
    options: Pick<RedriveOptions, 'filter' | 'limit' | 'perSecond' | 'to' | 'edited'> = {},
  ): Promise<number> {
    checkOptionNames('redrive', options, ['filter', 'limit', 'perSecond', 'to', 'edited', 'dryRun']);
    return (await this.perform('redrive', { ...copyData(options, 'shared'), pipeline })).redriven;
  }

  /**
   * Cancels a key's events that were stored before this call, or only those with an `id`. A running one has its signal
   * aborted and its result discarded, and the others never start. Timers are not affected. Resolves once that is durable.
   *
   * For an event without a key, pass `{ key: null, id }`. A cancelled event makes no dead letter. A running batch still
   * finishes with all its events, and another process may finish an event before it learns of the cancel.
   * @returns how many events the pipeline held. Those that it has not read yet are cancelled too, but not counted.
   * @throws RangeError for an unknown pipeline
   *
   * @example
   * topology.fail('ship', { at: 'handler' });
   * await topology.publish('orders', [{ type: 'order', partitionkey: 'ada' }]);
   * await topology.cancel('ship', { key: 'ada' }); // → 1
   * await topology.advance(1000);
   * topology.events('shipped'); // → []
   */
  async cancel(pipeline: string, selection: CancelSelection): Promise<number> {
    checkCall('cancel', selection);
    const { key, id } = { ...selection };
    checkSelection({ key, id });
    return await this.perform('cancel', { pipeline, key, id });
  }

  /**
   * Resolves once each event that was stored or redriven before this call is finished: handled, given up, expired or cancelled. It waits
   * through retries, and for the backfill of an added table. A handler must not await it for its own pipeline.
   *
   * It does not wait for tasks, nor for an event that its sender has delayed. Nor does it wait for an event that its handler or
   * `mapAsync` has postponed with `usesAttempt: false`, or for those behind it.
   * @returns the offset at which each partition ended
   * @throws RangeError for an unknown pipeline, and if an event waits for a person: it is parked, or the pipeline is paused or blocked
   * @throws a TimeoutError after `timeoutMs`; the reason of `signal`
   *
   * @example
   * await topology.publish('orders', { type: 'order' });
   * await topology.catchUp('ship');
   * topology.events('shipped').length; // → 1
   */
  async catchUp(pipeline: string, options?: CatchUpOptions & MapIndex): Promise<Readonly<Record<string, number>>> {
    checkCall('catchUp', options);
    const { timeoutMs, signal } = { ...options };
    if (timeoutMs !== undefined) checkTimeout(timeoutMs);
    signal?.throwIfAborted();
    if (timeoutMs === undefined && signal === undefined) return await this.perform('catchUp', { pipeline });
    return await withAnySignal([signal], async (waiting, abort) => {
      const timeOut = (): void =>
        abort(new DOMException(`pipeline ${pipeline} has not caught up within ${timeoutMs} ms`, 'TimeoutError'));
      const stopTimer = timeoutMs === undefined ? undefined : this.seams.startTimer(timeoutMs, timeOut);
      return await raceAbort(this.perform('catchUp', { pipeline }, waiting), waiting).finally(stopTimer);
    });
  }

  /**
   * Returns a key's committed state, or undefined if it has none. Any process that runs the pipeline can read any key.
   * @throws RangeError for an unknown pipeline, or one whose handler has no state
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'count', state: true, create: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1 }) }) });
   * const counting = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler: { use } }] });
   * await counting.publish('visits', [{ type: 'visit', partitionkey: 'ada' }]);
   * await counting.stateOf('visits', 'ada'); // → 1
   * await counting.close();
   */
  async stateOf<State = unknown>(pipeline: PipelineRef<State>, key: string): Promise<State | undefined> {
    // `State` is not checked: it is the caller's claim about the JSON that the handler returned.
    return (await this.perform('stateOf', { pipeline: pipelineName(pipeline), key })) as State | undefined;
  }

  /**
   * Returns a key's results of each window, in the order of their starts, from a `keep` with `historyMs`. It reads one page at a time,
   * so a long list is not a snapshot.
   * @throws RangeError for an unknown pipeline or table, or one without `historyMs`; TypeError for an invalid time or time zone
   *
   * @example
   * import { definePipeline } from 'threadkeeper/streams';
   * const site = definePipeline('site', (from) =>
   *   from('hits')
   *     .window({ days: {} }, { early: true })
   *     .aggregate({ hits: { by: 'count' } })
   *     .map(({ hits }) => hits)
   *     .keep({ name: 'days', historyMs: 30 * 86_400_000 }),
   * );
   * const counting = await testTopology({ handlers: [site] });
   * await counting.publish('hits', [{ type: 'hit', partitionkey: 'shop' }]);
   * await counting.advance(86_400_000);
   * await counting.publish('hits', [{ type: 'hit', partitionkey: 'shop' }, { type: 'hit', partitionkey: 'shop' }]);
   * await counting.historyOf(site.kept('days'), 'shop'); // → [1, 2]
   * await counting.close();
   */
  async historyOf<Value = unknown>(
    kept: HistoryRef<Value>,
    key: string,
    options: HistoryOptions = {},
  ): Promise<Value[]> {
    checkOptionNames('historyOf', options, ['from', 'to', 'timezone', 'limit', 'reverse']);
    const { from, to, timezone, reverse, limit } = options;
    const request = { pipeline: pipelineName(kept), key, ...boundsToSend({ from, to, timezone }), reverse };
    const pages = listPages((page) => this.perform('historyOf', { ...request, after: page.after, limit: page.limit }), {
      limit,
    });
    const found: Value[] = [];
    for await (const { value } of pages) found.push(value as Value);
    return found;
  }

  /**
   * Runs one `select` on the app's SQL tables, and resolves with its rows. It sees every write that had resolved when you called it, and
   * waits while one of its tables is built. It also works as a tagged template, whose values are always parameters.
   * @param params  a list for `?`, or an object for `:name`. A `Date`, an instant, a boolean and a `bigint` are converted, and a list is
   *   JSON, for `json_each`
   * @throws QueryError, with the code `QUERY_REFUSED`, for a wrong statement or parameter, an undeclared table, a result that is too
   *   large, or a timeout; Error with the code `TABLE_STOPPED` if a table cannot follow its source
   *
   * @example
   * import { defineTable } from 'threadkeeper/plugin';
   * const shop = await testTopology({ tables: [defineTable('orders', { rows: 'latest', columns: { cups: 'integer' } })] });
   * await shop.publish('orders', [{ type: 'order', partitionkey: 'o1', data: { cups: 2 } }]);
   * await shop.query('select key, cups from orders where cups > ?', [1]); // → [{ key: 'o1', cups: 2 }]
   * await shop.close();
   */
  query<Row = Record<string, unknown>>(
    sql: string,
    params?: SqlParameters,
    options?: QueryOptions<Row>,
  ): Promise<Row[]>;
  /** The same, as a tagged template. */
  query<Row = Record<string, unknown>>(sql: TemplateStringsArray, ...values: unknown[]): Promise<Row[]>;
  async query<Row>(sql: string | TemplateStringsArray, ...rest: unknown[]): Promise<Row[]> {
    const call = callOf<Row>('query', sql, rest);
    return await typedRows(await this.perform('query', call.query), call);
  }

  /**
   * Like `query`, but emits the rows, and again whenever they differ. It may skip a result, but never the last. Cold. Subscribers of one
   * statement and parameters share its runs. One that asks for the present time also runs each second.
   *
   * It continues through a rebuild, a takeover, and an outage of a table's source or disk, and completes when the app stops.
   * @throws QueryError for a wrong parameter. The other errors of `query` are the observable's
   *
   * @example
   * import { defineTable } from 'threadkeeper/plugin';
   * const shop = await testTopology({ tables: [defineTable('orders', { rows: 'latest', columns: { cups: 'integer' } })] });
   * const seen = [];
   * shop.query$('select count(*) n from orders').subscribe((rows) => seen.push(rows));
   * await shop.publish('orders', [{ type: 'order', partitionkey: 'o1', data: { cups: 2 } }]);
   * seen.at(-1); // → [{ n: 1 }]
   * await shop.close();
   */
  query$<Row = Record<string, unknown>>(
    sql: string,
    params?: SqlParameters,
    options?: QueryOptions<Row>,
  ): Observable<Row[]>;
  /** The same, as a tagged template. */
  query$<Row = Record<string, unknown>>(sql: TemplateStringsArray, ...values: unknown[]): Observable<Row[]>;
  query$<Row>(sql: string | TemplateStringsArray, ...rest: unknown[]): Observable<Row[]> {
    const call = callOf<Row>('query$', sql, rest);
    return this.followingRows(liveRows(this.observe('liveQuery', call.query), call));
  }

  /** @internal A plugin's app guards its subscribers. */
  protected followingRows<Rows>(rows: Observable<Rows>): Observable<Rows> {
    return rows;
  }

  /**
   * Emits a key's current state, then each committed change. Cold. Continues across reloads, and completes when the
   * pipeline is removed or closed. A remote one reconnects instead, and then emits the current state if it has changed.
   * @throws RangeError for an unknown pipeline, or one whose handler has no state
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'idle', state: true, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler: { use } }] });
   * await idle.setState('visits', 'ada', { state: 7 });
   * await new Promise((resolve) => idle.stateOf$('visits', 'ada').subscribe(resolve)); // → 7
   * await idle.close();
   */
  stateOf$<State = unknown>(pipeline: PipelineRef<State>, key: string): Observable<State | undefined> {
    return this.observe('stateChanges', { pipeline: pipelineName(pipeline), key }) as Observable<State | undefined>;
  }

  /**
   * Emits each key that has a state, calls `onCaughtUp`, and then emits each committed change. `state` is undefined for a key that is
   * deleted or erased, or no longer matches. No change falls between the two parts, and a key never goes backwards, but changes of one
   * key may be merged. Cold. It ends like `stateOf$`, and after a reconnect it emits what has changed meanwhile.
   * @throws RangeError like `stateOf$`; TypeError for an invalid option
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'idle', state: true, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler: { use } }] });
   * await idle.setState('visits', 'ada', { state: 7 });
   * const seen = [];
   * await new Promise((onCaughtUp) => idle.states$('visits', { onCaughtUp }).subscribe((update) => seen.push(update)));
   * seen; // → [{ key: 'ada', state: 7 }]
   * await idle.close();
   */
  states$<State = unknown>(
    pipeline: PipelineRef<State>,
    options: StateUpdatesOptions = {},
  ): Observable<StateUpdate<State>> {
    checkOptionNames('states$', options, ['prefix', 'where', 'onCaughtUp']);
    const { prefix = '', where = {}, onCaughtUp } = options;
    checkString(prefix, 'prefix');
    // Checked here, because JSON would drop an undefined label, and select too many keys.
    const feed = this.observe('stateUpdates', {
      pipeline: pipelineName(pipeline),
      prefix,
      where: { ...parseLabelFilter(where) },
    });
    return stateUpdatesOf(feed, onCaughtUp) as Observable<StateUpdate<State>>;
  }

  /**
   * Returns what the `read` of the handler's view responds to a query. Unlike `stateOf`, the view also sees the key's events that were
   * stored before this call and are not handled yet. It writes nothing, and waits for no backlog. `runsOf` reads in this way.
   * @throws RangeError for an unknown pipeline, or one whose view has no `read`
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const view = { show: (state) => state, store: (state) => ({ state }), read: (key) => ({ value: key.unhandled.length }) };
   * const handler = defineHandler({ name: 'idle', state: true, view, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler }] });
   * await idle.pause('visits');
   * await idle.publish('visits', { type: 'visit', partitionkey: 'ada' });
   * await idle.peek('visits', 'ada', null); // → 1
   * await idle.close();
   */
  async peek(pipeline: string, key: string, query: unknown): Promise<unknown> {
    return await this.perform('peek', { pipeline, key, query: copyData(query, 'shared') });
  }

  /** @internal For `runsOf`: one page of `list`. */
  async peekRuns(request: ParamsOf<'peekRuns'>): Promise<unknown> {
    return await this.perform('peekRuns', request);
  }

  /** @internal For `runsOf`: counts the committed runs by phase. */
  async peekRunCounts(pipeline: string, prefix?: string): Promise<unknown> {
    return await this.perform('peekRunCounts', { pipeline, prefix });
  }

  /** @internal For `runsOf`: reads the runs of a job or a workflow that the worker lacks. */
  async peekAbsent(request: ParamsOf<'peekAbsent'>): Promise<unknown> {
    return await this.perform('peekAbsent', request);
  }

  /** @internal Like `peek`, while no worker responds. */
  async peekAbsentKey(request: ParamsOf<'peekAbsentKey'>): Promise<unknown> {
    return await this.perform('peekAbsentKey', request);
  }

  /** @internal Pauses or resumes such runs. */
  async pauseAbsent(request: ParamsOf<'pauseAbsent'>): Promise<unknown> {
    return await this.perform('pauseAbsent', request);
  }

  /**
   * Like `peek`, but reads again at each change of the key, for as long as `read` returns a `next` query. It returns the last response
   * early after `waitMs`, or when the pipelines stop.
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const view = { show: (state) => state, store: (state) => ({ state }), read: () => ({ value: 'not yet', next: null }) };
   * const handler = defineHandler({ name: 'idle', state: true, view, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler }] });
   * await idle.peekUntil('visits', 'ada', null, { waitMs: 500 }); // → { value: 'not yet', waitedMs: 500 }
   * await idle.close();
   */
  async peekUntil(
    pipeline: string,
    key: string,
    query: unknown,
    { waitMs, signal }: { readonly waitMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<{ readonly value: unknown; readonly waitedMs: number }> {
    return await this.perform('peekUntil', { pipeline, key, query: copyData(query, 'shared'), waitMs }, signal);
  }

  /**
   * Emits what `peek` returns, and then each change. It ends and reconnects like `stateOf$`.
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const view = { show: (state) => state, store: (state) => ({ state }), read: ({ key }) => ({ value: key }) };
   * const handler = defineHandler({ name: 'idle', state: true, view, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler }] });
   * await new Promise((resolve) => idle.peek$('visits', 'ada', null).subscribe(resolve)); // → 'ada'
   * await idle.close();
   */
  peek$(pipeline: string, key: string, query: unknown): Observable<unknown> {
    return this.observe('peeks', { pipeline, key, query: copyData(query, 'shared') });
  }

  /**
   * Calls `read` twice for each key of each later commit: before it with the query, and after it with the `next` query that the first
   * call has returned. Emits the items of the second response. A remote one misses what happens while it reconnects.
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const read = ({ state = 0 }, before) => (before === 'first' ? { value: [], next: state } : { value: [state - before] });
   * const view = { show: (state) => state, store: (state) => ({ state }), read };
   * const handler = defineHandler({ name: 'idle', state: true, view, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler }] });
   * const seen = [];
   * idle.peekChanges$('visits', 'first').subscribe((more) => seen.push(more));
   * await idle.setState('visits', 'ada', { state: 7 });
   * await idle.setState('visits', 'ada', { state: 9 });
   * seen; // → [7, 2]
   * await idle.close();
   */
  peekChanges$(pipeline: string, query: unknown): Observable<unknown> {
    return this.observe('peekChanges', { pipeline, query: copyData(query, 'shared') });
  }

  /**
   * Emits what a key's tasks `write`, once it is committed, until you unsubscribe. Cold. Continues across reloads, and completes when the
   * pipeline is removed or closed. A remote one reconnects instead, without a gap or a duplicate.
   *
   * A task that writes nothing may have no `end` chunk, so don't wait for one. A slow reader holds up nobody, and
   * catches up from the store.
   * @throws RangeError for an unknown pipeline, or one whose handler has no state
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const create = () => ({ handle: () => ({ tasks: { answer: {} } }), runTask: (_, { write }) => write('hello') });
   * const chat = await testTopology({ pipelines: [{ name: 'chat', topic: 'chat', handler: defineHandler({ name: 'chat', tasks: true, create }) }] });
   * const seen = [];
   * chat.stream('chat', 'ada').subscribe(({ data }) => seen.push(data));
   * await chat.publish('chat', { type: 'ask', partitionkey: 'ada' });
   * seen; // → ['hello', 'done']
   * await chat.close();
   */
  stream<Data = unknown>(
    pipeline: string,
    key: string,
    options: StreamOptions & WholeStreamOptions,
  ): Observable<StreamChunk<Data> | StreamEnd>;
  /** Without `untilStatus`, it has no `StreamEnd`. */
  stream<Data = unknown>(pipeline: string, key: string, options?: StreamOptions): Observable<StreamChunk<Data>>;
  stream(
    pipeline: string,
    key: string,
    options: StreamOptions & Partial<WholeStreamOptions> & Holds = {},
  ): Observable<unknown> {
    checkOptionNames('stream', options, ['after', 'untilStatus', 'holds']);
    const { after, untilStatus, holds } = options;
    return this.observe('stream', { pipeline, key, after: after || null, untilStatus, holds }).pipe(
      filter(({ type }) => type !== 'start'),
      takeWhile(({ type }) => type !== 'ended', true),
    );
  }

  /**
   * Responds to a browser's `EventSource` with a key's stream: one server-sent event for each chunk, as JSON. It continues after the
   * request's `Last-Event-ID`, or else its query parameter `after`. Check first that the user may read this key.
   *
   * It sends a comment every 15 seconds, so that proxies keep the connection.
   * @throws RangeError like `stream`. An app or a remote runtime logs it instead, and ends the response with an `error` event
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const handler = defineHandler({ name: 'chat', tasks: true, create: () => ({ handle: () => {} }) });
   * const chat = await testTopology({ pipelines: [{ name: 'chat', topic: 'chat', handler }] });
   * const response = chat.streamResponse('chat', 'ada', new Request('http://localhost/answers'));
   * response.headers.get('content-type'); // → 'text/event-stream'
   * await chat.close();
   */
  streamResponse(
    pipeline: string,
    key: string,
    request: Request,
    options: Partial<WholeStreamOptions> & Holds = {},
  ): Response {
    checkOptionNames('streamResponse', options, ['untilStatus', 'holds']);
    const { untilStatus, holds } = options;
    return streamResponseOf(
      request,
      (after) => this.observe('stream', { pipeline, key, after, untilStatus, holds }),
      this.hostLog,
    );
  }

  /**
   * Lists a pipeline's keys with their committed state, timers and labels, by key or by `orderBy`. It reads one page at a time, so it is not
   * a snapshot: a key that changes meanwhile appears with either state. With `orderBy`, such a key may keep the place of its former state.
   * @throws RangeError for an unknown pipeline, or one whose handler has no state
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'idle', state: true, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler: { use } }] });
   * await idle.setState('visits', 'ada', { state: 7 });
   * const keys = [];
   * for await (const { key } of idle.states('visits')) keys.push(key);
   * keys; // → ['ada']
   * await idle.close();
   */
  states<State = unknown>(
    pipeline: PipelineRef<State>,
    options: StatesOptions<NoInfer<FieldPath<State>>> = {},
  ): AsyncIterable<KeyEntry<State>> {
    checkOptionNames('states', options, ['prefix', 'after', 'limit', 'where', 'raw', 'query', 'orderBy', 'reverse']);
    return listStates(
      (request) => this.perform('states', { pipeline: pipelineName(pipeline), ...request }),
      copyData(options, 'shared'),
    );
  }

  /**
   * Reads the events that a topic has stored, up to its end when you begin. It joins no group, and keeps each partition's order. There is
   * no index, so it reads the whole topic, however little the options select.
   * @throws RangeError for a topic that is unknown or in memory; EventDataError for an event that the topic's definition refuses
   *
   * @example
   * const meters = await testTopology({ propagator: 'log', topics: { readings: {} } });
   * await meters.publish('readings', [
   *   { type: 'reading', time: '2023-05-01T10:00:00Z', data: 7 },
   *   { type: 'reading', time: '2023-05-02T10:00:00Z', data: 9 },
   * ]);
   * const found = [];
   * for await (const { data } of meters.read('readings', { from: '2023-05-02' })) found.push(data);
   * found; // → [9]
   * await meters.close();
   */
  read<Topic extends TopicRef>(topic: Topic, options: ReadOptions = {}): AsyncIterable<EventOf<Topic>> {
    checkOptionNames('read', options, ['from', 'to', 'key']);
    const calls: TopicCalls = {
      extent: (name) => this.perform('extentOf', { topic: name }),
      page: (request) => this.perform('read', request),
    };
    // The events are what the schema of this same definition has returned.
    return readTopic(calls, topic, selectionOf(options)) as AsyncIterable<EventOf<Topic>>;
  }

  /**
   * Counts a pipeline's keys by the value of a label. With a `prefix` it reads one page at a time, so it is not a snapshot.
   * @throws RangeError like `states`, or if the label has more than 10,000 values
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'idle', labels: true, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'chats', topic: 'chats', handler: { use } }] });
   * await idle.setState('chats', 'ada', { labels: { status: 'open' } });
   * await idle.countStates('chats', { by: 'status' }); // → { open: 1 }
   * await idle.close();
   */
  async countStates(pipeline: string, options: CountOptions): Promise<Record<string, number>> {
    checkOptionNames('countStates', options, ['by', 'prefix'], (name) =>
      name === 'where' ? 'To filter, count what states lists, or combine the labels into one' : undefined,
    );
    const { by, prefix } = { ...options };
    return await this.perform('countStates', { pipeline, by, prefix });
  }

  /**
   * Lists a key's tasks that run or wait, and those whose outcome is not handled yet. To abort one, use `setState`.
   * @throws RangeError like `states`
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'busy', tasks: true, create: () => ({ runTask: () => new Promise(() => {}) }) });
   * const busy = await testTopology({ pipelines: [{ name: 'jobs', topic: 'jobs', handler: { use } }] });
   * await busy.setState('jobs', 'ada', { tasks: { report: {} } });
   * const found = [];
   * for await (const { name, status } of busy.tasks('jobs', 'ada')) found.push(`${name} is ${status}`);
   * found; // → ['report is running']
   * await busy.close();
   */
  tasks(pipeline: string, key: string): AsyncIterable<KeyTask> {
    return listPages(({ after, limit }) => this.perform('tasks', { pipeline, key, after, limit }), {});
  }

  /**
   * Lists a key's committed entries, in the order of their names. Like `states`, it reads one page at a time.
   * @throws RangeError like `states`
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'idle', entries: true, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'chats', topic: 'chats', handler: { use } }] });
   * await idle.setState('chats', 'ada', { entries: { 'message/1': 'hello' } });
   * const values = [];
   * for await (const { value } of idle.entries('chats', 'ada')) values.push(value);
   * values; // → ['hello']
   * await idle.close();
   */
  entries<Value = unknown>(pipeline: string, key: string, options: EntriesOptions = {}): AsyncIterable<Entry<Value>> {
    checkOptionNames('entries', options, ['prefix', 'after', 'limit', 'reverse']);
    const { reverse } = options;
    // `Value` is the caller's claim about the JSON.
    return listPages((page) => this.perform('entries', { pipeline, key, ...page, reverse }), options) as AsyncIterable<
      Entry<Value>
    >;
  }

  /**
   * Changes a key's state, timers, entries or labels, as a handler's result would, and resolves after the commit. It runs in the key's order,
   * but passes events that are parked or wait for a retry.
   *
   * It also overtakes events that are still unread. After 30 seconds, it rejects with the reason `timeout`, and the
   * change may still apply. `ifState: null` means that the key must have no state.
   * @throws RequestError with `conflict` if the state differs from `ifState`, or with `failed` if the change is invalid or
   * does not match the schema; RangeError for a pipeline that is unknown, paused or has no state
   *
   * @example
   * import { defineHandler } from 'threadkeeper/plugin';
   * const use = defineHandler({ name: 'idle', state: true, create: () => ({ handle: () => {} }) });
   * const idle = await testTopology({ pipelines: [{ name: 'visits', topic: 'visits', handler: { use } }] });
   * await idle.setState('visits', 'ada', { state: 7 });
   * await idle.stateOf('visits', 'ada'); // → 7
   * await idle.close();
   */
  async setState(pipeline: string, key: string, change: KeyChange, options: SetStateOptions = {}): Promise<void> {
    checkCall('setState', options);
    await this.perform('setState', { pipeline, key, ...stateChangeOf(key, change, options) });
  }

  /**
   * @internal For `retryRun`, the web page and the command line. It gives a run the command that a handle would send, but as `setState`
   * travels: they also serve topics whose schemas, operators or other readers would not accept it.
   * @returns whether the run has acted on it
   *
   * @example
   * import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
   * const handler = defineWorkflow({ name: 'order', version: 1, run: (_event, { waitFor }) => waitFor('paid') });
   * const idle = await testTopology({ pipelines: [{ name: 'order', topic: 'order', handler }] });
   * const { key } = await runsOf(idle, handler).start('tea');
   * await idle.advance(1);
   * await idle.commandRun('order', key, 'cancel'); // → true
   * await idle.close();
   */
  async commandRun(pipeline: string, key: string, command: 'cancel' | 'retry', conditions?: object): Promise<boolean> {
    return await this.perform('commandRun', { pipeline, key, command, conditions });
  }

  /**
   * @internal For a handle's `cancel` and `retry` of a selection. It stores one decision, and resolves once all reads agree with it.
   * A repeat with the same `id` only waits for that.
   * @returns on how many runs it acts
   *
   * @example
   * import { defineJob, runsOf } from 'threadkeeper/workflow';
   * const handler = defineJob({ name: 'mail', run: () => {} });
   * const idle = await testTopology({ pipelines: [{ name: 'mail', topic: 'mail', handler }] });
   * await runsOf(idle, handler).start('ada', { delayMs: 60_000 });
   * const all = { prefix: '', where: [{ status: 'running' }], filter: {} };
   * await idle.commandRuns('mail', { id: 'first', command: 'cancel', ...all }); // → 1
   * await idle.close();
   */
  async commandRuns(pipeline: string, decision: Omit<ParamsOf<'commandRuns'>, 'pipeline'>): Promise<number> {
    return await this.perform('commandRuns', { pipeline, ...decision });
  }

  /**
   * @internal For a handle's `remove`. It deletes the ended run of a key, or those with a prefix and one of some statuses.
   * @returns how many
   *
   * @example
   * import { defineJob, runsOf } from 'threadkeeper/workflow';
   * const handler = defineJob({ name: 'mail', run: () => {} });
   * const idle = await testTopology({ pipelines: [{ name: 'mail', topic: 'mail', handler }] });
   * const mails = runsOf(idle, handler);
   * await mails.result((await mails.start('ada')).key);
   * await idle.removeRuns('mail', { statuses: ['done'] }); // → 1
   * await idle.close();
   */
  async removeRuns(pipeline: string, which: Omit<ParamsOf<'removeRuns'>, 'pipeline'>): Promise<number> {
    return await this.perform('removeRuns', { pipeline, ...which });
  }

  /**
   * Returns what happened to a key in all pipelines, oldest first, followed by its unfinished events. Entries are recorded
   * while `timeline.keepMs` is set.
   * @throws RangeError for an unknown pipeline, or an invalid limit or cursor
   *
   * @example
   * const pipelines = [{ name: 'visits', topic: 'visits', handler: () => {} }];
   * const recording = await testTopology({ pipelines, timeline: { keepMs: 60_000 } });
   * await recording.publish('visits', [{ type: 'visit', partitionkey: 'ada' }]);
   * (await recording.timeline('ada')).map(({ outcome }) => outcome); // → ['handled']
   * await recording.close();
   */
  async timeline(key: string, options: TimelineOptions = {}): Promise<readonly TimelineEntry[]> {
    checkCall('timeline', options);
    return await this.perform('timeline', { ...options, key });
  }

  /**
   * Erases keys permanently: their state, timers, waiting events, dead letters, replies, timeline and operators' entries, and their
   * events in the local topics that the pipelines read. When it resolves, no file of the data directory has them, except where the
   * result's `left` says so. Events that are published later start afresh. After a crash, the next start finishes it.
   * @param keys  a key, a list of keys, or `{ prefix: 'acme/' }` for all keys of a tenant
   * @throws RangeError for an empty prefix, or an unknown pipeline or topic; Error during a redrive or a move
   *
   * @example
   * topology.fail('ship', { at: 'handler', times: 3 });
   * await topology.publish('orders', [{ type: 'order', partitionkey: 'ada' }]);
   * await topology.advance(1000);
   * await topology.erase('ada');
   * topology.deadLetters('ship'); // → []
   */
  async erase(keys: KeysToErase, options: EraseOptions = {}): Promise<EraseResult> {
    checkCall('erase', options);
    return await this.perform('erase', { ...copyData(options, 'shared'), ...checkKeys(keys) });
  }

  /**
   * Computes a pipeline again, after you have fixed it. It deletes the pipeline's state, timers, waiting events and operators' tables,
   * and reads its topic, or the inputs of its `merge`, from the start. Results get new ids. It resolves once the pipeline has started
   * again, so call `catchUp` to wait for the results. After a crash it has either not begun, or the next start completes it.
   * @throws RangeError for a job, a workflow or a topic in memory, and without `from` if retention has removed the topic's start
   *
   * @example
   * const pipelines = [{ name: 'copy', topic: 'readings', operators: [{ use: 'map' }], to: 'copies' }];
   * const meters = await testTopology({ pipelines });
   * await meters.publish('readings', [{ type: 'reading' }]);
   * await meters.reprocess('copy');
   * meters.events('copies').length; // → 2
   * await meters.close();
   */
  async reprocess(pipeline: string, options: ReprocessOptions = {}): Promise<ReprocessReport> {
    checkOptionNames('reprocess', options, ['from', 'downstream', 'countLate', 'dryRun']);
    const { from, downstream, countLate, dryRun } = copyData(options, 'shared');
    return await this.perform('reprocess', { pipeline, from, downstream, countLate, dryRun });
  }

  /**
   * Computes a table of a stream again from its stored inputs, while the stream runs on. Call it after a deploy has added the
   * table or corrected its rule, or after an import. Reads give the old values until it switches, and the new ones once it resolves.
   * It emits nothing. Tables that share a step with state are computed together.
   * @param kept  a table, or a stream for all its tables
   * @throws RangeError with the cause and the way out, if it could not compute a value again; Error if something ends it
   *
   * @example
   * import { definePipeline } from 'threadkeeper/streams';
   * const lastPage = definePipeline('last-page', (from) => from('pages').keep());
   * const keeping = await testTopology({ handlers: [lastPage] });
   * await keeping.publish('pages', [{ type: 'view', partitionkey: 'ada', data: '/home' }]);
   * await keeping.setState('last-page', 'ada', { state: '/wrong' });
   * (await keeping.backfill(lastPage)).changed; // → 1
   * await keeping.stateOf(lastPage, 'ada'); // → '/home'
   * await keeping.close();
   */
  async backfill(kept: PipelineRef<unknown>, options: BackfillOptions = {}): Promise<BackfillReport> {
    checkOptionNames('backfill', options, ['from', 'skipFailed', 'signal', 'dryRun']);
    const { from, skipFailed, signal, dryRun } = options;
    signal?.throwIfAborted();
    const params = { pipeline: pipelineName(kept), from: copyData(from, 'shared'), skipFailed, dryRun };
    return await this.perform('backfill', params, signal);
  }

  /**
   * Says that no event before this time will come, as at the end of a file or of a test. Once the pipeline has handled what is stored, its
   * watermarks move there, so windows close and joins expire. It resolves when those results are committed. Earlier events are late from
   * then on, until you reprocess the pipeline. For several pipelines in a row, advance each in turn.
   * @param time  a `Date`, an `Instant`, a `ZonedDateTime`, an RFC 3339 string, or milliseconds since 1970
   * @throws RangeError if the pipeline is paused, or none of its operators acts on time; TypeError for an invalid time
   *
   * @example
   * const hourly = { use: 'window', options: { tumbling: { sizeMs: 3_600_000 } } };
   * const meters = await testTopology({ pipelines: [{ name: 'hours', topic: 'readings', operators: [hourly], to: 'counts' }] });
   * await meters.publish('readings', [{ type: 'reading', time: '2023-05-01T10:15:00Z' }]);
   * await meters.advanceTime('hours', '2023-05-01T11:00:00Z');
   * meters.events('counts').length; // → 1
   * await meters.close();
   */
  async advanceTime(
    pipeline: string,
    time: Date | { readonly epochMilliseconds: number } | string | number,
  ): Promise<void> {
    await this.perform('advanceTime', { pipeline, toMs: advanceMsOf(time) });
  }
}
