/** The entry of a worker thread for steps. It loads each stream that it gets a port for, and gives its calls their order. */

import { parentPort, workerData } from 'node:worker_threads';
import { failureOf } from '../../../core/events/results/failure.ts';
import { LineLog } from '../../../core/hooks/context-log.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import { watchGarbage } from '../../kit/container-garbage.ts';
import { periodicChecks } from '../../kit/periodic-checks.ts';
import { threadBudget } from '../../kit/thread-memory.ts';
import { importerIn } from '../../pipelines/base/plugins/handler-file.ts';
import { Activity } from '../threads/activity.ts';
import { callMethod, Link } from '../threads/link.ts';
import type { AppCalls, Opening, StepsOrigin, ThreadCalls } from '../threads/protocol.ts';
import { type LoadedSteps, loadSteps, OtherOptionError } from './load-steps.ts';

const TRIM_MS = 1000;

/** Modules see whether a thread is importing (`importingHandler`), so one definition loads at a time. */
const loads = new SerialQueue();
const logs = new Set<PluginLog>();

class ServedStream {
  readonly #link: Link<AppCalls>;
  readonly #session: number;
  readonly #activity: Activity;
  readonly #log = new LineLog((line) => this.#link.tell('log', null, line));
  readonly #closing = new AbortController();
  readonly #queue = new SerialQueue();
  /** It stays pending if the load fails. The app's thread then ends this one. */
  readonly #loaded: Promise<LoadedSteps>;
  #onLoaded: (steps: LoadedSteps) => void = () => {};

  constructor({ session, port }: Opening, activity: Activity) {
    this.#session = session;
    this.#activity = activity;
    this.#loaded = new Promise((resolve) => (this.#onLoaded = resolve));
    this.#link = new Link({ port, serve: (method, parameters) => this.#serve(method, parameters), onBroken: crash });
    logs.add(this.#log);
    port.once('close', () => void this.#close());
  }

  async #serve(method: string, parameters: readonly unknown[]): Promise<unknown> {
    if (method === 'load') return await loads.run(() => this.#load(...(parameters as Parameters<ThreadCalls['load']>)));
    const { tables, work, calls } = await this.#loaded;
    if (method in work) return await this.#queue.run(() => callMethod(work, method, parameters));
    if (method in calls) return await callMethod(calls, method, parameters);
    // A save begins in its place, and batches run while it takes its time.
    const [begun] = await this.#queue.run(() => [callMethod(tables, method, parameters)]);
    return await begun;
  }

  async #load(origin: StepsOrigin, mayFallBack: boolean): ReturnType<ThreadCalls['load']> {
    try {
      const [link, session, activity, log, closing] = [
        this.#link,
        this.#session,
        this.#activity,
        this.#log,
        this.#closing,
      ];
      this.#onLoaded(await loadSteps({ origin, link, session, activity, log, closing }, mayFallBack));
      return null;
    } catch (error) {
      const importer =
        origin.operators[0]?.source.pluginName === undefined ? undefined : importerIn(propertiesOf(error).cause);
      return { message: messageOf(error), importer, hasOtherOption: error instanceof OtherOptionError };
    }
  }

  async #close(): Promise<void> {
    const reason = new Error('the pipeline was closed');
    logs.delete(this.#log);
    this.#closing.abort(reason);
    this.#link.close(reason);
    const { tables } = await this.#loaded;
    await this.#queue.run(() => tables.closeAll());
  }
}

function crash(error: unknown): void {
  process.nextTick(() => {
    throw error;
  });
}

function serve(activity: Activity): void {
  // Ending the thread would interrupt all its partitions for one forgotten `await`.
  process.on('unhandledRejection', (reason) => {
    const [log] = logs;
    if (log)
      logFailure(
        log,
        { kind: 'stray', text: 'a promise was rejected on its thread, and nothing awaited it' },
        failureOf(reason),
      );
  });
  periodicChecks.add(TRIM_MS, () => {
    if (threadBudget.cachedBytes > 0) threadBudget.trim();
  });
  watchGarbage();
  // Null is a ping.
  parentPort?.on('message', (opening: Opening | null) => {
    activity.beat();
    if (opening !== null) new ServedStream(opening, activity);
  });
}

if (workerData?.stepsActivity !== undefined) serve(new Activity(workerData.stepsActivity));
