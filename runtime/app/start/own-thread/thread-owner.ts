/** On the app's own thread: imports the module, and runs its app as any process does. The main thread says when it ends. */

import { pathToFileURL } from 'node:url';
import { failureOf } from '../../../../core/events/results/failure.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { plainFields } from '../../../../core/kit/log-fields.ts';
import { logFailure, throttledLog } from '../../../events/shared/pipeline-log.ts';
import { pipelineSeams, throttling } from '../../../events/shared/seams.ts';
import { activeSpan } from '../../../kit/active-span.ts';
import type { ControlLink } from '../../../kit/bus/control.ts';
import { importAll } from '../../../kit/default-export.ts';
import { LogThrottle } from '../../../kit/log-throttle.ts';
import { createLog, type Log, relayLog } from '../../../kit/logger.ts';
import { importingHandler } from '../../../kit/plugin-phases.ts';
import { settlesWithin } from '../../../kit/race-abort.ts';
import { RuntimeConnectionError } from '../../calls/link/http-link.ts';
import { readHandler } from '../define-app/app-config.ts';
import { type AppHost, type Definition, type OwnThread, wantsOwnThread } from '../define-app/definition.ts';
import { hostOf, parentsApp, SharedApp } from '../define-app/shared-app.ts';
import { hasWork, Shutdown } from '../define-app/shutdown.ts';
import type { JoinedRuntime } from '../join/joined-runtime.ts';
import { refusal } from './app-module.ts';
import { offerCallPort } from './call-ports.ts';
import {
  type HostNeeds,
  type MainCalls,
  type Notice,
  type StartFailure,
  type ThreadCalls,
  type ThreadData,
  toStartFailure,
} from './messages.ts';

/** As long as a handler's thread gets. */
const IMPORT_MS = 20_000;
/** The reader of the process's output may have stopped reading. */
const FLUSH_MS = 2000;

interface ImportedApp {
  readonly app: SharedApp;
  readonly definition: Definition;
}

export class ThreadOwner implements ThreadCalls, OwnThread {
  readonly #plan: ThreadData;
  readonly #main: ControlLink<MainCalls>;
  readonly #notify: (notice: Notice) => void;
  readonly #log: Log;
  readonly #rejections: PluginLog;
  readonly #stopping = new AbortController();
  /** The evaluations with `ownThread`. A module may define several apps. */
  readonly #candidates: Definition[] = [];
  #importing: Promise<ImportedApp> | null = null;
  #app: SharedApp | null = null;
  #joined: JoinedRuntime | null = null;
  #hasOwner = false;
  #needs: HostNeeds | null;
  #shutdown: Shutdown | null = null;

  constructor(plan: ThreadData, main: ControlLink<MainCalls>, notify: (notice: Notice) => void) {
    this.#plan = plan;
    this.#main = main;
    this.#notify = notify;
    this.#needs = plan.needs;
    this.#log = plan.relaysLog ? logThrough(notify) : createLog('runtime');
    const seams = pipelineSeams(this.#log);
    this.#rejections = throttledLog(seams.log, new LogThrottle(throttling(seams, this.#stopping.signal)));
  }

  adopt(given: Definition): Definition {
    const options: Definition['options'] = {
      ...given.options,
      ownThread: undefined,
      signals: false,
      signal: this.#stopping.signal,
      log: this.#log,
      onReady: (ready) => this.#main.call('onReady', ready),
      onRunning: (_, ports) => this.#main.call('onRunning', ports),
    };
    const definition = { ...given, options };
    if (wantsOwnThread(given.options)) this.#candidates.push(definition);
    return definition;
  }

  hostOf(dataDir: string, definition: Definition): AppHost {
    const { place, joinedAt } = this.#plan;
    if (dataDir !== place.dataDir) return parentsApp(dataDir, definition) ?? unknownApp(dataDir);
    this.#app = new SharedApp(definition, place, {
      joinedAt,
      onJoining: (joined) => {
        [this.#joined, this.#shutdown] = [joined, null];
        if (this.#needs !== null) this.windDown(this.#needs);
      },
      onRuntime: (runtime) => offerCallPort(runtime, this.#plan.callPorts),
      onOwner: () => {
        this.#hasOwner = true;
        this.#notify({ type: 'owner', hasTopicInMemory: this.#joined?.starting?.pipelines.hasTopicInMemory === true });
      },
      onDeleted: (cause) => this.#notify({ type: 'deleted', cause }),
      stopApp: () => {
        this.#notify({ type: 'stop' });
        // This thread ends before the stop does.
        return new Promise(() => {});
      },
    });
    return this.#app;
  }

  async join(): Promise<StartFailure | null> {
    try {
      const { app, definition } = await this.#imported();
      await app.runtimeFor(definition);
      return null;
    } catch (error) {
      return toStartFailure(error);
    }
  }

  async standBy(): Promise<void> {
    const { app, definition } = await this.#imported();
    await app.start(definition, { standby: true });
  }

  async untilLoaded(): Promise<void> {
    const { app, definition } = await this.#imported();
    await app.start(definition);
  }

  /** Handlers and plugins call the app too, so the readers and callers of both threads count. */
  windDown(needs: HostNeeds): { readonly hasCallers: boolean } {
    this.#needs = needs;
    const joined = this.#joined;
    if (joined === null) return { hasCallers: false };
    if (this.#shutdown === null) {
      const shutdown = new Shutdown(false, () => this.#needs?.hasRequests === true);
      this.#shutdown = shutdown;
      joined.windDown(() => this.#needs?.hasReaders === true || shutdown.hasReaders(joined));
    }
    return { hasCallers: this.#shutdown.hasCallers(joined) };
  }

  hasWork(): boolean {
    return this.#joined !== null && hasWork(this.#joined);
  }

  ping(): void {}

  async stop(): Promise<boolean> {
    this.#stopping.abort(new RuntimeConnectionError('CLOSED', 'the app stopped during its start'));
    try {
      return (await this.#app?.stopHere()) ?? true;
    } finally {
      await flushOutput();
    }
  }

  exit(): void {
    process.exit(0);
  }

  /** As on a handler's thread: ending it would interrupt all work for one forgotten `await`. */
  warnOfRejection(reason: unknown): void {
    const notice = { kind: 'stray', text: 'a promise was rejected, and nothing awaited it' };
    logFailure(this.#rejections, notice, failureOf(reason));
  }

  async #imported(): Promise<ImportedApp> {
    this.#importing ??= this.#inTime(importingHandler(() => this.#import()));
    const imported = await this.#importing;
    this.#stopping.signal.throwIfAborted();
    return imported;
  }

  async #inTime(importing: Promise<ImportedApp>): Promise<ImportedApp> {
    for (let wasStarting = false; !(await settlesWithin(importing, IMPORT_MS));) {
      // An awaited `app.get()` waits for the start, which may have to restore a backup.
      const isStarting = this.#app?.isRunning === true && !this.#hasOwner;
      if (!isStarting && !wasStarting) {
        const reason = `the top level of ${this.#plan.module} has not ended on the thread within ${IMPORT_MS / 1000} s`;
        throw refusal(reason, "Move what it awaits into your program's main file");
      }
      wasStarting = isStarting;
    }
    return await importing;
  }

  async #import(): Promise<ImportedApp> {
    const { module, place } = this.#plan;
    await importAll(pathToFileURL(module).href).catch((cause: unknown) => {
      throw new Error(`the app's thread cannot import ${module}: ${messageOf(cause)}`, { cause });
    });
    if (this.#candidates.length === 0) throw refusal(`importing ${module} does not call defineApp with ownThread`);
    for (const definition of this.#candidates.toReversed()) {
      const [host, app] = [await hostOf(definition), this.#app];
      if (app === null || host !== app) continue;
      // The main thread has imported the handlers' files too, so the same rules apply to their top level.
      for (const handler of definition.options.handlers ?? []) await readHandler(handler, place.directory);
      return { app, definition };
    }
    const reason = `on the thread, ${module} defines no app for data directory ${place.dataDir}`;
    throw refusal(reason, 'Let each evaluation of that module choose the same directory');
  }
}

function logThrough(notify: (notice: Notice) => void): Log {
  return relayLog(
    (...entry) => notify({ type: 'log', entry }),
    (line) =>
      notify({ type: 'line', line: { ...line, fields: line.fields && plainFields(line.fields) }, span: activeSpan() }),
  );
}

/** If this thread started another app, that one would end with it, without a stop. */
function unknownApp(dataDir: string): AppHost {
  const refuse = async (): Promise<never> => {
    throw refusal(`its thread calls another app, with data directory ${dataDir}`, 'Start that app first');
  };
  return { isRunning: false, runtimeFor: refuse, start: refuse, stop: refuse };
}

/** A thread's output passes through the main thread, and what has not left at its end is lost. */
async function flushOutput(): Promise<void> {
  const streams = [process.stdout, process.stderr].filter(({ writableLength }) => writableLength > 0);
  const written = streams.map((stream) => new Promise((resolve) => stream.write('', resolve)));
  await settlesWithin(Promise.all(written), FLUSH_MS);
}
