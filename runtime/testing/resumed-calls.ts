/**
 * Notices when a call continues that `advance` has stopped waiting for. Its test has probably held it back, and now lets it go. The call
 * has used up its real time while it was held, so it gets that time again.
 *
 * A call that polls for ever looks the same. So once such a wait was in vain, that pipeline gets no more of them.
 */

import { type AsyncHook, createHook } from 'node:async_hooks';

export class ResumedCalls<Running extends { readonly owner: string }> {
  readonly #passed = new Set<Running>();
  readonly #resumed = new Set<Running>();
  /** The owners for which a second wait was in vain. */
  readonly #hopeless = new Set<string>();
  readonly #hook: AsyncHook;

  constructor(currentCall: () => Running | undefined, onResumed: (call: Running) => void) {
    // A call that continues either ends, or creates a promise for its next `await`.
    const init = (): void => {
      const call = currentCall();
      if (call === undefined || !this.#passed.delete(call) || this.#hopeless.has(call.owner)) return;
      this.#resumed.add(call);
      onResumed(call);
    };
    this.#hook = createHook({ init });
  }

  has(call: Running): boolean {
    return this.#resumed.has(call);
  }

  /** An `advance` has ended without this call. */
  onPassed(call: Running): void {
    if (this.#resumed.delete(call)) this.#hopeless.add(call.owner);
    this.#passed.add(call);
    this.#hook.enable();
  }

  onEnded(call: Running): void {
    this.#resumed.delete(call);
    this.#passed.delete(call);
    if (this.#passed.size === 0) this.close();
  }

  close(): void {
    this.#hook.disable();
  }
}
