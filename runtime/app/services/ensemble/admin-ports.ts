/** The main thread's side of admin-thread.ts: starts that thread, and reports to it when it asks. */

import { messageOf } from '../../../../core/kit/errors.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import { fromPlainError, type PlainError } from '../../../kit/bus/plain-error.ts';
import type { Log } from '../../../kit/logger.ts';
import { moduleUrl } from '../../../kit/own-files.ts';
import { startThread } from '../../../kit/thread-entry.ts';
import type { ProcessView } from './connected-pages.ts';

export interface AdminThreadData extends Pick<EnsembleConfig, 'host' | 'adminPort' | 'metricsPort'> {
  readonly view: ProcessView;
}

export type AdminThreadMessage =
  | { readonly type: 'listening' | 'ask' }
  | { readonly type: 'failed'; readonly error: PlainError }
  | { readonly type: 'warn'; readonly text: string };

/**
 * @returns a function that closes the ports
 * @throws the system's error (EADDRINUSE, EACCES …) if a port cannot be opened; then all are closed
 */
export async function openAdminPorts(
  { adminPort, metricsPort, adminHost, host }: EnsembleConfig,
  view: () => ProcessView,
  log: Log,
): Promise<() => Promise<unknown>> {
  const worker = startThread(moduleUrl('./admin-thread.ts', import.meta.url), {
    name: 'admin',
    workerData: { host: adminHost ?? host, adminPort, metricsPort, view: view() } satisfies AdminThreadData,
    flags: [],
  });
  try {
    await new Promise<void>((resolve, reject) => {
      worker.once('error', reject).on('message', (message: AdminThreadMessage) => {
        if (message.type === 'ask') worker.postMessage(view());
        else if (message.type === 'warn') log('warn', message.text);
        else if (message.type === 'failed') reject(fromPlainError(message.error));
        else resolve();
      });
    });
  } catch (error) {
    await worker.terminate();
    throw error;
  }
  worker.on('error', (error) =>
    log('error', `the admin port is closed, because its thread has failed: ${messageOf(error)}`),
  );
  // The connection to the ensemble keeps the process alive.
  worker.unref();
  return () => worker.terminate();
}
