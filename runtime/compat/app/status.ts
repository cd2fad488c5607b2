/**
 * Makes the status of an older process a current one. Up to 0.1.0 it has no `version`. Earlier builds also lack some counts, `work`,
 * `findings`, and these optional members: `signs`, `stuckGroups` and `partitions`.
 */

import { NO_WORK } from '../../../core/events/scheduling/work.ts';
import { sumCounts } from '../../app/services/health/combined-flows.ts';
import { findingsOf } from '../../app/services/health/findings.ts';
import type { ProcessStatus } from '../../app/services/health/process-reports.ts';
import type { RuntimeStatus } from '../../app/services/health/runtime-status.ts';
import type { PipelineStatus, PipelinesStatus } from '../../pipelines/base/pipeline-status.ts';

/** Stands in for the work of a process that does not report it. It adds nothing to a sum, and `status` prints no row for it. */
export const UNKNOWN_WORK = { ...NO_WORK };
const ABSENT = { ...sumCounts([]), work: UNKNOWN_WORK };

export function currentStatus(sent: RuntimeStatus) {
  const processes = sent.processes?.map(currentProcess) ?? [];
  const facts = { version: '-', ...sent, pipelines: currentReport(sent.pipelines), processes };
  return { ...facts, findings: sent.findings ?? findingsOf(facts) };
}

/** An older process reports all its pipelines, also if we have asked for one. So find them by name. */
export function currentProcess(sent: ProcessStatus): ProcessStatus {
  return { ...sent, report: sent.report && currentReport(sent.report) };
}

function currentReport<Report extends PipelinesStatus>(sent: Report): Report {
  return { ...sent, pipelines: sent.pipelines.map(currentFlow) };
}

export function currentFlow<Flow extends PipelineStatus>(sent: Flow): Flow {
  // The first copy keeps the order of the members, which `status --json` shows.
  return { ...sent, ...ABSENT, ...sent };
}
