/** On the main thread: one worker thread that runs the app, from its start to its exit. */

import { MessageChannel, type Worker } from 'node:worker_threads';
import { messageOf } from '../../../../core/kit/errors.ts';
import { ControlDownError, type ControlLink, exposeControl, openControl } from '../../../kit/bus/control.ts';
import { guardOutput } from '../../../kit/logger.ts';
import { moduleUrl } from '../../../kit/own-files.ts';
import { ownThread } from '../../../kit/own-handles.ts';
import { settlesWithin } from '../../../kit/race-abort.ts';
import { startThread } from '../../../kit/thread-entry.ts';
import { wholeProcess } from '../../../kit/whole-process.ts';
import type { PortClient } from '../../calls/link/port-client.ts';
import { acceptCallPorts } from './call-ports.ts';
import {
  type AppCallbacks,
  fromStartFailure,
  type MainCalls,
  type Notice,
  type ThreadCalls,
  type ThreadData,
  type ThreadPlan,
} from './messages.ts';
import { haltThread, readStdin } from './thread-process.ts';

/** Under load, Node.js would let it grow to 192 MiB, nearly all of it garbage. */
const YOUNG_MIB = 24;
const PING_MS = 500;

export class ThreadHandle {
  readonly calls: ControlLink<ThreadCalls>;
  /** Resolves with the cause, once the thread and all threads that it has started are gone. */
  readonly ended: Promise<unknown>;
  /** Gives the port for the app's calls, or null while the thread is not the owner. */
  readonly ownersPort: () => PortClient | null;
  readonly #worker: Worker;

  constructor(plan: ThreadPlan, callbacks: AppCallbacks, onNotice: (notice: Notice) => void) {
    const [toThread, toMain] = [new MessageChannel(), new MessageChannel()];
    const [offers, halts] = [new MessageChannel(), new MessageChannel()];
    const isHalted = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    const ports = { threadCalls: toThread.port2, mainCalls: toMain.port2, callPorts: offers.port2 };
    const worker = startWorker({ ...plan, ...ports, halt: { port: halts.port2, isHalted } });
    const gone = new AbortController();
    const offExit = wholeProcess().onExit((code) => haltThread({ port: halts.port1, isHalted }, code));
    this.#worker = worker.on('message', onNotice);
    this.calls = openControl(toThread.port1);
    this.ownersPort = acceptCallPorts(offers.port1);
    exposeControl({ ...callbacks, readStdin: () => readStdin(gone.signal) } satisfies MainCalls, toMain.port1);
    // Only the worker keeps the process alive.
    for (const { port1 } of [toThread, toMain]) port1.unref();
    this.ended = new Promise((resolve) => {
      let thrown: unknown;
      worker.on('error', (error) => (thrown ??= error));
      worker.once('exit', (code) => {
        offExit();
        gone.abort();
        this.calls.close();
        resolve(thrown ?? `it exited with code ${code}`);
      });
    });
  }

  /** @throws the errors of a start. Call `stop` then too */
  async join(): Promise<void> {
    const failure = await this.calls.call('join').catch((error: unknown) => this.#explain(error));
    if (failure !== null) throw fromStartFailure(failure);
  }

  /**
   * Stops the app, and ends the thread, whatever your module still has open there.
   * @param blockedMsMax  the stop's own timeouts cannot fire on a blocked thread
   * @throws Error if the stop was not orderly
   */
  async stop(blockedMsMax: number): Promise<boolean> {
    const stopping = this.calls.call('stop').catch((error: unknown) => this.#explain(error));
    try {
      while (!(await settlesWithin(stopping, PING_MS))) {
        const ping = this.calls.call('ping');
        // The second wait reads a response that has come while the main thread itself was blocked.
        const responds = (await settlesWithin(ping, blockedMsMax)) || (await settlesWithin(ping, PING_MS));
        if (!responds) throw new Error(`the app's thread was blocked for ${blockedMsMax / 1000} s, so it was ended`);
      }
      await settlesWithin(this.calls.call('exit'), blockedMsMax);
      return await stopping;
    } finally {
      await this.#worker.terminate();
    }
  }

  async #explain(error: unknown): Promise<never> {
    if (!(error instanceof ControlDownError)) throw error;
    const cause = await this.ended;
    throw new Error(describeDeath(cause), { cause });
  }
}

function startWorker(data: Omit<ThreadData, 'isAppThread' | 'argv' | 'release'>): Worker {
  const facts = { isAppThread: true, argv: process.argv, release: import.meta.packDigest } as const;
  const worker = startThread(moduleUrl('./app-thread.ts', import.meta.url), {
    name: 'app',
    workerData: { ...data, ...facts } satisfies ThreadData,
    transferList: [data.threadCalls, data.mainCalls, data.callPorts, data.halt.port],
    youngMiB: YOUNG_MIB,
  });
  ownThread(worker);
  // The thread's log guards only that thread's streams, and a closed pipe fails here.
  guardOutput('stderr');
  worker.stdout.once('data', () => guardOutput('stdout'));
  return worker;
}

export function describeDeath(cause: unknown): string {
  return `the app's thread has died: ${messageOf(cause)}`;
}
