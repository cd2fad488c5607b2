/**
 * Looks for real work in the process. We cannot see what a promise waits for, so any such work counts for every call. Finding none
 * proves nothing, because Node.js does not list what is unref'd: held-calls.ts decides then.
 */

import { type AsyncHook, createHook } from 'node:async_hooks';
import { Socket } from 'node:net';
import { countTimers, openHandles } from '../kit/open-handles.ts';
import { activeResources } from './active-resources.ts';

/** Async resources that take no real time. */
const INSTANT = new Set(['PROMISE', 'TickObject', 'Microtask', 'Immediate', 'threadkeeper']);
/** These may be the test runner's: its timeout, its output, and its channel to this process. */
const AMBIGUOUS = new Set(['Timeout', 'PipeWrap', 'TTYWrap']);

export class RealWork {
  readonly #hook: AsyncHook;
  readonly #timersAtStart = countTimers();
  #runnersTimers = 0;
  /** Node.js does not list all that is pending: a hash, for example, or a native driver's query. */
  #hasCallBegunAny = false;

  constructor(isInsideCall: () => boolean) {
    const init = (_id: number, type: string): void => {
      if (INSTANT.has(type) || !isInsideCall()) return;
      this.#hasCallBegunAny = true;
      this.close();
    };
    this.#hook = createHook({ init }).enable();
  }

  get mayBePending(): boolean {
    if (this.#hasCallBegunAny || countTimers() > this.#runnersTimers) return true;
    if (activeResources().some((type) => !AMBIGUOUS.has(type))) return true;
    return openHandles().some((handle) => handle instanceof Socket);
  }

  /** The timers that are older than the topology have not ended that call. */
  onHang(): void {
    this.#runnersTimers = Math.min(this.#timersAtStart, countTimers());
  }

  close(): void {
    this.#hook.disable();
  }
}
