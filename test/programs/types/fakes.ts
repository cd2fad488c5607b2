/**
 * Hand-written fakes, as users' tests have them. They were written against commit 6b86ee65, and every later build must compile them.
 * If one fails, don't add the new member here: move it to a new interface.
 */
import { EMPTY } from 'rxjs';
import type { App, PipelineStatus, Runtime, RuntimeOperations } from 'threadkeeper';
import type { RemoteRuntime } from 'threadkeeper/client';
import type { HandlerContext, TaskContext } from 'threadkeeper/plugin';
import type { TestTopology } from 'threadkeeper/testing';
import { defineJob, type RunCounts, type RunsRuntime, runsOf, type WorkflowRun } from 'threadkeeper/workflow';

const unused = (): never => {
  throw new Error('this fake does not expect the call');
};
const log = { info: unused, warn: unused };
const { signal } = new AbortController();

const status: PipelineStatus = {
  ...{ name: 'mail', topic: 'mail', state: 'running', generator: 'running', generatorProblem: null },
  ...{ generated: 0, dropped: 0, waiting: 0, handled: 0, retried: 0, deadLetters: 0, skipped: 0, expired: 0 },
  ...{ cancelled: 0, duplicates: 0, fenced: 0, calls: 0, callsMs: 0, threadRestarts: 0 },
  ...{ inFlight: 0, slots: 1, running: 0, retrying: 0, delayed: 0, parked: 0, parkedKeys: 0, stoppedPartitions: [] },
  ...{ stored: 0, keys: 0, timers: 0, lateTimers: null, storeBytes: 0, oldestMs: null, handlerMs: null, stall: null },
  work: { waiting: 0, delayed: 0, running: 0, failed: 0, oldestWaitingMs: null },
};

const runsRuntime: RunsRuntime = {
  ...{ publish: unused, request: unused, stateOf: unused, states: unused },
  ...{ entries: unused, countStates: unused, pause: unused, resume: unused, stream: unused, streamResponse: unused },
  statusOf: async () => ({ state: 'running' }),
};

const runtime: RuntimeOperations = {
  ...{ publish: unused, request: unused, catchUp: unused, stateOf: unused, stateOf$: unused, states: unused },
  ...{ entries: unused, countStates: unused, resume: unused, streamResponse: unused, status: unused, close: unused },
  ...{ deadLetters: unused, redrive: unused, cancel: unused, tasks: unused, setState: unused, timeline: unused },
  erase: unused,
  stream: () => EMPTY,
  statusOf: async () => status,
  pause: async (pipeline, options) => console.log(pipeline.trim(), options?.only),
};

const mail = defineJob({ name: 'mail', run: () => 'sent' });
runsOf(runsRuntime, mail);
runsOf(runtime, mail);

// Code that takes one of these types can also rely on the members that the fakes above had to have.
export const ends = [await runtime.catchUp('mail')];
export const waiting: number = (await runtime.statusOf('mail')).work.waiting;

// `map` passes an index where `pause` has its options.
declare const app: App;
declare const started: Runtime;
declare const others: [RemoteRuntime, TestTopology];
const names = ['mail'];
export const pauses: Promise<void>[] = [
  ...names.map(app.pause, app),
  ...names.map(runtime.pause),
  ...names.map(started.pause, started),
  ...names.map(started.pipelines.pause, started.pipelines),
  ...others.flatMap((other) => names.map(other.pause, other)),
];
export const pauseOptions: Parameters<App['pause']>[1] = { only: 'tasks' };

const step = { id: '1', attempt: 1, signal, write: unused, checkpoint: unused, resumed: undefined };
export const task: TaskContext = { ...step, entries: { get: unused, list: unused } };
export const handler: HandlerContext = {
  ...{ pipeline: 'mail', topic: 'mail', directory: '.', log, signal, checkpoint: undefined },
  clock: { now: unused, elapsedMs: unused, wait: unused },
  watch: () => EMPTY,
};

export const run: WorkflowRun = { workflow: 'mail', status: 'done', steps: [], early: [], callers: [] };
export const counts: RunCounts = { waiting: 0, delayed: 0, running: 0, held: 0, done: 1, failed: 0, cancelled: 0 };
