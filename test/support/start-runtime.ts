/**
 * `start` as programs have it, but its replicas live on threads that an earlier runtime of this process has left: to boot three takes a second of processor time, which most claims are not about.
 */
import type { Runtime, StartOptions } from '../../runtime/app/index.ts';
import { openOn } from '../../runtime/app/start/start-runtime.ts';
import { ENSEMBLE_DEFAULTS } from '../../runtime/ensemble/replica/ensemble-config.ts';
import { SpareThreads } from '../../runtime/testing/start.ts';

const spareThreads = new SpareThreads();

export async function start(options: StartOptions): Promise<Runtime> {
  const { inMemory = false, replicas = ENSEMBLE_DEFAULTS.replicas } = options.config?.ensemble ?? {};
  const threads = spareThreads.take(replicas, inMemory ? 'memory' : 'files');
  try {
    const { runtime, begun } = await openOn(threads, options);
    await begun;
    return runtime;
  } catch (error) {
    await threads.close();
    throw error;
  }
}
