/**
 * Answers clients' questions about past states, in a thread of its own: it starts with the first question, and ends
 * after a while without any, which also frees the trees that it holds.
 *
 * A question waits until this replica's log is on disk up to the last txn that the answer may show: that txn may be
 * committed and applied before, thanks to the disks of the other replicas. The core admits `QUESTIONS_MAX` questions at
 * a time.
 */

import type { Worker } from 'node:worker_threads';
import type { HistoryAnswer, HistoryTicket } from '../../../core/ensemble/history/past-records.ts';
import type { TreeOptions } from '../../../core/ensemble/tree/tree-state.ts';
import { counterOf, ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import { marked, onlyMarked } from '../../kit/bus/own-messages.ts';
import { describeError, type Log } from '../../kit/logger.ts';
import { moduleUrl } from '../../kit/own-files.ts';
import { startThread } from '../../kit/thread-entry.ts';
import type { ReplicaDirectories } from '../storage/replica-place.ts';

export interface HistoryThreadData {
  readonly place: ReplicaDirectories;
  readonly tree: TreeOptions;
}
export type ToHistoryThread = HistoryTicket;
export interface FromHistoryThread {
  readonly ticket: number;
  readonly answer: HistoryAnswer;
}

export type OnHistoryAnswer = (ticket: number, answer: HistoryAnswer) => void;

interface HistoryServiceOptions extends HistoryThreadData {
  readonly log: Log;
  readonly onAnswer: OnHistoryAnswer;
  /** Default 60,000. */
  readonly idleMs?: number;
}

const IDLE_MS = 60_000;
const INTERRUPTED: HistoryAnswer = {
  type: 'refused',
  code: 'SYSTEM_ERROR',
  detail: 'the thread that reads the history has ended: try again',
};

export class HistoryService {
  readonly #options: HistoryServiceOptions;
  /** Questions that wait for the log to be on disk. */
  readonly #waiting = new Set<HistoryTicket>();
  /** Questions that the thread has. */
  readonly #sent = new Set<number>();
  #durable: Zxid = ZXID_ZERO;
  #worker: Worker | null = null;
  #idle: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(options: HistoryServiceOptions) {
    this.#options = options;
  }

  /** Whether the thread is running. */
  get isRunning(): boolean {
    return this.#worker !== null;
  }

  /** The log is on disk up to this txn. */
  get durableZxid(): Zxid {
    return this.#durable;
  }

  ask(ticket: HistoryTicket): void {
    if (this.#isClosed) return;
    // The first zxid of an epoch has no txn of its own, and everything before it is on disk by then.
    if (ticket.end <= this.#durable || counterOf(ticket.end) === 0) this.#send(ticket);
    else this.#waiting.add(ticket);
  }

  /** The log is on disk up to `zxid`. It is lower than before after a truncation. */
  onDurable(zxid: Zxid): void {
    if (zxid < this.#durable) this.#startOver();
    this.#durable = zxid;
    for (const ticket of [...this.#waiting]) {
      if (ticket.end > zxid) continue;
      this.#waiting.delete(ticket);
      this.#send(ticket);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#waiting.clear();
    await this.#endWorker();
  }

  /** After a truncation: what the thread has read may include txns that were never committed. */
  #startOver(): void {
    const interrupted = [...this.#sent, ...Array.from(this.#waiting, ({ ticket }) => ticket)];
    this.#sent.clear();
    this.#waiting.clear();
    void this.#endWorker();
    for (const ticket of interrupted) this.#options.onAnswer(ticket, INTERRUPTED);
  }

  #send(ticket: HistoryTicket): void {
    if (this.#idle !== null) clearTimeout(this.#idle);
    this.#idle = null;
    this.#worker ??= this.#startWorker();
    this.#sent.add(ticket.ticket);
    this.#worker.postMessage(marked(ticket));
  }

  #startWorker(): Worker {
    const { place, tree } = this.#options;
    const worker = startThread(moduleUrl('./history-thread.ts', import.meta.url), {
      workerData: { place, tree } satisfies HistoryThreadData,
      name: 'history',
    });
    const onAnswer = ({ ticket, answer }: FromHistoryThread): void => this.#onAnswer(ticket, answer);
    worker.on('message', onlyMarked(onAnswer));
    worker.on('error', (error) => this.#options.log('error', `reading the history failed: ${describeError(error)}`));
    worker.once('exit', () => this.#onExit(worker));
    return worker;
  }

  #onAnswer(ticket: number, answer: HistoryAnswer): void {
    this.#sent.delete(ticket);
    if (answer.type === 'refused' && answer.code === 'SYSTEM_ERROR') {
      this.#options.log('warn', `reading the history failed: ${answer.detail ?? 'unknown reason'}`);
    }
    if (this.#sent.size === 0 && !this.#isClosed) {
      this.#idle = setTimeout(() => void this.#endWorker(), this.#options.idleMs ?? IDLE_MS);
      this.#idle.unref();
    }
    this.#options.onAnswer(ticket, answer);
  }

  /** The next question starts a new thread. */
  #onExit(worker: Worker): void {
    if (this.#worker !== worker) return;
    this.#worker = null;
    const interrupted = [...this.#sent];
    this.#sent.clear();
    if (!this.#isClosed) for (const ticket of interrupted) this.#options.onAnswer(ticket, INTERRUPTED);
  }

  async #endWorker(): Promise<void> {
    if (this.#idle !== null) clearTimeout(this.#idle);
    this.#idle = null;
    const worker = this.#worker;
    this.#worker = null;
    await worker?.terminate();
  }
}
