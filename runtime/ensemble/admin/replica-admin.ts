/**
 * A replica's interface for operators and monitoring: answers four-letter words, and opens the HTTP ports if there are
 * any. The code behind it is loaded when it is needed, so that replicas start faster.
 */

import { type ELDHistogram, monitorEventLoopDelay, performance } from 'node:perf_hooks';
import type { Clock } from '../../../core/ensemble/server/replica-options.ts';
import { monotonicMs, wallMs } from '../../kit/clock.ts';
import type { Log } from '../../kit/logger.ts';
import type { ClientPorts } from '../net/client-ports.ts';
import type { ReplicaHost } from '../replica/replica-host.ts';
import type { ReplicaMeters } from '../replica/replica-meters.ts';
import type { AdminPorts, ReplicaThreadData } from '../replica/thread-messages.ts';
import { historyOf } from '../storage/replica-place.ts';
import type { WordRequest } from './four-letter/word-detector.ts';
import type { HttpServer } from './http/http-server.ts';
import { LoopDelays } from './loop-delays.ts';
import type { MainReports } from './main-reports.ts';
import type { LatestReport, RuntimeReport } from './metrics/runtime-report.ts';
import type { LinkFacts, ListeningPorts, LoopGauge, ReplicaView } from './replica-view.ts';

const DELAY_RESOLUTION_MS = 20;

interface ReplicaAdminOptions {
  readonly data: ReplicaThreadData;
  readonly host: ReplicaHost;
  readonly meters: ReplicaMeters;
  readonly log: Log;
  /** Asks the main thread for a report, which arrives by `onReport`. */
  readonly askReport: () => void;
}

export class ReplicaAdmin {
  readonly #options: ReplicaAdminOptions;
  readonly #servers: HttpServer[] = [];
  #ports: ListeningPorts;
  #ticks: ELDHistogram | null = null;
  #delays: LoopDelays | null = null;
  #reports: MainReports | null = null;

  constructor(options: ReplicaAdminOptions) {
    this.#options = options;
    this.#ports = { client: options.data.clientPort ?? 0, secureClient: null, admin: null, metrics: null };
  }

  /** Opens the HTTP ports. @throws the system's error when a port is not available */
  async open({ port, securePort }: ClientPorts): Promise<Pick<AdminPorts, 'adminPort' | 'metricsPort'>> {
    this.#ports = { client: port, secureClient: securePort, admin: null, metrics: null };
    const { host, adminPort, metricsPort } = this.#options.data.admin;
    if (adminPort === null && metricsPort === null) return { adminPort, metricsPort };
    this.#ticks = monitorEventLoopDelay({ resolution: DELAY_RESOLUTION_MS });
    this.#ticks.enable();
    this.#delays = new LoopDelays(this.#ticks, DELAY_RESOLUTION_MS);
    const [{ openHttpServer }, { findAdminPage, findMetricsPage }] = await Promise.all([
      import('./http/http-server.ts'),
      import('./http/pages.ts'),
    ]);
    const view = this.#view();
    const open = async (port: number | null, findPage: typeof findAdminPage): Promise<number | null> => {
      if (port === null) return null;
      const server = await openHttpServer({ host, port, findPage: (asked) => findPage(view, asked) });
      this.#servers.push(server);
      return server.port;
    };
    const admin = await open(adminPort, findAdminPage);
    const metrics = await open(metricsPort, findMetricsPage);
    this.#ports = { ...this.#ports, admin, metrics };
    return { adminPort: admin, metricsPort: metrics };
  }

  async answerWord(request: WordRequest): Promise<Iterable<string>> {
    const { answerWord } = await import('./four-letter/words.ts');
    return answerWord(this.#view(), request, this.#options.data.settings.fourLetterWords);
  }

  onReport(report: RuntimeReport): void {
    this.#reports?.onReport(report);
  }

  async close(): Promise<void> {
    this.#ticks?.disable();
    this.#reports?.endWaits();
    await Promise.all(this.#servers.map((server) => server.close()));
  }

  #view(): ReplicaView {
    const { data, host, meters } = this.#options;
    const admin = this;
    return {
      id: data.id,
      voters: data.voters,
      observers: data.observers,
      host: data.host,
      settings: data.settings,
      reportsProcess: data.reportsProcess,
      history: data.storage.type === 'files' ? historyOf(data.storage.place) : null,
      replica: host.replica,
      meters,
      loop: this.#loop,
      get ports() {
        return admin.#ports;
      },
      get storageProblem() {
        return host.storageProblem;
      },
      get clock() {
        return now();
      },
      connections: () => host.clients.list(),
      links: () => linksOf(host),
      takeSnapshot: () => host.takeSnapshot(),
      askRuntime: () => this.#askRuntime(),
    };
  }

  get #loop(): LoopGauge {
    return { utilization: () => performance.eventLoopUtilization(), delays: this.#delays };
  }

  async #askRuntime(): Promise<LatestReport> {
    const { MainReports } = await import('./main-reports.ts');
    const { askReport, data, log } = this.#options;
    this.#reports ??= new MainReports({ askReport, warn: (text) => data.reportsProcess && log('warn', text) });
    return await this.#reports.latest();
  }
}

function now(): Clock {
  return { nowMs: monotonicMs(), wallMs: wallMs() };
}

function* linksOf(host: ReplicaHost): Generator<LinkFacts, void, undefined> {
  for (const [peer, { queuedBytes, isUp }] of host.links()) yield { peer, queuedBytes, isUp };
}
