/**
 * Finds threads that hang: each thread increments a counter in shared memory whenever it makes progress, its pulse. If
 * the pulse stops for `timeoutMs` of effective time, the thread is in an endless loop, or blocked forever.
 *
 * Effective time is time in which the thread could have made progress: it ran, or slept with nothing to keep it from
 * running. Time spent waiting for a processor, or for a suspended process to continue, does not count.
 */

import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { quorumSize } from '../../../core/ensemble/zab/quorum.ts';

const CHECKS_PER_TIMEOUT = 4;
/** Instead of a pulse: the thread has announced a long task. See `pulses` of ReplicaThreadData. */
const ON_HOLD = -1;
/** The unit of processor times in /proc. */
const CLOCK_TICK_MS = 10;
/**
 * How much of an unclear time counts as effective: the thread waits for a disk that may be slow or dead, or all
 * processors are busy and the system has no times of single threads.
 */
const UNCLEAR_SHARE = 0.1;

/** @returns how many of the `passedMs` since the last call were effective */
type EffectiveTime = (passedMs: number) => number;

export class HungThreadError extends Error {
  override readonly name = 'HungThreadError';

  constructor(effectiveMs: number) {
    super(`its thread made no progress for ${effectiveMs} ms, not counting the time that it waited for a processor`);
  }
}

interface PulseMonitorOptions {
  readonly count: number;
  readonly timeoutMs: number;
  /** Asked at each check of a hanging thread; while false, `onHanging` waits. Default: true. */
  readonly mayEnd?: (index: number) => boolean;
  /** The thread hangs. Called once; call `watch` again when a new thread has replaced it. */
  readonly onHanging: (index: number) => void;
  /** For tests. */
  readonly measure?: (thread: number) => EffectiveTime;
}

interface WatchedThread {
  readonly thread: number;
  pulse: number;
  /** Since the first check without progress; null while there is some. */
  standstill: { readonly effectiveTime: EffectiveTime; effectiveMs: number } | null;
}

export class PulseMonitor {
  /** Shared with the threads. Each increments the number at its own index. */
  readonly pulses: Int32Array;
  readonly #options: PulseMonitorOptions;
  readonly #intervalMs: number;
  readonly #watched = new Map<number, WatchedThread>();
  readonly #timer: NodeJS.Timeout;

  constructor(options: PulseMonitorOptions) {
    this.pulses = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * options.count));
    this.#options = options;
    this.#intervalMs = options.timeoutMs / CHECKS_PER_TIMEOUT;
    this.#timer = setInterval(() => this.#checkAll(), this.#intervalMs);
    this.#timer.unref();
  }

  /** From now on this thread must show a pulse. @param thread  its id in the operating system; 0: unknown */
  watch(index: number, thread = 0): void {
    this.#watched.set(index, { thread, pulse: Atomics.load(this.pulses, index), standstill: null });
  }

  forget(index: number): void {
    this.#watched.delete(index);
  }

  /** As of the last check; null for a thread that is not watched. */
  pulseOf(index: number): 'beating' | 'stopped' | null {
    const watched = this.#watched.get(index);
    if (watched === undefined) return null;
    return watched.standstill === null ? 'beating' : 'stopped';
  }

  /** Whether its pulse has stopped for the whole timeout. */
  hangs(index: number): boolean {
    return (this.#watched.get(index)?.standstill?.effectiveMs ?? 0) >= this.#options.timeoutMs;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #checkAll(): void {
    for (const [index, watched] of this.#watched) this.#check(index, watched);
    // Only after all checks, because whether a thread may end depends on the others.
    for (const [index, { standstill }] of this.#watched) {
      if (standstill === null || standstill.effectiveMs < this.#options.timeoutMs) continue;
      if (this.#options.mayEnd?.(index) === false) continue;
      this.#watched.delete(index);
      this.#options.onHanging(index);
    }
  }

  // Counts one interval, whatever the clock says: the main thread may have been blocked, or the machine suspended.
  #check(index: number, watched: WatchedThread): void {
    const pulse = Atomics.load(this.pulses, index);
    const { standstill } = watched;
    if (pulse !== watched.pulse || pulse === ON_HOLD) watched.standstill = null;
    else if (standstill !== null) standstill.effectiveMs += standstill.effectiveTime(this.#intervalMs);
    else {
      const { measure = measureEffectiveTime } = this.#options;
      watched.standstill = { effectiveTime: measure(watched.thread), effectiveMs: 0 };
    }
    watched.pulse = pulse;
  }
}

/** Measures from now on. @param thread  the id of a thread of this process in the operating system */
export function measureEffectiveTime(thread: number): EffectiveTime {
  return readThread(thread) === null ? effectiveTimeByLoad() : effectiveTimeOf(thread);
}

interface ThreadReading {
  readonly processorMs: number;
  /** Linux's letter: R runs or waits for a processor, S sleeps, D waits for the disk, T is stopped. */
  readonly state: string;
}

function effectiveTimeOf(thread: number): EffectiveTime {
  let last = readThread(thread);
  return (passedMs) => {
    const before = last;
    last = readThread(thread);
    if (before === null || last === null) return 0;
    const ranMs = last.processorMs - before.processorMs;
    const state = ranMs === 0 && before.state === last.state ? last.state : null;
    if (state === 'S') return passedMs;
    return state === 'D' ? passedMs * UNCLEAR_SHARE : ranMs;
  };
}

function readThread(thread: number): ThreadReading | null {
  try {
    const text = readFileSync(`/proc/self/task/${thread}/stat`, 'latin1');
    // The fields start after the thread's name, which may itself contain brackets and spaces.
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    const ticks = Number(fields[11]) + Number(fields[12]);
    return { processorMs: ticks * CLOCK_TICK_MS, state: fields[0] ?? '' };
  } catch {
    return null;
  }
}

// For systems without /proc. While a processor is idle, no thread waits for one.
function effectiveTimeByLoad(): EffectiveTime {
  let last = idleMs();
  return (passedMs) => {
    const before = last;
    last = idleMs();
    return last - before > passedMs / 10 ? passedMs : passedMs * UNCLEAR_SHARE;
  };
}

function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0);
}

export interface ReplicaHealth {
  readonly isVoter: boolean;
  /** Whether its history survives the end of its thread. */
  readonly isOnDisk: boolean;
  /** `absent`: its thread has ended, or has not joined the ensemble yet. */
  readonly state: 'serving' | 'hanging' | 'absent';
}

/**
 * Whether a hanging replica can be terminated: only one at a time, and only while the others have a quorum without it.
 * Otherwise its end would stop the others too, and an ensemble in memory that loses two replicas loses everything.
 */
export function isExpendable(replica: ReplicaHealth, others: readonly ReplicaHealth[]): boolean {
  if (others.some(({ state }) => state === 'absent')) return false;
  const voters = others.filter(({ isVoter }) => isVoter);
  // A single server that hangs serves nobody, and its files survive the restart.
  if (replica.isVoter && voters.length === 0) return replica.isOnDisk;
  const serving = voters.filter(({ state }) => state === 'serving');
  return serving.length >= quorumSize(voters.length + (replica.isVoter ? 1 : 0));
}
