/**
 * Tells the apps of the signals that end a process. A listener turns off a signal's default, so it is raised again after their stop.
 *
 *     signal                          the host listens too   otherwise
 *     SIGTERM, SIGINT                 the apps wind down     they stop, and the process ends
 *     SIGINT during that stop         the apps wind down     it ends at once
 *     SIGHUP from a closed terminal   nothing                as SIGTERM
 *     any other SIGHUP                nothing                it ends at once, as without us
 *
 * A host that listens to SIGINT and not to SIGTERM is a script with its own plan for Ctrl-C, such as finishing its queue. Its work continues.
 * If it closes its server, it expects the process to end. So the apps then wind down as soon as no work is left.
 */

import { constants } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { watchPorts } from './host-servers.ts';
import { ECHO_MS, hasTerminal, ignoreOutputErrors, isTerminalClosed, leaveClosedTerminal } from './terminal.ts';

type StopSignal = 'SIGTERM' | 'SIGINT' | 'SIGHUP';

interface Listener {
  readonly log: Log;
  /** Never rejects. */
  hasWork(): Promise<boolean>;
  windDown(signal: StopSignal, options: { readonly finishesWork: boolean }): void;
  /** Never rejects, and stops listening before it resolves. */
  stop(): Promise<void>;
}

/** A service and a process under `nohup` have no terminal to lose. Windows cannot raise SIGHUP. */
const SIGNALS: readonly StopSignal[] =
  hasTerminal() && process.platform !== 'win32' ? ['SIGTERM', 'SIGINT', 'SIGHUP'] : ['SIGTERM', 'SIGINT'];
/** `process.emit('SIGTERM')` passes no name. */
const HANDLERS = SIGNALS.map((signal) => [signal, () => onSignal(signal)] as const);

const POLL_MS = 50;
/** Work that moves from one step to the next is not counted for a moment. So an app is idle only after this many polls. */
const IDLE_POLLS = 10;

const listeners = new Set<Listener>();
let isWindingDown = false;
/** When a signal began the stop that is under way. */
let stoppingSinceMs: number | null = null;

/** @returns a function that stops listening */
export function onStopSignal(listener: Listener): () => void {
  // Our listener goes first. Node.js removes a listener that was added with `once` when it fires, and we must still count it.
  if (listeners.size === 0) for (const [signal, handler] of HANDLERS) process.prependListener(signal, handler);
  listeners.add(listener);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    stopListening();
    [isWindingDown, stoppingSinceMs] = [false, null];
  };
}

export function isShuttingDown(): boolean {
  return isWindingDown;
}

/** May come twice: NestJS removes its listener when it has shut down, and raises the signal again. */
async function onSignal(signal: StopSignal): Promise<void> {
  if (hostListensTo(signal)) {
    // Servers use SIGHUP for reloads.
    if (signal === 'SIGHUP') return;
    if (hostListensTo('SIGTERM')) windDown(signal);
    else await Promise.all(Array.from(listeners, windDownAfterWork));
    return;
  }
  if (signal === 'SIGHUP') ignoreOutputErrors();
  if (!endsAtOnce(signal)) {
    stoppingSinceMs ??= monotonicMs();
    await Promise.all(Array.from(listeners, (listener) => listener.stop()));
  }
  raise(signal);
}

function hostListensTo(signal: StopSignal): boolean {
  return process.listenerCount(signal) - passiveListeners() > 1;
}

function windDown(signal: StopSignal): void {
  isWindingDown = true;
  for (const listener of listeners) listener.windDown(signal, { finishesWork: false });
}

async function windDownAfterWork(listener: Listener): Promise<void> {
  const hasClosedPort = watchPorts();
  const end = 'until you call app.stop(), or until you have closed your server and no work is left';
  listener.log('info', `SIGINT: your program handles it, so the app keeps running ${end}`);
  let idlePolls = 0;
  while (idlePolls < IDLE_POLLS) {
    await pause(POLL_MS, undefined, { ref: false });
    idlePolls = hasClosedPort() && !(await listener.hasWork()) ? idlePolls + 1 : 0;
    if (!listeners.has(listener)) return;
  }
  isWindingDown = true;
  listener.windDown('SIGINT', { finishesWork: true });
}

function endsAtOnce(signal: StopSignal): boolean {
  if (signal === 'SIGHUP') return !isTerminalClosed();
  return signal === 'SIGINT' && stoppingSinceMs !== null && monotonicMs() - stoppingSinceMs > ECHO_MS;
}

function raise(signal: StopSignal): void {
  stopListening();
  leaveClosedTerminal();
  // Linux drops a signal for which process 1 has no handler. The code is what a shell reports for the signal.
  if (process.pid === 1) setImmediate(() => process.exit(128 + constants.signals[signal]));
  else process.kill(process.pid, signal);
}

function stopListening(): void {
  for (const [signal, handler] of HANDLERS) process.off(signal, handler);
}

/** Many packages load `signal-exit`, which also acts only if nobody else listens. Its versions 3 and 4 count their listeners here. */
function passiveListeners(): number {
  const emitters = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce((sum: number, emitter: unknown) => sum + Number(propertiesOf(emitter).count ?? 0), 0);
}
