/**
 * Decides how far the time of a topic's reader may go, from repeated looks at the topic's feeders.
 *
 * A look first takes every feeder's progress, and then notes where all topics end. It gives two results, which apply once the reader
 * has passed those ends:
 *
 * | result | means | comes |
 * |---|---|---|
 * | a clearance | whatever was in the app when it began has arrived | once each feeder has handled what it had when those before it were done |
 * | a horizon | no event on its way is older than this time | with every look, unless a step takes the time from the data |
 *
 * A clearance is always right, but on a backlog it comes only at the end. Horizons let results come meanwhile.
 */

import { earlier, NOT_PENDING, type Pending } from '../operators/timed-operator.ts';
import type { PartitionTimes } from './emitted-times.ts';
import { type Condition, judgeFeeder, type Verdict } from './feeder-verdict.ts';
import { Marks } from './marks.ts';
import type { Timing } from './time-habits.ts';
import type { Reach } from './type-reach.ts';

/** Of a feeder that takes its times from the clock. Both are by that clock. */
export interface Calls {
  readonly nowMs: number;
  /** The earliest time that the calls under way may emit. Later calls read a later one. */
  readonly earliestMs: number;
}

/** The way from one partition of a feeder's input to one of its outputs. */
export interface Route extends PartitionTimes {
  readonly id: string;
  readonly pipeline: string;
  readonly input: string;
  readonly partition: number;
  readonly output: string;
  readonly condition: Condition;
  /** All events before this offset are finished. */
  readonly finished: number;
  /** It changes whenever the route gets on. */
  readonly progress: number;
  /** It changes whenever the feeder emits, from any partition. */
  readonly emissions: number;
  readonly timing: Timing;
  /** It could give a result an earlier time, such as the start of its window, but nothing has shown that it does. */
  readonly isUnproven?: boolean;
  /** Null unless it has a clock of its own. Its horizon then holds in whatever order its input comes. */
  readonly pending: Pending | null;
  /** Absent unless it takes its times from the clock. Its backlog then holds nothing. */
  readonly calls?: Calls | undefined;
  /** Default: `all`. */
  readonly reach?: Reach | undefined;
}

export interface Look {
  /** Each comes after those that feed it. */
  readonly routes: readonly Route[];
  readonly ends: ReadonlyMap<string, readonly number[]>;
  readonly reader: ReaderFacts;
  /** Where the topic ended at the reader's start, for the feeders that were paused then. */
  readonly startEnds: ReadonlyMap<string, readonly number[]>;
  readonly elapsedMs: number;
  /** See `HoldFacts`. */
  readonly isAtRest: boolean;
}

export interface ReaderFacts {
  readonly topic: string;
  /** Whether its clock goes by the times that the events have in the topic. */
  readonly keepsTime: boolean;
  readonly watermarkMs: number;
  /** Whether its events would close a window if nothing held it. */
  readonly isOvertaken: boolean;
  /** By partition: the offset after the last event that it has got. */
  readonly read: ReadonlyMap<number, number>;
}

export interface Holder {
  readonly pipeline: string;
  readonly cause: string;
}

export interface SurveyResult {
  /** -Infinity if there is none. */
  readonly horizonMs: number;
  /** What the clearance still waits for. Null if it is complete, and the next look begins a new one. */
  readonly waitsFor: Holder | null;
  /** A complete clearance does not lead beyond this time. */
  readonly pendingMs: number;
  readonly pendingIn: string | null;
  /** The pipelines that the hold has given way to, and that have not moved since. */
  readonly givenUp: readonly string[];
}

/** What is on its way to a topic. */
interface Flow {
  /** The earliest time that may still come. Infinity if nothing is on its way. */
  readonly lowMs: number;
  readonly newestMs: number;
  readonly waitsFor: Holder | null;
  readonly pending: Pending;
  readonly pendingIn: string | null;
}

const NO_FLOW: Flow = { lowMs: Infinity, newestMs: -Infinity, waitsFor: null, pending: NOT_PENDING, pendingIn: null };

/** What earlier looks have seen of a route. */
interface Memory {
  /** The horizons of its input. */
  readonly marks: Marks<number>;
  route: Route;
  /** Null while it has nothing left. */
  movedMs: number | null;
  isBehind: boolean;
  isGivenUp: boolean;
  /** Where the reader's topic ended when all of the feeder's events had arrived. */
  restEnds: readonly number[] | null;
  /** The same, but it stays while the feeder runs and emits nothing. */
  quietEnds: readonly number[] | null;
  /** For the clearance: the offset that it has to reach, and then what it had stored at that moment. */
  wanted: number | null;
  passed: Pending | null;
  /** The time of its own clock at which `wanted` was set. */
  wantedAtMs: number | null;
}

export class Survey {
  #memories = new Map<string, Memory>();

  /** The offset that the clearance waits for in a route. */
  wantedOf(id: string): number | null {
    return this.#memories.get(id)?.wanted ?? null;
  }

  take(look: Look): SurveyResult {
    const { topic, keepsTime } = look.reader;
    const retimed = retimedTopics(look.routes, look.reader);
    const flows = new Map<string, Flow>();
    const givenUp = new Set<string>();
    const memories = look.routes.map((route) => this.#remember(route, look));
    this.#memories = new Map(memories.map((memory) => [memory.route.id, memory]));
    for (const memory of memories) {
      const { input, output, pipeline } = memory.route;
      const before = flows.get(input);
      const verdict = judge(memory, look, retimed);
      memory.isGivenUp ||= verdict.type === 'ignored' && verdict.excuse === 'stuck';
      if (memory.isGivenUp) givenUp.add(pipeline);
      const calls = retimed.has(output) ? undefined : memory.route.calls;
      const own = flowOf(memory, { look, before, verdict, calls });
      flows.set(output, joined(flows.get(output) ?? NO_FLOW, own));
    }
    const flow = flows.get(topic) ?? NO_FLOW;
    if (flow.waitsFor === null) for (const memory of memories) memory.wanted = memory.wantedAtMs = memory.passed = null;
    return {
      horizonMs: keepsTime ? horizonOf(flow) : -Infinity,
      waitsFor: flow.waitsFor,
      pendingMs: keepsTime ? flow.pending.timeMs : flow.pending.fromMs,
      pendingIn: flow.pendingIn,
      givenUp: [...givenUp],
    };
  }

  #remember(route: Route, look: Look): Memory {
    const memory = this.#memories.get(route.id) ?? newMemory(route, look);
    const last = memory.route;
    memory.route = route;
    const isStopped = route.condition === 'paused' || route.condition === 'drained';
    if (isDone(route, look) || isStopped || route.progress !== last.progress) {
      memory.movedMs = null;
      memory.isGivenUp = false;
    }
    if (!isDone(route, look) && !isStopped) memory.movedMs ??= look.elapsedMs;
    // Only a new event tells. An old one is behind whenever a partition has been quiet.
    if (last.emitted >= 0 && route.emitted > last.emitted) memory.isBehind = route.lastMs < look.reader.watermarkMs;
    if (isDone(route, look)) memory.isBehind = false;
    if (!isStopped || route.emissions !== last.emissions) memory.restEnds = null;
    if (memory.restEnds === null && hasArrived(route, look)) memory.restEnds = look.ends.get(look.reader.topic) ?? null;
    if (route.emissions !== last.emissions) memory.quietEnds = null;
    memory.quietEnds ??= memory.restEnds;
    return memory;
  }
}

function newMemory(route: Route, { reader, startEnds }: Look): Memory {
  const restEnds = route.output === reader.topic ? (startEnds.get(route.pipeline) ?? null) : null;
  const unknown = { movedMs: null, quietEnds: null, wanted: null, wantedAtMs: null, passed: null };
  return { marks: new Marks(), route, isBehind: false, isGivenUp: false, restEnds, ...unknown };
}

function endOf({ input, partition }: Route, { ends }: Look): number {
  return ends.get(input)?.[partition] ?? 0;
}

function isDone(route: Route, look: Look): boolean {
  return route.finished >= endOf(route, look);
}

/** Whether all that the route has emitted has reached the reader's topic. */
function hasArrived({ output }: Route, look: Look): boolean {
  if (output === look.reader.topic) return true;
  const reached = new Set([output]);
  for (const route of look.routes) {
    if (!reached.has(route.input)) continue;
    if (!isDone(route, look)) return false;
    reached.add(route.output);
  }
  return true;
}

/** The topics whose times are not those that the next clock gets. */
function retimedTopics(
  routes: readonly Route[],
  reader: Pick<ReaderFacts, 'topic' | 'keepsTime'>,
): ReadonlySet<string> {
  const retimed = new Set(reader.keepsTime ? [] : [reader.topic]);
  for (const { input, output, timing, pending } of routes.toReversed())
    if (timing !== 'kept' || (retimed.has(output) && pending === null)) retimed.add(input);
  return retimed;
}

/**
 * For `merge`, which needs no marks. The events that a feeder has left may get their time from the clock on their way to the reader.
 * @returns for a pipeline, the earliest time that they can then have. -Infinity if they may keep their own
 */
export function restampedFrom(
  routes: readonly Route[],
  reader: Pick<ReaderFacts, 'topic' | 'keepsTime'>,
): (pipeline: string) => number {
  const retimed = retimedTopics(routes, reader);
  const byTopic = new Map([[reader.topic, -Infinity]]);
  const byPipeline = new Map<string, number>();
  for (const { pipeline, input, output, calls } of routes.toReversed()) {
    const isStamping = calls !== undefined && !retimed.has(output);
    const fromMs = isStamping ? calls.earliestMs : (byTopic.get(output) ?? -Infinity);
    byTopic.set(input, Math.min(byTopic.get(input) ?? Infinity, fromMs));
    byPipeline.set(pipeline, Math.min(byPipeline.get(pipeline) ?? Infinity, fromMs));
  }
  return (pipeline) => byPipeline.get(pipeline) ?? -Infinity;
}

interface Step {
  readonly look: Look;
  /** Undefined if the route's input has only outside events. */
  readonly before: Flow | undefined;
}

function judge(memory: Memory, look: Look, retimed: ReadonlySet<string>): Verdict {
  const { route, restEnds, movedMs } = memory;
  const { isOvertaken } = look.reader;
  const isRetimed = retimed.has(route.output);
  const calls = isRetimed ? undefined : route.calls;
  const hold = {
    isDropped: route.reach === 'none',
    isStamped: route.timing === 'stamped' && !isRetimed,
    isBehind: memory.isBehind && !isRetimed,
    isBypassed: hasReadBeyond(restEnds, look),
    stuckMs: calls === undefined ? look.elapsedMs - (movedMs ?? look.elapsedMs) : calls.nowMs - calls.earliestMs,
    isOvertaken: isOvertaken || memory.isGivenUp,
    isAtRest: look.isAtRest,
  };
  return judgeFeeder({ pipeline: route.pipeline, condition: route.condition, hasLeft: !isDone(route, look), hold });
}

function hasReadBeyond(ends: readonly number[] | null, { reader }: Look): boolean {
  return ends !== null && [...reader.read].some(([partition, next]) => next > (ends[partition] ?? 0));
}

/** A window may stay open for a month. So a mere doubt about its result's time holds up no other writer. */
function isTrusted(memory: Memory, look: Look): boolean {
  return memory.route.isUnproven === true && hasReadBeyond(memory.quietEnds, look);
}

function ownPendingOf(memory: Memory, look: Look): Pending {
  const { pending, isUnproven, reach } = memory.route;
  if (pending === null || reach === 'unstored') return NOT_PENDING;
  return isUnproven && !isTrusted(memory, look) ? backdated(pending) : pending;
}

function backdated({ fromMs }: Pending): Pending {
  return { timeMs: fromMs, fromMs };
}

interface JudgedStep extends Step {
  readonly verdict: Verdict;
  /** Undefined unless the reader's clock gets the times that the route takes from the clock. */
  readonly calls: Calls | undefined;
}

function flowOf(memory: Memory, { look, before, verdict, calls }: JudgedStep): Flow {
  const { route } = memory;
  const { pipeline, horizonMs: newestMs } = route;
  if (verdict.type === 'ignored') return { ...NO_FLOW, newestMs };
  if (calls !== undefined) return flowOfCalls(memory, calls, { look, verdict });
  const lowMs = lowOf(memory, { look, before });
  const { waitsFor, pending, pendingIn } = before ?? NO_FLOW;
  memory.wanted = waitsFor === null ? Math.min(memory.wanted ?? Infinity, endOf(route, look)) : null;
  // What it releases from now on may come after the ends that the next feeder has to reach.
  if (memory.wanted === null) memory.passed = null;
  else if (route.finished >= memory.wanted) memory.passed ??= ownPendingOf(memory, look);
  const own = memory.passed === null && verdict.type === 'waits' ? { pipeline, cause: verdict.cause } : null;
  const handedOn = route.timing === 'kept' || isTrusted(memory, look) ? pending : backdated(pending);
  return joined(
    { lowMs, newestMs, waitsFor, pending: handedOn, pendingIn },
    { ...NO_FLOW, waitsFor: own, pending: memory.passed ?? NOT_PENDING, pendingIn: pipeline },
  );
}

/** Whatever it has left or stored gets a later time. So the clearance waits only for the calls that were under way when it began. */
function flowOfCalls(memory: Memory, calls: Calls, { look, verdict }: Pick<JudgedStep, 'look' | 'verdict'>): Flow {
  const { route } = memory;
  const { pipeline, horizonMs: newestMs } = route;
  memory.wantedAtMs ??= calls.nowMs;
  if (calls.earliestMs >= memory.wantedAtMs) memory.passed ??= NOT_PENDING;
  const cause = verdict.type === 'waits' ? verdict.cause : `pipeline ${pipeline} has a call under way`;
  const isOver = isDone(route, look) && calls.earliestMs >= calls.nowMs;
  const waitsFor = memory.passed === null && !look.isAtRest ? { pipeline, cause } : null;
  return { ...NO_FLOW, lowMs: isOver ? Infinity : calls.earliestMs, newestMs, waitsFor };
}

/** The earliest time that the route may still emit from what is in the app now. */
function lowOf(memory: Memory, { look, before }: Step): number {
  const { route, marks } = memory;
  const comingMs = before?.lowMs ?? Infinity;
  if (before !== undefined) marks.add(endOf(route, look), horizonOf(before));
  const allowedMs = marks.at(route.finished) ?? -Infinity;
  if (isDone(route, look) && comingMs === Infinity) return ownPendingOf(memory, look).timeMs;
  if (before === undefined || route.pending !== null) return route.horizonMs;
  return route.timing === 'kept' ? allowedMs : -Infinity;
}

/** If nothing is on its way, later events have yet to enter the app, and so are no older than those that have. */
function horizonOf({ lowMs, newestMs }: Flow): number {
  return Math.min(lowMs, newestMs);
}

function joined(one: Flow, other: Flow): Flow {
  return {
    lowMs: Math.min(one.lowMs, other.lowMs),
    newestMs: Math.max(one.newestMs, other.newestMs),
    waitsFor: one.waitsFor ?? other.waitsFor,
    pending: earlier(one.pending, other.pending),
    pendingIn: other.pending.fromMs < one.pending.fromMs ? other.pendingIn : one.pendingIn,
  };
}
