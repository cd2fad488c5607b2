/** What the main thread and the app's thread tell each other. The app's calls are not among it: see call-ports.ts. */

import type { MessagePort } from 'node:worker_threads';
import { ConfigError, type ConfigProblem, EnsembleError, PluginError } from '../../../../core/kit/errors.ts';
import type { SpanIds } from '../../../kit/active-span.ts';
import { fromPlainError, type PlainError, toPlainError } from '../../../kit/bus/plain-error.ts';
import { DirectoryInUseError } from '../../../kit/files/storage-errors.ts';
import type { Log, LogLine } from '../../../kit/logger.ts';
import type { RunningPorts } from '../../assembly/parts/part.ts';
import { RuntimeConnectionError } from '../../calls/link/http-link.ts';
import type { Place } from '../define-app/definition.ts';
import type { ReadyReport } from '../start-runtime.ts';

export interface ThreadPlan {
  /** The path of the module that defines the app. */
  readonly module: string;
  readonly place: Place;
  /** The folder in which the main thread looks for the owner's socket. */
  readonly joinedAt: string;
  /** Without the option `log`, the thread writes to the console itself. */
  readonly relaysLog: boolean;
  /** Set if the process is already shutting down. */
  readonly needs: HostNeeds | null;
  /** For the finding `thread-died`. Its time is by `machineMs`, which all threads share. */
  readonly lastDeath: { readonly cause: string; readonly atMs: number } | null;
}

export interface ThreadData extends ThreadPlan {
  /** The main thread's build. Every release must keep this field. */
  readonly release: string | undefined;
  /** Tells kit/library.ts to use the main thread's code cache. */
  readonly isAppThread: true;
  readonly argv: readonly string[];
  readonly threadCalls: MessagePort;
  readonly mainCalls: MessagePort;
  /** The thread posts a port here for each runtime that it starts. */
  readonly callPorts: MessagePort;
  readonly halt: HaltLine;
}

/** How the main thread halts the app's thread before an exit. See thread-process.ts. */
export interface HaltLine {
  readonly port: MessagePort;
  /** Its one element is 1 while the thread can safely be ended. */
  readonly isHalted: Int32Array;
}

/** What the host waits for during a shutdown. See define-app/shutdown.ts. */
export interface HostNeeds {
  readonly hasReaders: boolean;
  readonly hasRequests: boolean;
}

/** What the main thread calls. */
export interface ThreadCalls {
  /** Resolves once the thread is the owner or a guest. */
  join(): Promise<StartFailure | null>;
  standBy(): Promise<void>;
  untilLoaded(): Promise<void>;
  /** Called again and again until the stop. */
  windDown(needs: HostNeeds): { readonly hasCallers: boolean };
  hasWork(): boolean;
  ping(): void;
  stop(): Promise<boolean>;
  /** Unlike `terminate`, it runs the listeners of `exit`, which save V8's code and may flush your logger. */
  exit(): void;
}

/** What the app's thread calls, and waits for. */
export interface MainCalls extends AppCallbacks {
  /** Resolves with the next chunk of the process's input, or with null at its end. */
  readStdin(): Promise<Uint8Array | string | null>;
}

/** The options of `defineApp` that run on the main thread. */
export interface AppCallbacks {
  onReady(ready: ReadyReport): Promise<void>;
  onRunning(ports: RunningPorts): Promise<void>;
}

/** These use the worker's own port, which Node.js empties before it reports the exit. So a thread's last lines arrive. */
export type Notice =
  | { readonly type: 'log'; readonly entry: Parameters<Log> }
  | { readonly type: 'line'; readonly line: LogLine; readonly span: SpanIds | undefined }
  /** This thread or another process now takes calls. */
  | { readonly type: 'owner'; readonly hasTopicInMemory: boolean }
  | { readonly type: 'deleted'; readonly cause: string }
  /** The whole process must end at once. */
  | { readonly type: 'exit process'; readonly cause: string }
  /** A handler or a plugin has called `app.stop()`. */
  | { readonly type: 'stop' };

export interface StartFailure {
  readonly error: PlainError;
  readonly problems?: readonly ConfigProblem[];
}

/** Programs tell the errors of a start apart with `instanceof`. */
const CLASSES = {
  ConfigError,
  DirectoryInUseError,
  EnsembleError,
  PluginError,
  RangeError,
  RuntimeConnectionError,
  SyntaxError,
  TypeError,
};

export function toStartFailure(error: unknown): StartFailure {
  return { error: toPlainError(error), ...(error instanceof ConfigError && { problems: error.problems }) };
}

export function fromStartFailure({ error, ...fields }: StartFailure): Error {
  const [, { prototype } = Error] = Object.entries(CLASSES).find(([name]) => name === error.name) ?? [];
  return Object.setPrototypeOf(Object.assign(fromPlainError(error), fields), prototype);
}
