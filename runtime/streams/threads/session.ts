/**
 * One stream on one thread, until either ends. You can call it at once: its port keeps the messages until the thread has loaded the
 * stream. If that fails, or the thread ends, all calls reject with `ThreadLostError`.
 */

import { fileURLToPath } from 'node:url';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { messageOf } from '../../../core/kit/errors.ts';
import { ownHandle, startOwnTimer } from '../../kit/own-handles.ts';
import { faultIn } from '../../pipelines/base/plugins/handler-file.ts';
import { ThreadLostError } from '../tables/table-host.ts';
import { callMethod, Link } from './link.ts';
import type { Pool } from './pool.ts';
import type { PoolThread, ThreadEnd, ThreadUser } from './pool-thread.ts';
import type { AppCalls, StepsOrigin, ThreadCalls, WorkDone } from './protocol.ts';

const LOAD_TIMEOUT_MS = 60_000;
/** How long a stop waits for a step that blocks its thread. */
const CLOSING_TIMEOUT_MS = 1000;

let lastId = 0;

interface SessionOptions {
  readonly pool: Pool;
  readonly number: number;
  readonly origin: StepsOrigin;
  readonly calls: AppCalls;
  readonly timeoutMs: number;
  readonly delayMs: number;
  /** Whether the stream can still move to the app's thread. Otherwise a thread with other options only warns. */
  readonly mayFallBack: boolean;
  /** It is called before the open calls reject. */
  readonly onEnd: (session: Session, end: ThreadEnd) => void;
}

export class Session implements ThreadUser {
  readonly id = ++lastId;
  readonly number: number;
  readonly link: Link<ThreadCalls>;
  /** Resolves once it is loaded, or has ended. */
  readonly started: Promise<void>;
  isLoaded = false;
  /** Why the stream has not loaded, unless another thread may do better. */
  loadProblem: string | null = null;
  /** Set instead, with `mayFallBack`: the option that differs on its thread. Close the session then. */
  otherOption: string | null = null;
  lost: ThreadLostError | null = null;
  /** The partition whose steps were running then. */
  endedIn: number | null = null;
  /** How many the thread has not finished. */
  batches = 0;
  /** From its last batch or tick. */
  news: Pick<WorkDone<unknown>, 'remarks' | 'largeState' | 'outage'> | null = null;
  readonly #options: SessionOptions;
  #thread: PoolThread | null = null;
  #isClosing = false;
  #stopTimer: () => void;

  constructor(options: SessionOptions) {
    const { port1, port2 } = new MessageChannel();
    this.#options = options;
    this.number = options.number;
    this.link = new Link({
      port: ownHandle(port1),
      serve: (method, parameters) => callMethod(options.calls, method, parameters),
      onBroken: (error) => this.#breakOff(error),
    });
    this.#stopTimer = startOwnTimer(options.delayMs, () => this.#join(port2));
    this.started = this.#load().catch(() => {}); // `lost` has the cause
  }

  get timeoutMs(): number {
    if (this.#isClosing) return CLOSING_TIMEOUT_MS;
    return this.isLoaded ? this.#options.timeoutMs : LOAD_TIMEOUT_MS;
  }

  get isWaiting(): boolean {
    return this.link.isWaiting;
  }

  /** Null once the thread has ended. Any other failure ends it. */
  async unlessLost<Result>(reply: Promise<Result>): Promise<Result | null> {
    this.#thread?.onWork();
    try {
      return await reply;
    } catch (error) {
      this.#breakOff(error);
      if (this.lost === null) await this.#thread?.exited;
      return null;
    }
  }

  /** The two sides may disagree, so both begin again from the last commit. */
  #breakOff(error: unknown): void {
    if (this.lost === null)
      this.#thread?.end(`a call between the threads has failed: ${messageOf(error)}`, { isPlanned: false });
  }

  onEnd(end: ThreadEnd): void {
    if (this.lost !== null) return;
    if (!this.isLoaded && !end.isPlanned && end.running === null) this.loadProblem ??= end.cause;
    const message =
      this.loadProblem === null
        ? `thread ${this.number} has ended: ${end.cause}`
        : `no thread can load its steps: ${this.loadProblem}`;
    this.lost = new ThreadLostError(message);
    if (end.running?.session === this.id) this.endedIn = end.running.partition;
    this.#stopTimer();
    if (!this.#isClosing) this.#options.onEnd(this, end);
    this.link.close(this.lost);
  }

  onClosing(): void {
    this.#isClosing = true;
    if (!this.isLoaded) this.#stop('the pipeline was closed');
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    this.#stop('the pipeline was closed');
    await this.#thread?.leave(this);
  }

  #stop(cause: string): void {
    this.onEnd({ cause, running: null, isPlanned: true });
  }

  #join(port: MessagePort): void {
    try {
      this.#thread = this.#options.pool.thread(this.number);
      this.#thread.join(this, port);
      this.#stopTimer = startOwnTimer(LOAD_TIMEOUT_MS, () =>
        this.#fail(`its module took longer than ${LOAD_TIMEOUT_MS} ms to load`),
      );
    } catch (error) {
      this.#fail(messageOf(error));
    }
  }

  async #load(): Promise<void> {
    const { origin, pool, mayFallBack } = this.#options;
    const tried = [...pool.importers];
    const operators = origin.operators.map((one) => {
      return { ...one, source: { ...pool.withAllCode(one.source), importer: tried.at(-1) } };
    });
    const url = operators[0]?.source.url ?? '';
    const idPrefix = `${origin.idPrefix}t${this.id}-`;
    const failure = await this.link.ask('load', { ...origin, operators, idPrefix }, mayFallBack);
    this.#stopTimer();
    this.isLoaded = failure === null;
    if (failure === null) return;
    const { message, importer = url } = failure;
    if (failure.hasOtherOption) {
      this.otherOption = message;
      return;
    }
    if (importer === url || tried.includes(importer)) this.#fail(message);
    else this.#beginAt(importer, message);
    await this.#thread?.exited;
  }

  #beginAt(importer: string, message: string): void {
    const path = fileURLToPath(importer);
    const fault = faultIn(path);
    if (fault !== null)
      return this.#fail(
        `${message}. Its file imports ${path}, which ${fault}: call defineApp in a module of its own, and import that`,
      );
    this.#options.pool.importers.add(importer);
    this.#thread?.end(`it has to import ${path} first`);
  }

  /** Node.js remembers a failed import, so the next try needs a new thread. */
  #fail(problem: string): void {
    this.loadProblem = problem;
    if (this.#thread === null) this.#stop(problem);
    else this.#thread.end(`it could not load pipeline ${this.#options.origin.config.name}`);
  }
}
