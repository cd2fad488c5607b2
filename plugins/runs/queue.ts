/** A queue is the runs of one job or workflow, as a caller sees them: their names, and the runtime that leads to them. */

import type { Observable } from 'rxjs';
import { type Entry, type EventInit, hasCode, type TopicRef } from '../../core/hooks/index.ts';
import { checkKey, type ListOptions, type StartOptions } from './arguments.ts';
import { COMMANDS, type Conditions } from './commands.ts';
import { propertiesOf } from './errors.ts';
import type { RunQuery } from './reader.ts';
import type { RunCounts, RunPhase, WorkflowRun } from './run-state.ts';
import type { Selection } from './selected.ts';

/** What `runsOf` takes: an app, any other runtime or a test topology. It calls more than this type shows, so you cannot write your own. */
export interface RunsRuntime {
  publish(topic: TopicRef, event: EventInit): Promise<void>;
  request(
    topic: string,
    event: EventInit,
    options: Omit<ResultOptions, 'id'> & { readonly pipeline: string },
  ): Promise<unknown>;
  stateOf<State>(pipeline: string, key: string): Promise<State | undefined>;
  states<State>(
    pipeline: string,
    options: object,
  ): AsyncIterable<{ readonly key: string; readonly state: State | undefined }>;
  entries<Value>(pipeline: string, key: string, options: object): AsyncIterable<Entry<Value>>;
  countStates(pipeline: string, options: { readonly by: string }): Promise<Record<string, number>>;
  statusOf(pipeline: string): Promise<{
    readonly state: string;
    readonly running?: number | undefined;
    readonly tasks?: { readonly running: number; readonly isPaused?: boolean | undefined } | undefined;
    readonly problemKeys?: number | undefined;
    readonly work?:
      | (Pick<RunCounts, 'waiting' | 'delayed' | 'running' | 'uncountedPartitions'> & { readonly failed?: number })
      | undefined;
  }>;
  pause(pipeline: string, options: { readonly only: 'tasks' }): Promise<void>;
  resume(pipeline: string): Promise<void>;
  stream(pipeline: string, key: string, options: { readonly untilStatus: readonly string[] }): Observable<unknown>;
  streamResponse(
    pipeline: string,
    key: string,
    request: Request,
    options: { readonly untilStatus: readonly string[] },
  ): Response;
}

/** The options of `result`. A timeout or an abort does not cancel the run. */
export interface ResultOptions {
  /** Waits for the run of the start with this `id`, and rejects if that start was dropped. Default: the key's latest start. */
  readonly id?: string | undefined;
  /** Default: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** All that a handle calls. The optional members are special to an app or to a test topology. */
export interface QueueRuntime extends RunsRuntime {
  peek(pipeline: string, key: string, query: RunQuery): Promise<unknown>;
  peekUntil(pipeline: string, key: string, query: RunQuery, options: WaitOptions): Promise<Waited<unknown>>;
  peek$(pipeline: string, key: string, query: RunQuery): Observable<unknown>;
  peekChanges$(pipeline: string, query: RunQuery): Observable<unknown>;
  peekRuns(request: ListOptions & { readonly pipeline: string; readonly limit: number }): Promise<RunPage>;
  peekRunCounts(pipeline: string, prefix?: string): Promise<Record<RunPhase, number>>;
  commandRun(pipeline: string, key: string, command: 'cancel' | 'retry', conditions?: Conditions): Promise<boolean>;
  commandRuns(pipeline: string, decision: Decision): Promise<number>;
  removeRuns(pipeline: string, which: object): Promise<number>;
  /** These three use the stored topics. They resolve with nothing if the names are wrong, or nothing can be stored for them. */
  peekAbsent(request: Names): Promise<unknown>;
  peekAbsentKey(request: Names): Promise<unknown>;
  pauseAbsent(request: Names): Promise<unknown>;
  deadLetters(pipeline: string): Promise<readonly Letter[]> | readonly Letter[];
  status(): unknown;
  /** Any other call would start an app, with the code that is yet to be checked. */
  withoutStart?<Result>(read: (source: Pick<RunsRuntime, 'states' | 'entries'>) => Promise<Result>): Promise<Result>;
  /** Whether the topic takes a Date as it is. A transport turns all data into JSON. */
  keepsInstances?(topic: string): boolean;
  /** In a test topology, the id follows from the seed, so that a test repeats exactly. */
  newEventId?(): string | undefined;
  hasVirtualClock?(): boolean;
  /** Lets a test topology print why a result does not come. */
  watchResult?(run: { readonly pipeline: string; readonly key: string }, result: Promise<unknown>): void;
}

export type Names = Readonly<Record<'pipeline' | 'topic', string>>;
export type Decision = Selection & { readonly id: string; readonly command: 'cancel' | 'retry' };
export type KeyAndRun = { readonly key: string; readonly run: WorkflowRun };
type RunPage = { readonly entries: readonly KeyAndRun[]; readonly next: string | null };
type Letter = { readonly event: unknown; readonly cause: { readonly message: string } };

export interface Queue extends Names {
  readonly runtime: QueueRuntime;
  readonly isJob: boolean | undefined;
  /** Undefined for a caller without the definition, which therefore cannot read the stored topics. */
  readonly settings: ReadSettings | undefined;
}

/** The settings of a definition that decide what its unhandled events will do. */
export interface ReadSettings {
  readonly name: string;
  readonly startOn: string;
  /** Set for a job, and only for a job. */
  readonly ifOpen?: StartOptions['ifOpen'];
  readonly cancelOn?: string | undefined;
  readonly version?: number | undefined;
  readonly restart?: boolean | undefined;
}

export interface WaitOptions {
  readonly waitMs: number;
  readonly signal?: AbortSignal | undefined;
}

export interface Waited<Value> {
  readonly value: Value;
  /** By the runtime's clock, which may be virtual. */
  readonly waitedMs: number;
}

/** How long a short call waits for a worker, which may be down. */
export const WORKER_WAIT_MS = 2000;

/** Whether the app has the pipeline, and only its workers are missing. Otherwise its name may be wrong. */
export function lacksWorker(error: unknown): boolean {
  return hasCode(error, 'UNKNOWN_PIPELINE') && propertiesOf(error).workers !== undefined;
}

/** Whether work waits for a pipeline of this name, which the worker does not have yet, or no longer has. */
export async function isAwaited({ runtime, pipeline }: Queue): Promise<boolean> {
  const { leftBehind } = propertiesOf(await runtime.status());
  return Array.isArray(leftBehind) && leftBehind.some((one) => one.pipeline === pipeline);
}

export function nameOfKey(pipeline: string, key: string): string {
  return `key ${JSON.stringify(key)} of ${pipeline}`;
}

export function eventOf(key: string, type: string, data: unknown): EventInit {
  checkKey(key);
  return { type, partitionkey: key, ...(data !== undefined && { data }) };
}

export function cancelEventOf(pipeline: string, key: string, conditions: Conditions): EventInit {
  return eventOf(key, COMMANDS.cancel, { ...conditions, to: { pipeline } });
}

/** A topic stores its keys as UTF-8, which replaces half of a surrogate pair. */
export function storedKey(key: string): string {
  return typeof key === 'string' ? Buffer.from(key).toString() : key;
}
