/**
 * Runs a handler on the main thread: no hop, and no protection. A handler that blocks stops the main thread until it returns.
 * Only one that waits can time out, and its work then continues unobserved.
 */

import { copyForHandler } from '../../../../core/events/envelope/data-copy.ts';
import type { BusyTime } from '../../../../core/events/scheduling/slot-wait.ts';
import type { EnterContexts } from '../../../events/shared/attempt.ts';
import type { StartTimer } from '../../../events/shared/seams.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import type { LoadedHandler } from './call-handler.ts';
import type { SharedTable, SlotMessage } from './shared-table.ts';
import type { HandlerHost, HandlerThread, ThreadEvents } from './slot-runner.ts';
import { Slots } from './slots.ts';
import type { HandlerWatches } from './watches.ts';

/** The slots yield by time, but a test's clock stands still. So the event loop also gets a turn after this many messages. */
const MESSAGES_PER_TURN = 64;

interface InlineOptions {
  readonly name?: string;
  readonly loaded: LoadedHandler;
  readonly enter?: EnterContexts | null;
  readonly concurrency: number;
  readonly timeoutMs: number;
  readonly startTimer: StartTimer;
  readonly watches?: HandlerWatches;
  readonly cache?: { close(): void };
}

export class InlineHost implements HandlerHost {
  readonly isInline = true;
  readonly #options: InlineOptions;
  #slots: Slots | null = null;
  #inbox: SlotMessage[] = [];
  #posts = 0;

  constructor(options: InlineOptions) {
    this.#options = options;
  }

  get taskTime(): BusyTime | undefined {
    return this.#slots?.taskTime;
  }

  /** @throws TypeError as `unitOf` */
  start(table: SharedTable, { onLoaded, onReport }: ThreadEvents): HandlerThread {
    this.#slots = new Slots({ ...this.#options, table, report: onReport, copy: copyForHandler, isInline: true });
    onLoaded(this.#slots.unit);
    return { post: (message) => this.#post(message), close: () => this.#closeHandler(), end: () => {} };
  }

  /** A handler that was created and never started is closed too. */
  async close(): Promise<void> {
    if (this.#slots === null) await this.#closeHandler();
  }

  async #closeHandler(): Promise<void> {
    this.#options.watches?.close();
    this.#options.cache?.close();
    await inEmptyContext(() => (this.#slots ?? this.#options.loaded.handler).close?.());
  }

  #post(message: SlotMessage): void {
    if (this.#inbox.push(message) > 1) return;
    this.#posts += 1;
    if (this.#posts % MESSAGES_PER_TURN === 0) setImmediate(this.#deliver);
    else void Promise.resolve().then(this.#deliver);
  }

  readonly #deliver = (): void => {
    const inbox = this.#inbox;
    this.#inbox = [];
    // A message may come straight from a request of the program, whose context the handler must not see.
    inEmptyContext(() => {
      for (const message of inbox) this.#slots?.take(message);
    });
  };
}
