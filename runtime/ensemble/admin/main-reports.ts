/**
 * Asks the main thread for its report, from an admin port's thread. While the main thread is busy, its last report stands in, because a gap
 * in a series would restart the wait of every alert.
 */

import { BLOCKED_MS, blockedMainThread } from '../../../core/kit/findings/finding.ts';
import { FindingLog } from '../../../core/kit/findings/finding-log.ts';
import { monotonicMs } from '../../kit/clock.ts';
import type { LatestReport, RuntimeReport } from './metrics/runtime-report.ts';

const REPORT_WITHIN_MS = 250;

export interface MainReportsOptions {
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
    await this.untilAnswered(REPORT_WITHIN_MS);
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

  /** Asks for a report, unless a request is open. @param withinMs  default: no limit */
  untilAnswered(withinMs?: number): Promise<void> {
    if (this.#askedMs === null) {
      this.#askedMs = monotonicMs();
      this.#options.askReport();
    }
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(end);
        resolve();
      };
      const timer = withinMs === undefined ? undefined : setTimeout(end, withinMs);
      this.#waiting.add(end);
    });
  }
}
