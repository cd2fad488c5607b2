/**
 * One worker thread, from its start to its end. Each stream on it has a session, with a port of its own.
 *
 * Sessions learn of the end only once the thread has exited. Its stores are free by then, so the next thread can open them.
 */

import type { MessagePort, Worker } from 'node:worker_threads';
import { hasCode, messageOf } from '../../../core/kit/errors.ts';
import { moduleUrl } from '../../kit/own-files.ts';
import { ownThread } from '../../kit/own-handles.ts';
import { startThread } from '../../kit/thread-entry.ts';
import { PulseWatch } from '../../pipelines/base/handler/pulse-watch.ts';
import { Activity, type Running } from './activity.ts';
import type { Opening } from './protocol.ts';

/** Outside the steps, a thread may be writing to a slow disk. */
const OUTSIDE_STEPS_MIN_MS = 5000;
/** As for handlers. */
const YOUNG_MIB = 48;

export interface ThreadEnd {
  readonly cause: string;
  /** What it was running, in any session. */
  readonly running: Running | null;
  /** Whether we have ended it for a reason that is no event's fault. */
  readonly isPlanned: boolean;
}

export interface ThreadUser {
  readonly id: number;
  /** How long it may block the thread. */
  readonly timeoutMs: number;
  readonly isWaiting: boolean;
  onEnd(end: ThreadEnd): void;
}

export class PoolThread {
  readonly exited: Promise<void>;
  readonly #activity = new Activity();
  readonly #worker: Worker;
  readonly #sessions = new Map<number, ThreadUser>();
  readonly #watch: PulseWatch;
  #end: Omit<ThreadEnd, 'running'> | null = null;

  constructor() {
    const worker = startThread(moduleUrl('../worker-side/steps-thread.ts', import.meta.url), {
      name: 'steps',
      workerData: { stepsActivity: this.#activity.memory },
      youngMiB: YOUNG_MIB,
    });
    ownThread(worker);
    this.#worker = worker;
    this.#watch = this.#watchPulse();
    worker.on('error', (error) => (this.#end ??= { cause: causeOf(error), isPlanned: false }));
    this.exited = new Promise((resolve) => worker.once('exit', (code) => resolve(this.#onExit(code))));
  }

  get isEnding(): boolean {
    return this.#end !== null;
  }

  join(session: ThreadUser, port: MessagePort): void {
    this.#sessions.set(session.id, session);
    this.#worker.postMessage({ session: session.id, port } satisfies Opening, [port]);
  }

  /** The thread ends with its last session. */
  async leave({ id }: ThreadUser): Promise<void> {
    this.#sessions.delete(id);
    if (this.#sessions.size > 0) return;
    this.end('it is no longer needed');
    await this.exited;
  }

  /** Call it when the thread gets work. */
  onWork(): void {
    if (this.#end === null) this.#watch.onTask();
  }

  end(cause: string, { isPlanned = true } = {}): void {
    this.#end ??= { cause, isPlanned };
    void this.#worker.terminate();
  }

  #watchPulse(): PulseWatch {
    const timeoutMs = (): number => this.#timeoutMs;
    return new PulseWatch({
      table: this.#activity,
      work: {
        hasTasks: () => [...this.#sessions.values()].some(({ isWaiting }) => isWaiting),
        blockerTimeoutMs: () => Infinity,
      },
      get timeoutMs() {
        return timeoutMs();
      },
      ping: () => this.#worker.postMessage(null),
      onBlocked: (limitMs) =>
        this.end(`it was blocked for more than ${limitMs} ms (stepTimeoutMs)`, { isPlanned: false }),
    });
  }

  get #timeoutMs(): number {
    const running = this.#sessions.get(this.#activity.running?.session ?? 0);
    return (
      running?.timeoutMs ??
      Math.max(OUTSIDE_STEPS_MIN_MS, ...Array.from(this.#sessions.values(), (one) => one.timeoutMs))
    );
  }

  #onExit(code: number): void {
    this.#end ??= { cause: `it called process.exit(${code})`, isPlanned: false };
    this.#watch.close();
    const end = { ...this.#end, running: this.#end.isPlanned ? null : this.#activity.running };
    for (const session of this.#sessions.values()) session.onEnd(end);
  }
}

function causeOf(error: unknown): string {
  return hasCode(error, 'ERR_WORKER_OUT_OF_MEMORY')
    ? 'it filled its heap'
    : `nothing caught an error: ${messageOf(error)}`;
}
