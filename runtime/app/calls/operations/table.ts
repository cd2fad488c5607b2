/**
 * The table of operations. Each entry gives the route `runtime.<name>` with its access rules, the remote call, and the types for
 * the command line. Its public method is in runtime-operations.ts.
 *
 * Clients load this file, so it imports only types from the pipelines. A process refuses parameters that it does not know, and a
 * guest may be newer than its owner: send a new parameter only if the caller has set it.
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { ENDED_STATUSES } from '../../../../core/events/entries/run-kind.ts';
import { PHASES } from '../../../../core/events/entries/run-listing.ts';
import { parseLabelFilter } from '../../../../core/events/labels/labels.ts';
import { ADVANCE_MS_MAX } from '../../../../core/events/reprocess/advance.ts';
import { TIMEOUT_MAX_MS } from '../../../../core/events/results/reply.ts';
import type { Reach } from '../../../../core/events/scheduling/progress.ts';
import type { KeyChange } from '../../../../core/events/state/key-record.ts';
import { PAGE_KEYS_MAX, SORTED_PAGE_KEYS_MAX } from '../../../../core/events/state/state-pages.ts';
import {
  flag,
  json,
  list,
  number,
  object,
  oneOf,
  optional,
  record,
  text,
  textLike,
  znodePath,
} from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { StandardIssue } from '../../../../core/kit/standard-schema.ts';
import { observeLater } from '../../../kit/observe-later.ts';
import type { Offsets } from '../../../pipelines/operations/keys/catch-up.ts';
import type { Peeks } from '../../../pipelines/operations/keys/peeks.ts';
import type { RemovalOptions, RunOwners, RunsToRemove } from '../../../pipelines/operations/keys/removal.ts';
import { boundsOf } from './history-options.ts';
import {
  change,
  type Feed,
  feed,
  inAnyProcess,
  type Operation,
  type OperationHost,
  read,
  routeOf,
  type Workers,
  wait,
} from './operation.ts';
import { count, eventInit, given, letterFilter, letterLimit, maybe, orderBy, place } from './param-fields.ts';
import { PAGE_EVENTS_MAX } from './read-topic.ts';
import { LIVE_QUERY, QUERY } from './sql-operations.ts';

const pipeline = text();
const key = text();
const query = maybe(json());
const path = znodePath();
const version = number({ min: -1, max: 2 ** 31 - 1, whole: true });
const znodeWrite = { path, text: textLike({ expected: 'a string', pattern: /^/ }), version: maybe(version) };
const eventTime = number({ min: -ADVANCE_MS_MAX, max: ADVANCE_MS_MAX, whole: true });
const backfillStart = object({ timeMs: eventTime });
export const page = {
  prefix: textLike({ expected: 'a string', pattern: /^/, otherwise: '' }),
  after: optional(text()),
  limit: number({ min: 1, max: PAGE_KEYS_MAX, whole: true, otherwise: 100 }),
};
export const PAUSE = { pipeline, only: maybe(oneOf(['tasks'] as const)) };
export const STATE_CHANGE = {
  key,
  state: maybe(json()),
  timers: maybe(json()),
  entries: maybe(json()),
  labels: maybe(json()),
  tasks: maybe(json()),
  ifState: maybe(json()),
  raw: maybe(flag(false)),
};

/** See plugins/runs/stored-runs.ts. */
const absentQuery = {
  type: oneOf(['counts', 'list', 'cancel', 'pause', 'snapshots'] as const),
  prefix: maybe(page.prefix),
  after: maybe(page.after),
  status: maybe(text()),
  phase: maybe(text()),
  reverse: maybe(flag(false)),
  undo: maybe(flag(true)),
};
const readSettings = {
  name: text(),
  startOn: text(),
  ifOpen: maybe(oneOf(['update', 'reschedule', 'ignore'] as const)),
  cancelOn: maybe(text()),
  version: maybe(number()),
  restart: maybe(flag(false)),
};

const operations = {
  /** Responds once the pipelines run. */
  hello: read({}, () => undefined),

  status: read({}, (_, host) => host.status(), { isPolled: true }),

  statusOf: read({ pipeline }, async ({ pipeline }, host) => {
    if (host.allProcesses) return await host.allProcesses.statusOf(pipeline);
    await host.pipelines.statuses.measureWork(pipeline);
    return host.pipelines.statusOf(pipeline);
  }),

  pause: change(PAUSE, {
    inStop: 'repeats',
    run: ({ pipeline, only }, { pipelines }) => pipelines.pause(pipeline, { only }),
  }),

  resume: change(
    { pipeline },
    {
      inStop: 'repeats',
      run({ pipeline }, { pipelines }) {
        if (pipelines.lock.heldFor !== null) throw new RangeError(pipelines.lock.heldFor);
        return pipelines.resume(pipeline);
      },
    },
  ),

  deadLetters: read(
    { pipeline: maybe(pipeline) },
    async ({ pipeline }, host, signal): Promise<readonly DeadLetter[]> => {
      const { pipelines, allProcesses, workers } = host;
      if (allProcesses) return await allProcesses.letters.list(pipeline);
      if (workers && pipeline === undefined) return await lettersOfWorkers(workers, host, signal);
      await pipelines.maintenance.untilRecalled();
      return pipelines.deadLetters(pipeline);
    },
  ),

  redrive: change(
    {
      pipeline,
      filter: maybe(letterFilter),
      dryRun: maybe(flag(false)),
      perSecond: maybe(optional(number({ min: 0.001 }))),
      limit: maybe(optional(letterLimit)),
      to: maybe(optional(text())),
      edited: maybe(optional(eventInit)),
    },
    {
      inStop: 'waits',
      async run({ pipeline, ...options }, { pipelines }, signal) {
        const { letters: _, ...report } = await pipelines.redrive({ pipeline, ...given({ ...options, signal }) });
        return report;
      },
    },
  ),

  /** Without `key`: the events with this `id` that have no key. */
  cancel: change(
    { pipeline, key: optional(key), id: maybe(text()) },
    {
      inStop: 'waits',
      followsPublishes: true,
      run: ({ pipeline, ...selection }, { pipelines }) => pipelines.cancel(pipeline, selection),
    },
  ),

  catchUp: change(
    { pipeline },
    {
      inStop: 'repeats',
      followsPublishes: true,
      isLong: true,
      hasStored: () => false,
      run: ({ pipeline }, host, signal) => untilCaughtUp(pipeline, host, 'finished', signal),
    },
  ),

  advanceTime: change(
    { pipeline, toMs: eventTime, dryRun: maybe(flag(false)) },
    {
      inStop: 'repeats',
      followsPublishes: true,
      async run({ pipeline, ...options }, host, signal) {
        const report = await host.pipelines.maintenance.time.advance(pipeline, { ...options, signal });
        if (options.dryRun !== true) await host.pipelines.keys.untilKept(pipeline, signal);
        return report;
      },
    },
  ),

  stateOf: read(
    { pipeline, key },
    ({ pipeline, key }, { pipelines }) => pipelines.keys.tableOf(pipeline).stateOf(key),
    { isPolled: true },
  ),

  historyOf: read(
    {
      pipeline,
      key,
      from: maybe(json()),
      to: maybe(json()),
      timezone: maybe(text()),
      after: page.after,
      limit: page.limit,
      reverse: maybe(flag(false)),
    },
    ({ from, to, timezone, after, ...request }, { pipelines }) =>
      pipelines.keys.historyOf({ ...request, ...boundsOf({ from, to, timezone }), after: after ?? undefined }),
    { isPolled: true },
  ),

  peek: read({ pipeline, key, query }, ({ pipeline, key, query }, host) => peeksOf(pipeline, host).once(key, query), {
    isPolled: true,
    returnsCopy: true,
  }),

  peekUntil: wait(
    { pipeline, key, query, waitMs: number({ min: 0, max: TIMEOUT_MAX_MS }) },
    ({ pipeline, key, query, waitMs }, host, signal) => peeksOf(pipeline, host).until(key, query, { waitMs, signal }),
    { returnsCopy: true },
  ),

  states: read(
    {
      pipeline,
      ...page,
      limit: number({ min: 1, max: SORTED_PAGE_KEYS_MAX, whole: true, otherwise: 100 }),
      where: maybe(json()),
      raw: maybe(flag(false)),
      query,
      orderBy: maybe(orderBy),
      reverse: maybe(flag(false)),
    },
    async ({ pipeline, where, query, ...range }, host, signal) => {
      const { keys } = host.pipelines;
      const request = { ...range, where: parseLabelFilter(where ?? {}) };
      // It shows the records themselves. An export of a cancelled job that is not swept yet would run it.
      if (query === undefined) await keys.untilSwept(pipeline);
      if (range.orderBy !== undefined) return await keys.sortedStates(pipeline, { ...request, query }, signal);
      request.limit = Math.min(request.limit, PAGE_KEYS_MAX);
      if (query !== undefined) return await peeksOf(pipeline, host).page(request, query);
      return await keys.tableOf(pipeline).entries(request);
    },
    { isPolled: true },
  ),

  query: QUERY,

  /** Where each partition ends now. */
  extentOf: read({ topic: text() }, async ({ topic }, host, signal) =>
    (await import('./topic-pages.ts')).extentOf(topic, host, signal),
  ),

  /** One page of a partition. */
  read: read(
    {
      topic: text(),
      partition: count(0),
      offset: count(0),
      end: count(),
      fromMs: maybe(eventTime),
      toMs: maybe(eventTime),
      key: maybe(key),
      limit: number({ min: 1, max: PAGE_EVENTS_MAX, whole: true, otherwise: 100 }),
    },
    async (request, host, signal) => (await import('./topic-pages.ts')).eventPageOf(request, host, signal),
  ),

  peekRuns: read(
    { pipeline, ...page, status: maybe(text()), phase: maybe(oneOf(PHASES)), reverse: maybe(flag(false)) },
    ({ pipeline, status, ...request }, host) =>
      peeksOf(pipeline, host).lists.runs({ ...request, where: status === undefined ? {} : { status } }),
    { isPolled: true, returnsCopy: true },
  ),

  peekRunCounts: read({ pipeline, prefix: maybe(page.prefix) }, ({ pipeline, prefix = '' }, host) =>
    peeksOf(pipeline, host).runCounts(prefix),
  ),

  peekAbsent: wait(
    { pipeline, topic: text(), ...absentQuery, ...readSettings },
    async (request, host, signal): Promise<unknown> =>
      (await host.catalog?.absentRuns(host.pipelines))?.page(request, signal),
    { needsNoWorker: true },
  ),

  peekAbsentKey: wait(
    { pipeline, topic: text(), key, query, ...readSettings },
    async (request, host): Promise<unknown> => (await host.catalog?.absentRuns(host.pipelines))?.peek(request),
    { needsNoWorker: true },
  ),

  pauseAbsent: change(
    { pipeline, topic: text(), isPaused: flag(true) },
    {
      inStop: 'repeats',
      needsNoWorker: true,
      run: async (request, host) => (await host.catalog?.absentRuns(host.pipelines))?.pause(request),
    },
  ),

  countStates: read(
    { pipeline, by: text(), prefix: maybe(page.prefix) },
    ({ pipeline, ...options }, { pipelines }) => pipelines.keys.countStates(pipeline, options),
    { isPolled: true },
  ),

  entries: read(
    { pipeline, key, ...page, reverse: maybe(flag(false)) },
    ({ pipeline, key, after, ...options }, { pipelines }) =>
      pipelines.keys.tableOf(pipeline).entriesOf(key, { ...options, after: after ?? undefined }),
  ),

  tasks: read(
    { pipeline, key, after: page.after, limit: page.limit, raw: maybe(flag(false)) },
    ({ pipeline, ...request }, { pipelines, allProcesses }) =>
      (allProcesses ?? pipelines.keys).tasks(pipeline, request),
  ),

  setState: change(
    { pipeline, ...STATE_CHANGE },
    {
      inStop: 'waits',
      // `setState` checks the change.
      run: ({ pipeline, key, ifState, raw, ...wanted }, { pipelines }) =>
        pipelines.setState(pipeline, key, wanted as KeyChange, { ifState, raw }),
    },
  ),

  commandRun: change(
    { pipeline, key, command: oneOf(['cancel', 'retry']), conditions: maybe(json()) },
    {
      inStop: 'waits',
      run: ({ pipeline, key, command, conditions }, { pipelines }) =>
        pipelines.keys.commandRun(pipeline, key, command, conditions),
    },
  ),

  commandRuns: change(
    {
      pipeline,
      id: textLike({ expected: 'up to 100 letters, digits and hyphens', pattern: /^[\w-]{1,100}$/ }),
      command: oneOf(['cancel', 'retry']),
      prefix: page.prefix,
      where: list(json()),
      filter: record(json()),
    },
    {
      inStop: 'repeats',
      followsPublishes: true,
      async run({ pipeline, where, ...request }, host, signal) {
        const { keys } = host.pipelines;
        if (keys.hidesStarts(pipeline)) await catchUp(pipeline, host, 'settled', signal);
        return (await keys.commandRuns(pipeline, { ...request, where: where.map((one) => parseLabelFilter(one)) }))
          .count;
      },
    },
  ),

  /** A repeat would also remove the runs that have ended meanwhile, so that is left to the caller. */
  removeRuns: change(
    { pipeline, key: maybe(key), prefix: maybe(page.prefix), statuses: maybe(list(oneOf(ENDED_STATUSES))) },
    {
      inStop: 'waits',
      followsPublishes: true,
      run: ({ pipeline, key, prefix = '', statuses = [] }, host, signal) =>
        removeRuns(pipeline, key === undefined ? { prefix, statuses } : { keys: [key] }, host, { signal }),
    },
  ),

  timeline: read(
    { key, limit: maybe(number()), before: maybe(text()), pipeline: maybe(pipeline) },
    ({ key, ...options }, { pipelines, allProcesses }) => (allProcesses ?? pipelines).timeline(key, options),
  ),

  erase: change(
    {
      keys: list(key),
      prefix: maybe(key),
      pipelines: maybe(optional(list(pipeline))),
      topics: maybe(list(text())),
      dryRun: maybe(flag(false)),
    },
    {
      inStop: 'repeats',
      followsPublishes: true,
      run: ({ keys, prefix, ...options }, { pipelines, allProcesses }) => {
        if (prefix !== undefined && keys.length > 0) throw new RangeError('expected keys or a prefix, not both');
        if (options.pipelines?.length === 0 && !options.topics?.length)
          throw new RangeError('nothing was erased: choose at least one pipeline or topic');
        return (allProcesses ?? pipelines).erase(prefix === undefined ? keys : { prefix }, given(options));
      },
    },
  ),

  /** A repeat would emit all results once more, so that is left to the caller. */
  reprocess: change(
    {
      pipeline,
      from: maybe(place),
      downstream: maybe(flag(false)),
      countLate: maybe(flag(false)),
      dryRun: maybe(flag(false)),
    },
    {
      inStop: 'waits',
      followsPublishes: true,
      run: ({ pipeline, from, ...flags }, { pipelines, allProcesses }) => {
        if (from !== undefined && place.read(from, [], []) === undefined)
          throw new TypeError(`from: expected ${place.expected}, found ${JSON.stringify(from)}`);
        checkFlags(flags);
        return (allProcesses ?? pipelines.maintenance).reprocess(pipeline, { from, ...flags });
      },
    },
  ),

  /** A repeat would call its services again, so that is left to the caller. `pipeline` may name a table. */
  backfill: change(
    { pipeline, from: maybe(backfillStart), skipFailed: maybe(flag(false)), dryRun: maybe(flag(false)) },
    {
      inStop: 'waits',
      followsPublishes: true,
      run({ pipeline, from, ...flags }, { pipelines, allProcesses }, signal) {
        const issues: StandardIssue[] = [];
        if (from !== undefined) backfillStart.read(from, [], issues);
        if (issues.length > 0) throw new TypeError(`from: expected { timeMs }, found ${JSON.stringify(from)}`);
        checkFlags(flags);
        return (allProcesses ?? pipelines.maintenance).backfill(pipeline, { from, ...flags, signal });
      },
    },
  ),

  getZnode: read({ path }, async ({ path }, host, signal) => (await host.znodeHost()).readJson(path, signal)),

  /** Responds with false if the version does not match. */
  setZnode: change(znodeWrite, {
    inStop: 'runs',
    hasStored: (isWritten) => isWritten === true,
    run: async (write, host, signal) => await (await host.znodeHost()).store.write(write, signal),
  }),

  /** Like `setZnode`, for a text that a schema has accepted. */
  setTypedZnode: change(znodeWrite, {
    inStop: 'runs',
    hasStored: (isWritten) => isWritten === true,
    run: async (write, host, signal) => await (await host.znodeHost()).store.write({ ...write, isTyped: true }, signal),
  }),

  /** A reader's schema has refused this version. */
  reportZnode: change(
    { path, version, problem: text() },
    { inStop: 'runs', hasStored: () => false, run: async (invalid, host) => (await host.znodeHost()).report(invalid) },
  ),
};

const feeds = {
  liveQuery: LIVE_QUERY,

  watchZnode: feed(
    { path },
    {
      subject: ({ path }) => `watch of ${path}`,
      run: ({ path }, host) =>
        observeLater(
          () => host.znodeHost(),
          (znodes) => znodes.watchJson(path),
        ),
    },
  ),

  stream: feed(
    { pipeline, key, after: optional(text()), untilStatus: maybe(list(text())), holds: maybe(flag(false)) },
    {
      subject: ({ pipeline }) => `a stream of pipeline ${pipeline}`,
      run({ pipeline, key, after, untilStatus, holds }, host) {
        // A paused pipeline shows what it has.
        const handleAll = () => catchUp(pipeline, host, 'settled').catch(() => {});
        const whole = untilStatus && {
          untilStatus,
          holds,
          expected: peeksOf(pipeline, host).expectations(key, handleAll),
        };
        return host.pipelines.keys.stream(pipeline, key, after, whole);
      },
      resume: (params, { id }) => ({ ...params, after: id }),
    },
  ),

  stateChanges: feed(
    { pipeline, key },
    {
      subject: ({ pipeline }) => `state of pipeline ${pipeline}`,
      run: ({ pipeline, key }, { pipelines }, outlet) =>
        pipelines.keys.tableOf(pipeline).stateOf$(key, outlet?.onPosition),
    },
  ),

  stateUpdates: feed(
    { pipeline, prefix: page.prefix, where: maybe(json()) },
    {
      subject: ({ pipeline }) => `states of pipeline ${pipeline}`,
      run: ({ pipeline, prefix, where }, { pipelines }, outlet) =>
        pipelines.keys.statesFeed(pipeline, { prefix, where: parseLabelFilter(where ?? {}) }, outlet),
      // It lists the keys again, and the subscriber's side finds the difference.
      resume: (params) => params,
    },
  ),

  peeks: feed(
    { pipeline, key, query },
    {
      subject: ({ pipeline }) => `a key of pipeline ${pipeline}`,
      run: ({ pipeline, key, query }, host) => peeksOf(pipeline, host).follow(key, query),
    },
  ),

  peekChanges: feed(
    { pipeline, query },
    {
      subject: ({ pipeline }) => `changes of pipeline ${pipeline}`,
      run: ({ pipeline, query }, host, outlet) => peeksOf(pipeline, host).changes(query, outlet?.onPosition),
      resume: (params) => params,
    },
  ),
};

/** A string such as `'false'` must not decide whether state is replaced. */
function checkFlags(flags: object): void {
  for (const [name, value] of Object.entries(flags))
    if (value !== undefined && typeof value !== 'boolean') throw new TypeError(`${name}: expected true or false`);
}

export function peeksOf(pipeline: string, { pipelines, allProcesses }: OperationHost): Peeks {
  if (!allProcesses) return pipelines.keys.peeksOf(pipeline);
  return pipelines.keys.peeksOf(pipeline, (key) => allProcesses.stages(pipeline, key));
}

export function removeRuns(
  pipeline: string,
  which: RunsToRemove,
  host: OperationHost,
  options: Pick<RemovalOptions, 'narrow' | 'signal'>,
): Promise<number> {
  const { allProcesses } = host;
  const { keys } = host.pipelines;
  const owners: RunOwners = {
    async awaitedAmong(page) {
      const others = (await allProcesses?.awaitedRuns(page)) ?? [];
      return [...keys.awaitedAmong(page), ...others];
    },
    async remove(page, cutoff) {
      const [own, others] = await Promise.all([keys.removeOwn(page, cutoff), allProcesses?.removeRuns(page, cutoff)]);
      return { fates: [own, ...(others?.fates ?? [])], problem: others?.problem ?? '' };
    },
  };
  return keys.removeRuns(pipeline, which, {
    ...options,
    owners,
    catchUp: (name) => catchUp(name, host, 'settled', options.signal),
  });
}

function catchUp(pipeline: string, host: OperationHost, reach: Reach, signal?: AbortSignal): Promise<Offsets> {
  const others = host.allProcesses?.reachedByOthers.bind(host.allProcesses);
  return host.pipelines.keys.catchUp(pipeline, { reach, others, signal });
}

/** It also waits for a reprocess that counts late events, and for the backfill of an added table. */
export async function untilCaughtUp(
  name: string,
  host: OperationHost,
  reach: Reach,
  signal?: AbortSignal,
): Promise<Offsets> {
  await host.pipelines.maintenance.time.untilCounted(name, signal);
  const ends = await catchUp(name, host, reach, signal);
  const others = host.allProcesses?.filledInOthers.bind(host.allProcesses, name);
  if (reach === 'finished')
    await host.pipelines.maintenance.backfills.added.untilFilled(name, ends, { others, signal });
  await host.pipelines.keys.untilKept(name, signal);
  return ends;
}

export type OperationName = keyof typeof operations;
export type FeedName = keyof typeof feeds;
export type ParamsOf<Name extends OperationName | FeedName> = Parameters<
  (typeof operations & typeof feeds)[Name]['run']
>[0];
export type ResultOf<Name extends OperationName> =
  (typeof operations)[Name] extends Operation<infer _, infer Result> ? Result : never;
/** The arguments of `perform`, which passes through several layers. See `Operation.run`. */
export type PerformArgs<Name extends OperationName> = [
  name: Name,
  params: ParamsOf<Name>,
  signal?: AbortSignal,
  onStored?: () => void,
];
export type ItemOf<Name extends FeedName> = (typeof feeds)[Name] extends Feed<infer _, infer Item> ? Item : never;

// With these types, `OPERATIONS[name].run(params)` is checked for a generic name too.
export const OPERATIONS: { readonly [Name in OperationName]: Operation<ParamsOf<Name>, ResultOf<Name>> } =
  inAnyProcess(operations);
export const FEEDS: { readonly [Name in FeedName]: Feed<ParamsOf<Name>, ItemOf<Name>> } = feeds;

export { routeOf } from './operation.ts';

/** For a web process, which has no pipeline of its own. Those that no worker runs now are read from Kafka. */
async function lettersOfWorkers(workers: Workers, { catalog }: OperationHost, signal?: AbortSignal) {
  const lettersOf = async (pipeline: string): Promise<readonly DeadLetter[]> => {
    const call = { route: routeOf('deadLetters'), params: { pipeline }, effect: 'none', signal } as const;
    try {
      return await workers.ask<readonly DeadLetter[]>(call, () => []);
    } catch (error) {
      if (propertiesOf(error).workers === undefined || catalog === undefined) throw error;
      return await catalog.storedLetters(pipeline);
    }
  };
  return (await Promise.all((await workers.pipelines()).map(lettersOf))).flat();
}
