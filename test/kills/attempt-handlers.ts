/** One function as each kind of call. Its first call ends in the way that the test has chosen, and later calls return. */

import { once } from 'node:events';
import { appendFileSync, readFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';
import { defineHandler } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow } from '../../plugins/workflow/index.ts';
import { eventually } from '../support/eventually.ts';

export type Kind = 'event' | 'timer' | 'task' | 'job' | 'step' | 'consume';
export type Way = keyof typeof WAYS;

export interface Plan {
  readonly way: Way;
  readonly kinds: readonly Kind[];
  readonly threads: number;
  readonly timeoutMs: number;
}

export const plan: Plan = JSON.parse(process.env.ATTEMPTS_PLAN ?? '');
export const PATIENCE = { withinMs: 100_000, everyMs: 50 };
const { threads, timeoutMs } = plan;

/** Each kind has a file in the working directory, which outlives threads and processes. */
export function note(kind: Kind | 'log', line: string): void {
  appendFileSync(kind, `${line}\n`);
}

export function notesOf(kind: Kind | 'log'): string {
  return readFileSync(kind, { encoding: 'utf8', flag: 'a+' });
}

export function untilAllRun(): Promise<unknown> {
  return eventually(() => plan.kinds.every((kind) => notesOf(kind) !== ''), PATIENCE);
}

function untilWarned(): Promise<unknown> {
  return eventually(() => notesOf('log').includes('has worked on'), PATIENCE);
}

const WAYS = {
  returns: () => {},
  throws: () => Promise.reject(new Error('out of paper')),
  'times out': (kind, signal) => (kind === 'consume' ? untilWarned() : once(signal, 'abort')),
  'ignores its signal': (kind) => (kind === 'consume' ? untilWarned() : new Promise(() => {})),
  'blocks its thread': () =>
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, isMainThread ? timeoutMs + 100 : Infinity),
  'is aborted': (_, signal) => once(signal, 'abort'),
  'kills its thread': () => (isMainThread ? untilAllRun().then(() => process.exit(7)) : process.exit(7)),
  'kills its process': () => untilAllRun().then(() => process.kill(process.pid, 'SIGKILL')),
} satisfies Record<string, (kind: Kind, signal: AbortSignal) => unknown>;

export async function work(kind: Kind, { signal, attempt = 1 }: { signal: AbortSignal; attempt?: number }) {
  const isFirst = notesOf(kind) === '';
  note(kind, `attempt ${attempt}`);
  if (!isFirst) return 'later result';
  signal.addEventListener('abort', () => note(kind, signal.reason.name === 'TimeoutError' ? 'timeout' : 'abort'));
  await WAYS[plan.way](kind, signal);
  return 'first result';
}

const common = { file: import.meta.url, threads, retry: { attempts: 2, delayMs: 1 } };

export const event = defineHandler({
  ...common,
  name: 'event',
  state: true,
  create: () => ({ handle: async (_, call) => ({ state: await work('event', call) }) }),
});

export const timer = defineHandler({
  ...common,
  name: 'timer',
  state: true,
  create: () => ({
    handle: () => ({ timers: { soon: { afterMs: 1 } } }),
    onTimer: async (_, call) => ({ state: await work('timer', call) }),
  }),
});

export const task = defineHandler({
  ...common,
  name: 'task',
  tasks: true,
  create: () => ({
    handle: () => ({ tasks: { work: { timeoutMs } } }),
    runTask: (_, call) => work('task', call),
    onTask: ({ result, error }) => ({ state: result ?? error?.message }),
  }),
});

export const job = defineJob({ ...common, name: 'job', timeoutMs, run: (_, call) => work('job', call) });

export const step = defineWorkflow({
  ...common,
  name: 'step',
  version: 1,
  run: (_, context) => context.step('work', (call) => work('step', call), { timeoutMs }),
});
