/** HTTP pages of a process without replicas: health and metrics, served by its main thread. */

import { type HealthCheck, LIVE, pipelineChecks } from '../ensemble/admin/http/health.ts';
import { type HttpServer, openHttpServer } from '../ensemble/admin/http/http-server.ts';
import { healthPage, type Page, type PageRequest } from '../ensemble/admin/http/pages.ts';
import { connectedFamilies, formatFamily, PROMETHEUS_CONTENT_TYPE } from '../ensemble/admin/metrics/prometheus.ts';
import type { PipelinesReport } from '../ensemble/admin/metrics/runtime-report.ts';
import type { EnsembleConfig } from '../ensemble/replica/ensemble-config.ts';
import { type Connection, describeConnection } from './connection.ts';

interface ProcessView {
  readonly connection: Connection;
  readonly pipelines: PipelinesReport;
}

const CONNECTED: HealthCheck<ProcessView> = {
  name: 'ensemble',
  problem: ({ connection }) => (connection.server === null ? describeConnection(connection) : null),
};

/** @throws the system's error (EADDRINUSE, EACCES …) if a port cannot be opened; then all are closed */
export async function openConnectedPages(
  { adminPort, metricsPort, adminHost, host: ownHost }: EnsembleConfig,
  view: () => ProcessView,
): Promise<readonly HttpServer[]> {
  const host = adminHost ?? ownHost;
  const servers: HttpServer[] = [];
  try {
    if (adminPort !== null) {
      servers.push(await openHttpServer({ host, port: adminPort, findPage: async (asked) => findPage(view(), asked) }));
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

function findPage(view: ProcessView, request: PageRequest): Page | null {
  if (request.method !== 'GET') return null;
  if (request.path === '/livez') return healthPage(view, LIVE, request);
  if (request.path !== '/readyz') return metricsPage(view, request);
  return healthPage(view, [...LIVE, CONNECTED, ...pipelineChecks(view.pipelines)], request);
}

function metricsPage({ connection, pipelines }: ProcessView, { path, method }: PageRequest): Page | null {
  if (path !== '/metrics' || method !== 'GET') return null;
  const families = [...connectedFamilies(pipelines, connection.server !== null)];
  const body = families.filter(({ samples }) => samples.length > 0).map(formatFamily);
  return { status: 200, headers: { 'content-type': PROMETHEUS_CONTENT_TYPE }, body };
}
