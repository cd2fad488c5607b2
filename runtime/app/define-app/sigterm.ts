/**
 * Stops the apps at SIGTERM. A listener turns off the signal's default, which ends the process. So the signal is raised again
 * afterwards, unless the program has a listener of its own.
 */

import { propertiesOf } from '../../../core/kit/properties.ts';

const stops = new Set<() => Promise<void>>();

/** @param stop  never rejects, and calls the returned function before it resolves @returns a function that stops listening */
export function onSigterm(stop: () => Promise<void>): () => void {
  // First, so that it still sees the listeners that were added with `once`.
  if (stops.size === 0) process.prependListener('SIGTERM', onSignal);
  stops.add(stop);
  return () => {
    if (stops.delete(stop) && stops.size === 0) process.off('SIGTERM', onSignal);
  };
}

/** Also called during the stop: NestJS removes its listener when it has shut down, and raises the signal again. */
async function onSignal(): Promise<void> {
  const isAlone = process.listenerCount('SIGTERM') - passiveListeners() <= 1;
  await Promise.all(Array.from(stops, (stop) => stop()));
  if (isAlone) process.kill(process.pid, 'SIGTERM');
}

/** Many packages load `signal-exit`, which also acts only if nobody else listens. Its versions 3 and 4 count their listeners here. */
function passiveListeners(): number {
  const emitters = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce((sum: number, emitter: unknown) => sum + Number(propertiesOf(emitter).count ?? 0), 0);
}
