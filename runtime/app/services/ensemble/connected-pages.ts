/** HTTP pages of a process without replicas: health and metrics, served by its main thread. */

import { findingChecks, type HealthCheck, LIVE } from '../../../ensemble/admin/http/health.ts';
import { type HttpServer, openHttpServer } from '../../../ensemble/admin/http/http-server.ts';
import { healthPage, type Page, type PageRequest } from '../../../ensemble/admin/http/pages.ts';
import {
  connectedFamilies,
  formatFamily,
  PROMETHEUS_CONTENT_TYPE,
} from '../../../ensemble/admin/metrics/prometheus.ts';
import { NO_PIPELINES, type PipelinesReport } from '../../../ensemble/admin/metrics/runtime-report.ts';
import type { EnsembleConfig } from '../../../ensemble/replica/ensemble-config.ts';
import { type Connection, describeConnection } from './connection.ts';

interface ProcessView {
  readonly connection: Connection;
  readonly pipelines: PipelinesReport;
}

const CONNECTED: HealthCheck<ProcessView> = {
  name: 'ensemble',
  problem: ({ connection }) => (connection.server === null ? describeConnection(connection) : null),
};

/**
 * A rolling deploy stops an old process once a new one is ready. So the new process reports ready only when it can take partitions
 * (E356).
 */
function startCheck(): HealthCheck<ProcessView> {
  // Once the check has passed, it stays passed. A reload may load a store in all processes at once, and must not take them all out of
  // service.
  let hasPassed = false;
  const problem = ({ pipelines: report }: ProcessView): string | null => {
    if (report === NO_PIPELINES) return 'the pipelines are starting';
    const loading = report.pipelines.filter(({ partitions }) => partitions?.loadedShare !== undefined);
    hasPassed ||= loading.length === 0;
    return hasPassed ? null : `it is loading the keys of ${loading.map(({ name }) => name).join(', ')}`;
  };
  return { name: 'start', problem };
}

/** @throws the system's error (EADDRINUSE, EACCES …) if a port cannot be opened; then all are closed */
export async function openConnectedPages(
  { adminPort, metricsPort, adminHost, host: ownHost }: EnsembleConfig,
  view: () => ProcessView,
): Promise<readonly HttpServer[]> {
  const host = adminHost ?? ownHost;
  const servers: HttpServer[] = [];
  try {
    if (adminPort !== null) {
      const started = startCheck();
      const findPage = async (asked: PageRequest) => adminPage(view(), started, asked);
      servers.push(await openHttpServer({ host, port: adminPort, findPage }));
    }
    if (metricsPort !== null) {
      const findPage = async (asked: PageRequest) => metricsPage(view(), asked);
      servers.push(await openHttpServer({ host, port: metricsPort, findPage }));
    }
    return servers;
  } catch (error) {
    await Promise.all(servers.map((server) => server.close()));
    throw error;
  }
}

function adminPage(view: ProcessView, started: HealthCheck<ProcessView>, request: PageRequest): Page | null {
  if (request.method !== 'GET') return null;
  if (request.path === '/livez') return healthPage(view, LIVE, request);
  if (request.path !== '/readyz') return metricsPage(view, request);
  // This port is the web process's own, and not one that it has taken over from a worker. It can still store work, so it stays ready.
  const checks = findingChecks(view.pipelines).filter(({ name }) => name !== 'no-worker');
  return healthPage(view, [...LIVE, CONNECTED, started, ...checks], request);
}

function metricsPage({ connection, pipelines }: ProcessView, { path, method }: PageRequest): Page | null {
  if (path !== '/metrics' || method !== 'GET') return null;
  const families = [...connectedFamilies(pipelines, connection.server !== null)];
  const body = families.filter(({ samples }) => samples.length > 0).map(formatFamily);
  return { status: 200, headers: { 'content-type': PROMETHEUS_CONTENT_TYPE }, body };
}
