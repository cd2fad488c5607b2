/**
 * Tells the apps of SIGTERM. If the host listens too, it leads the shutdown, and they only wind down. Otherwise they stop, and the
 * signal is raised again, because a listener turns off its default, which ends the process.
 */

import { propertiesOf } from '../../../core/kit/properties.ts';

/** What a shell reports for a process that SIGTERM has ended. */
const EXIT_CODE = 143;

interface Listener {
  windDown(): void;
  /** Never rejects, and stops listening before it resolves. */
  stop(): Promise<void>;
}

const listeners = new Set<Listener>();
let isWindingDown = false;

/** @returns a function that stops listening */
export function onSigterm(listener: Listener): () => void {
  // First, so that it still sees the listeners that were added with `once`.
  if (listeners.size === 0) process.prependListener('SIGTERM', onSignal);
  listeners.add(listener);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    process.off('SIGTERM', onSignal);
    isWindingDown = false;
  };
}

export function isShuttingDown(): boolean {
  return isWindingDown;
}

/** May come twice: NestJS removes its listener when it has shut down, and raises the signal again. */
async function onSignal(): Promise<void> {
  if (process.listenerCount('SIGTERM') - passiveListeners() > 1) {
    isWindingDown = true;
    for (const listener of listeners) listener.windDown();
    return;
  }
  await Promise.all(Array.from(listeners, (listener) => listener.stop()));
  // Linux drops a signal for which process 1 has no handler.
  if (process.pid === 1) setImmediate(() => process.exit(EXIT_CODE));
  else process.kill(process.pid, 'SIGTERM');
}

/** Many packages load `signal-exit`, which also acts only if nobody else listens. Its versions 3 and 4 count their listeners here. */
function passiveListeners(): number {
  const emitters = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce((sum: number, emitter: unknown) => sum + Number(propertiesOf(emitter).count ?? 0), 0);
}
