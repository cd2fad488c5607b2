/**
 * The handler's side of a pool thread: loads the plugin, then runs what comes through its port in its slots.
 *
 * In: one `HandlerTask` that never ends. Out: `ThreadMessage`s of plain data. It never
 * throws, because an error would lose its fields between threads, and Piscina would take an early one for a broken pool.
 */

import { getHeapStatistics } from 'node:v8';
import type { MessagePort } from 'node:worker_threads';
import {
  largeBytesIn,
  type PackedRecords,
  packRecords,
  unpackRecords,
} from '../../../../core/events/envelope/carried-record.ts';
import { type Failure, failureOf } from '../../../../core/events/results/failure.ts';
import type { RunSetup } from '../../../../core/hooks/run-host.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EnterContexts } from '../../../events/shared/attempt.ts';
import { loadCallContexts } from '../../../events/shared/call-contexts.ts';
import { logFailure, logPluginErrors } from '../../../events/shared/pipeline-log.ts';
import { systemClock, systemTimer } from '../../../events/shared/seams.ts';
import { watchGarbage } from '../../../kit/container-garbage.ts';
import { noteLargeGarbage } from '../../../kit/large-garbage.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';
import { type GetZnode, phases } from '../../../kit/plugin-phases.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import { checkOptions } from '../plugins/check-options.ts';
import { importerIn } from '../plugins/handler-file.ts';
import { refusingApps } from '../plugins/plugin-apps.ts';
import type { PluginSource } from '../plugins/plugin-code.ts';
import { PluginLoader } from '../plugins/plugin-loader.ts';
import { type LoadedHandler, unitOf } from './call-handler.ts';
import { joinTexts, unflatten } from './flat-deliveries.ts';
import { checkRelease } from './release.ts';
import { emittedIn, SharedTable, type SlotMessage, type SlotReport } from './shared-table.ts';
import { Slots } from './slots.ts';
import { type LineMessage, logThrough } from './thread-lines.ts';
import { HandlerWatches, relayedZnodes } from './watches.ts';

/** Everything that a thread needs to create its handler. Plain data. */
export interface HandlerOrigin extends RunSetup {
  readonly source: PluginSource;
  readonly name: string;
  readonly options: unknown;
  readonly concurrency: number;
  readonly timeoutMs: number;
  /** Also the limit of the memory outside the heap. */
  readonly memoryMiB: number;
  readonly pipeline: string;
  readonly round?: string | undefined;
  readonly pipelineNames?: readonly string[] | undefined;
  readonly isShared?: boolean | undefined;
  readonly topic: string;
  readonly directory: string;
  /** The modules of the hook `callContext`, then those of `attemptContext`. */
  readonly contextModules?: readonly string[];
}

export interface HandlerTask {
  readonly origin: HandlerOrigin;
  readonly port: MessagePort;
  /** The main thread's. Every release must keep this field, `port`, and the message `not loaded`. */
  readonly release: string;
  /** The memory of its `SharedTable`. */
  readonly memory: Int32Array;
}

export type ThreadMessage =
  | { readonly type: 'loaded'; readonly unit: 'event' | 'batch' }
  | { readonly type: 'not loaded'; readonly error: string; readonly importer: string | undefined }
  | { readonly type: 'report'; readonly report: SlotReport; readonly carried: PackedRecords }
  | LineMessage
  /** The port through which it reads and watches znodes. */
  | { readonly type: 'watches'; readonly port: MessagePort }
  /** Its caches have lost so many more items. */
  | { readonly type: 'evicted'; readonly count: number }
  /** A call has outlasted its timeout twice. */
  | { readonly type: 'overdue' }
  /** It uses too much memory outside its heap. */
  | { readonly type: 'overMemoryLimit' }
  /** The handler's `close` has ended. */
  | { readonly type: 'closed'; readonly failure: Failure | null };

const TRIM_MS = 1000;
const MIB = 1024 * 1024;

export default async function run({ origin, port, release, memory }: HandlerTask): Promise<never> {
  const log = logThrough(port);
  // Ending the thread would interrupt every other event for one forgotten `await`.
  process.on('unhandledRejection', (reason) =>
    logFailure(log, { kind: 'stray', text: 'a promise was rejected, and nothing awaited it' }, failureOf(reason)),
  );
  try {
    checkRelease(release);
    const loaded = await loadHandler(origin, log, port);
    // After the handler, which may set up what these modules look for.
    const enter = await loadCallContexts(origin.contextModules ?? [], log);
    serve(loaded, { origin, enter, port, table: new SharedTable(memory) });
  } catch (error) {
    const message = messageOf(error);
    const importer = origin.source.pluginName === undefined ? undefined : importerIn(propertiesOf(error).cause);
    send(port, { type: 'not loaded', error: message, importer });
  }
  return await new Promise(() => {});
}

/** A task that creates a handler and closes it again. Rejects if either fails. */
export async function tryLoad({ origin, port, release }: Omit<HandlerTask, 'memory'>): Promise<'event' | 'batch'> {
  checkRelease(release);
  const log = logThrough(port);
  const loaded = await loadHandler(origin, log, port);
  await loaded.handler.close?.();
  send(port, { type: 'closed', failure: null });
  return unitOf(loaded);
}

interface HandlerThreadParts {
  readonly enter: EnterContexts | null;
  readonly origin: HandlerOrigin;
  readonly port: MessagePort;
  readonly table: SharedTable;
}

function serve(loaded: LoadedHandler, { origin, enter, port, table }: HandlerThreadParts): void {
  const { concurrency, timeoutMs, memoryMiB } = origin;
  let isOverMemoryLimit = false;
  let largeBytes = 0;
  const report = (report: SlotReport): void => {
    // Before the report, which makes room for more events.
    if (!isOverMemoryLimit && getHeapStatistics().external_memory > memoryMiB * MIB) {
      isOverMemoryLimit = true;
      send(port, { type: 'overMemoryLimit' });
    }
    send(port, { type: 'report', report, carried: packRecords(emittedIn(report)) });
    // In the next turn, when the calls have let go of their events.
    if (largeBytes > 0) setImmediate(noteLargeGarbage, largeBytes);
    largeBytes = 0;
  };
  const onOverdue = (): void => send(port, { type: 'overdue' });
  const slots = new Slots({ loaded, enter, table, concurrency, timeoutMs, startTimer: systemTimer, report, onOverdue });
  periodicChecks.add(TRIM_MS, () => trimCaches(port));
  watchGarbage();
  send(port, { type: 'loaded', unit: slots.unit });
  port.on('message', (message: SlotMessage | { readonly type: 'close' }) => {
    if (message.type === 'close') {
      const closed = slots.close().then(() => null, failureOf);
      return void closed.then((failure) => send(port, { type: 'closed', failure }));
    }
    if (message.type !== 'runs') return slots.take(message);
    const { flat = null, texts = null, carried = null } = message;
    const deliveries = joinTexts(flat === null ? message.deliveries : unflatten(flat), texts);
    unpackRecords(deliveries, carried);
    largeBytes += largeBytesIn(carried);
    slots.take({ ...message, deliveries, flat: null });
  });
}

function send(port: MessagePort, message: ThreadMessage): void {
  port.postMessage(message);
}

/** An idle thread must give way too, when other threads fill the container. */
function trimCaches(port: MessagePort): void {
  if (threadBudget.cachedBytes > 0) threadBudget.trim();
  if (threadBudget.evictions > 0) send(port, { type: 'evicted', count: threadBudget.evictions });
  threadBudget.evictions = 0;
}

async function loadHandler(origin: HandlerOrigin, log: PluginLog, port: MessagePort): Promise<LoadedHandler> {
  const { source, name, options, pipeline, pipelineNames, isShared, round, topic, directory, configured } = origin;
  // A pool thread is ended from outside: this signal is never aborted.
  const { signal } = sharedAbort();
  const context = { pipeline, topic, directory, log, clock: systemClock, signal, checkpoint: null };
  const relayed = relayedZnodes((own) =>
    port.postMessage({ type: 'watches', port: own } satisfies ThreadMessage, [own]),
  );
  const watches = new HandlerWatches(relayed.watch, { ...context, ...relayed });
  const { get } = watches;
  phases.handlerGet = get as GetZnode;
  const apps = refusingApps('on a pool thread: return the change from the handler, or give it threads: 0');
  const loader = new PluginLoader({ directory, apps, thread: 'handler', log, report: logPluginErrors(log) });
  await loader.loadSource(name, source);
  loader.hooks.seal();
  const recipe = loader.hooks.handler.recipeOf(name);
  if (recipe === null) throw new Error(`the plugin defines no handler ${name} on handler threads`);
  const checked = await checkOptions(recipe, options, { origin: 'configuration', key: `${pipeline}.handler.options` });
  const own = { ...context, pipelineNames, isShared, round, configured, get, cache: threadBudget.cacheAccount() };
  const handler = await watches.load((watch) => recipe.create(checked, { ...own, watch }));
  return { pipeline, round, handler, state: recipe.state ?? null, declares: recipe, clock: systemClock, get, log };
}
