/** Serves the admin and metrics ports of a process without replicas, so that they respond while its main thread is busy. */

import { parentPort, workerData } from 'node:worker_threads';
import { openHttpServer } from '../../../ensemble/monitoring.ts';
import { toPlainError } from '../../../kit/bus/plain-error.ts';
import type { AdminThreadData, AdminThreadMessage } from './admin-ports.ts';
import { ConnectedPages, type ProcessView } from './connected-pages.ts';

const { host, adminPort, metricsPort, view }: AdminThreadData = workerData;
const tell = (message: AdminThreadMessage): void => parentPort?.postMessage(message);
const pages = new ConnectedPages(view, {
  askReport: () => tell({ type: 'ask' }),
  warn: (text) => tell({ type: 'warn', text }),
});

parentPort?.on('message', (next: ProcessView) => pages.onView(next));
listen().then(
  () => tell({ type: 'listening' }),
  (error: unknown) => tell({ type: 'failed', error: toPlainError(error) }),
);

async function listen(): Promise<void> {
  if (adminPort !== null) await openHttpServer({ host, port: adminPort, findPage: (asked) => pages.admin(asked) });
  if (metricsPort !== null)
    await openHttpServer({ host, port: metricsPort, findPage: (asked) => pages.metrics(asked) });
}
