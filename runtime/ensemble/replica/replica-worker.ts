/** The supervisor's handle of a thread that runs a replica: messages, control calls, and why it ended. */

import type { MessagePort, Worker } from 'node:worker_threads';
import { hasCode } from '../../../core/kit/errors.ts';
import type { ControlLink } from '../../kit/bus/control.ts';
import { makeControlPorts } from '../../kit/bus/control-ports.ts';
import { marked, onlyMarked } from '../../kit/bus/own-messages.ts';
import { fromPlainError } from '../../kit/bus/plain-error.ts';
import { monotonicMs } from '../../kit/clock.ts';
import { ownThread } from '../../kit/own-handles.ts';
import type { FromReplicaThread, ReplicaControl, ReplicaThreadData, ToReplicaThread } from './thread-messages.ts';

/** `failed` is kept as the worker's `failure`. */
export type ReplicaMessage = Exclude<FromReplicaThread, { type: 'failed' }>;

interface ReplicaWorkerListener {
  onMessage(message: ReplicaMessage): void;
  /** Called once, when the thread has ended for any reason. */
  onExit(): void;
}

export class ReplicaWorker {
  readonly #worker: Worker;
  readonly #controlPort: MessagePort;
  readonly #startedAtMs = monotonicMs();
  readonly #control: Promise<ControlLink<ReplicaControl>>;
  #failure: Error | null = null;
  /** Removes all listeners from the thread. */
  readonly #detach: () => void;

  /** @param worker  a thread that waits for `begin` */
  constructor(worker: Worker, data: Omit<ReplicaThreadData, 'control'>, listener: ReplicaWorkerListener) {
    const { port1, port2 } = makeControlPorts();
    this.#controlPort = port1;
    this.#worker = worker;
    const begin: ToReplicaThread = { type: 'begin', data: { ...data, control: port2 } };
    worker.postMessage(marked(begin), [port2]);
    // Now, while the thread starts: later, an install may have removed comlink.
    this.#control = import('../../kit/bus/control.ts').then(({ openControl }) => openControl(port1));
    this.#control.catch((error: Error) => this.setFailure(error));
    const onMessage = onlyMarked((message: FromReplicaThread) => {
      if (message.type === 'failed') this.setFailure(fromPlainError(message.error));
      else listener.onMessage(message);
    });
    const onError = (error: Error): void => this.setFailure(error);
    const onExit = (): void => {
      this.#controlPort.close();
      listener.onExit();
    };
    worker.on('message', onMessage).on('error', onError).once('exit', onExit);
    const disown = ownThread(worker);
    this.#detach = () => {
      disown();
      worker.off('message', onMessage).off('error', onError).off('exit', onExit);
      this.#controlPort.close();
    };
  }

  /** Why the thread ended, if that is known. */
  get failure(): Error | null {
    return this.#failure;
  }

  get ageMs(): number {
    return monotonicMs() - this.#startedAtMs;
  }

  /** The first cause counts. */
  setFailure(cause: Error): void {
    this.#failure ??= cause;
  }

  send(message: ToReplicaThread): void {
    this.#worker.postMessage(marked(message), 'port' in message ? [message.port] : []);
  }

  /** Its calls are rejected once the thread has ended. */
  control(): Promise<ControlLink<ReplicaControl>> {
    return this.#control;
  }

  /** Without warning, like a crash. */
  async terminate(): Promise<void> {
    await this.#worker.terminate();
  }

  /**
   * Stops the replica but keeps its thread for another one.
   * @returns null when the thread ended instead, by itself or because it took longer than `graceMs`
   */
  async park(graceMs: number): Promise<Worker | null> {
    let onExit = (): void => undefined;
    const exited = new Promise<null>((resolve) => {
      onExit = () => resolve(null);
    });
    this.#worker.once('exit', onExit);
    const grace = setTimeout(() => void this.terminate(), graceMs);
    try {
      const control = await this.control();
      const parked = control.call('park').then(() => this.#worker);
      const thread = await Promise.race([parked, exited]);
      if (thread !== null) this.#detach();
      return thread;
    } catch (error) {
      if (!hasCode(error, 'CONTROL_DOWN')) throw error;
      return await exited;
    } finally {
      clearTimeout(grace);
      this.#worker.off('exit', onExit);
    }
  }

  /** Shuts the replica down in order, or terminates its thread after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    const exited = new Promise<void>((resolve) => this.#worker.once('exit', () => resolve()));
    const grace = setTimeout(() => void this.terminate(), graceMs);
    const control = await this.control();
    // If the thread dies during this call, it has stopped too.
    control.call('stop').catch(() => undefined);
    await exited;
    clearTimeout(grace);
  }
}
