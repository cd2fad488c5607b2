/**
 * Tells the apps of the signals that end a process. A listener turns off a signal's default, so it is raised again after their stop.
 *
 *     signal                          the host listens too   otherwise
 *     SIGTERM, SIGINT                 the apps wind down     they stop, and the process ends
 *     SIGINT during that stop         the apps wind down     it ends at once
 *     SIGHUP from a closed terminal   nothing                as SIGTERM
 *     any other SIGHUP                nothing                it ends at once, as without us
 *
 * For a host that listens to SIGINT and not to SIGTERM, see after-ctrl-c.ts.
 */

import { constants } from 'node:os';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { type InterruptedApp, untilHostIsDone } from './after-ctrl-c.ts';
import { ECHO_MS, hasTerminal, ignoreOutputErrors, isTerminalClosed, leaveClosedTerminal } from './terminal.ts';

type StopSignal = 'SIGTERM' | 'SIGINT' | 'SIGHUP';

interface Listener extends InterruptedApp {
  windDown(signal: StopSignal, options: { readonly finishesWork: boolean }): void;
  /** Never rejects, and stops listening before it resolves. */
  stop(): Promise<void>;
}

/** A service and a process under `nohup` have no terminal to lose. Windows cannot raise SIGHUP. */
const SIGNALS: readonly StopSignal[] =
  hasTerminal() && process.platform !== 'win32' ? ['SIGTERM', 'SIGINT', 'SIGHUP'] : ['SIGTERM', 'SIGINT'];
/** `process.emit('SIGTERM')` passes no name. */
const HANDLERS = SIGNALS.map((signal) => [signal, () => onSignal(signal)] as const);

const listeners = new Set<Listener>();
let isWindingDown = false;
let waitsForHost = false;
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
    else await endWithHost();
    return;
  }
  if (signal === 'SIGHUP') ignoreOutputErrors();
  if (!endsAtOnce(signal)) {
    stoppingSinceMs ??= monotonicMs();
    await stopAll();
  }
  raise(signal);
}

function hostListensTo(signal: StopSignal): boolean {
  return process.listenerCount(signal) - passiveListeners() > 1;
}

function windDown(signal: StopSignal, finishesWork = false): void {
  isWindingDown = listeners.size > 0;
  for (const listener of listeners) listener.windDown(signal, { finishesWork });
}

async function stopAll(): Promise<void> {
  await Promise.all(Array.from(listeners, (listener) => listener.stop()));
}

async function endWithHost(): Promise<void> {
  if (waitsForHost) return;
  waitsForHost = true;
  const ending = await untilHostIsDone(listeners);
  waitsForHost = false;
  if (ending === 'wind down') windDown('SIGINT', true);
  if (ending === 'stop') await stopAll();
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
