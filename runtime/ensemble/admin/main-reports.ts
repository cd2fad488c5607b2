/**
 * Asks the main thread for its report, on a replica's thread. While the main thread is busy, its last report stands in, because a gap
 * in a series would restart the wait of every alert.
 */

import { BLOCKED_MS, blockedMainThread } from '../../../core/kit/findings/finding.ts';
import { FindingLog } from '../../../core/kit/findings/finding-log.ts';
import { monotonicMs } from '../../kit/clock.ts';
import type { LatestReport, RuntimeReport } from './metrics/runtime-report.ts';

const REPORT_WITHIN_MS = 250;

interface MainReportsOptions {
  /** The response arrives by `onReport`. */
  readonly askReport: () => void;
  readonly warn: (text: string) => void;
}

export class MainReports {
  readonly #options: MainReportsOptions;
  readonly #waiting = new Set<() => void>();
  readonly #findingLog = new FindingLog();
  #last: RuntimeReport = { replicas: [], pipelines: [], topics: [] };
  #reportedMs = monotonicMs();
  /** Null unless a request is open. The report's age cannot show a block, because it also grows while nobody asks. */
  #askedMs: number | null = null;

  constructor(options: MainReportsOptions) {
    this.#options = options;
  }

  async latest(): Promise<LatestReport> {
    if (this.#askedMs === null) {
      this.#askedMs = monotonicMs();
      this.#options.askReport();
    }
    await this.#untilReported();
    const nowMs = monotonicMs();
    const silentMs = nowMs - (this.#askedMs ?? nowMs);
    const blocked = silentMs >= BLOCKED_MS ? [blockedMainThread(silentMs)] : [];
    for (const line of this.#findingLog.update(blocked, nowMs)) this.#options.warn(line);
    const findings = [...blocked, ...(this.#last.findings ?? [])];
    return { ...this.#last, findings, ageMs: nowMs - this.#reportedMs, silentMs };
  }

  onReport(report: RuntimeReport): void {
    this.#last = report;
    this.#reportedMs = monotonicMs();
    this.#askedMs = null;
    this.endWaits();
  }

  endWaits(): void {
    for (const end of this.#waiting) end();
  }

  #untilReported(): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(end);
        resolve();
      };
      const timer = setTimeout(end, REPORT_WITHIN_MS);
      this.#waiting.add(end);
    });
  }
}
