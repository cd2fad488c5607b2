/** HTTP pages of a process without replicas: health and metrics, from the last report of its main thread. */

import {
  connectedFamilies,
  findingChecks,
  formatFamily,
  type HealthCheck,
  healthPage,
  LIVE,
  MainReports,
  type MainReportsOptions,
  type Page,
  type PageRequest,
  PROMETHEUS_CONTENT_TYPE,
  stuckPage,
} from '../../../ensemble/monitoring.ts';
import { NO_PIPELINES, type PipelinesReport } from '../../../ensemble/replicas.ts';
import { type Connection, describeConnection } from './connection.ts';

export interface ProcessView {
  readonly connection: Connection;
  /** Null while they are starting. */
  readonly pipelines: PipelinesReport | null;
}

const CONNECTED: HealthCheck<ProcessView> = {
  name: 'ensemble',
  problem: ({ connection }) => (connection.server === null ? describeConnection(connection) : null),
};

export class ConnectedPages {
  readonly #reports: MainReports;
  readonly #started = startCheck();
  #view: ProcessView;

  constructor(view: ProcessView, options: MainReportsOptions) {
    this.#view = view;
    this.#reports = new MainReports(options);
  }

  onView(view: ProcessView): void {
    this.#view = view;
    this.#reports.onReport({ replicas: [], ...(view.pipelines ?? NO_PIPELINES) });
  }

  async admin(request: PageRequest): Promise<Page | null> {
    if (request.method !== 'GET') return null;
    if (request.path === '/livez') return await this.#liveness(request);
    if (request.path !== '/readyz') return await this.metrics(request);
    // This port is the web process's own, and not one that it has taken over from a worker. It can still store work, so it stays ready.
    const checks = findingChecks(await this.#reports.latest()).filter(({ name }) => name !== 'no-worker');
    return healthPage(this.#view, [...LIVE, CONNECTED, this.#started, ...checks], request);
  }

  async metrics({ path, method }: PageRequest): Promise<Page | null> {
    if (path !== '/metrics' || method !== 'GET') return null;
    const families = [...connectedFamilies(await this.#reports.latest(), this.#view.connection.server !== null)];
    const body = families.filter(({ samples }) => samples.length > 0).map(formatFamily);
    return { status: 200, headers: { 'content-type': PROMETHEUS_CONTENT_TYPE }, body };
  }

  /** Without `stuckMs`, it waits for the main thread: existing probes rely on their timeout to restart a blocked process. */
  async #liveness(request: PageRequest): Promise<Page> {
    if (request.query.has('stuckMs')) return stuckPage(await this.#reports.latest(), request);
    await this.#reports.untilAnswered();
    return healthPage(null, LIVE, request);
  }
}

/**
 * A rolling deploy stops an old process once a new one is ready. So the new process reports ready only when it can take partitions
 * (E356).
 */
function startCheck(): HealthCheck<ProcessView> {
  // Once the check has passed, it stays passed. A reload may load a store in all processes at once, and must not take them all out of
  // service.
  let hasPassed = false;
  const problem = ({ pipelines: report }: ProcessView): string | null => {
    if (report === null) return 'the pipelines are starting';
    const loading = report.pipelines.filter(({ partitions }) => partitions?.loadedShare !== undefined);
    hasPassed ||= loading.length === 0;
    return hasPassed ? null : `it is loading the keys of ${loading.map(({ name }) => name).join(', ')}`;
  };
  return { name: 'start', problem };
}
