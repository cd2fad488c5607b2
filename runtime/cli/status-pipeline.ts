/** `threadkeeper status NAME`: the part of a status that concerns one pipeline. */

import { handlerPipelineOf } from '../../core/events/plan/config-shape.ts';
import { countText } from '../../core/kit/findings/finding.ts';
import type { RuntimeStatus } from '../app/services/health/runtime-status.ts';
import type { PipelineStatus, PipelinesStatus } from '../pipelines/base/pipeline-status.ts';
import { UsageError } from './base/asking.ts';
import { printable } from './base/printing.ts';
import { wrapped, wrappedTable } from './base/wrapping.ts';
import {
  flowsOf,
  formatDuplicates,
  formatFlows,
  formatHealth,
  formatMemory,
  fullStatus,
  withoutFindings,
} from './status.ts';

/** @param width  Infinity wraps nothing @throws UsageError for an unknown name */
export function formatPipeline(sent: RuntimeStatus, name: string, width: number): string {
  const status = fullStatus(statusOfPipeline(sent, name));
  const [verdict, ...health] = formatHealth(status);
  const { memory, topics } = status.pipelines;
  const details = [...formatFlows(flowsOf(status)), ...formatMemory(memory), ...formatDuplicates(topics)];
  const others = fullStatus(sent).findings.length - status.findings.length;
  return [
    `${name}: ${verdict}`,
    ...health.map((text) => wrapped(text, width)),
    ...withoutFindings(details, status).map((text) => wrapped(wrappedTable(text, width), width)),
    ...(others === 0 ? [] : ['', `threadkeeper status lists ${countText(others, 'finding')} of other pipelines`]),
  ].join('\n');
}

/**
 * Leaves out the other pipelines, with their topics, findings and notices. What concerns the whole process stays, because a full disk
 * holds up this pipeline too.
 * @throws UsageError for an unknown name
 */
export function statusOfPipeline(sent: RuntimeStatus, name: string): RuntimeStatus {
  const status = fullStatus(sent);
  const reports = [status.pipelines, ...status.processes.flatMap(({ report }) => report ?? [])];
  const flows = reports.flatMap(({ pipelines }) => pipelines);
  // A pipeline that no process runs may still have a finding.
  const inFindings = status.findings.flatMap(({ pipeline }) => pipeline ?? []);
  if (!flows.some((flow) => flow.name === name) && !inFindings.includes(name)) {
    const known = new Set([...flowsOf(status).map((flow) => flow.name), ...inFindings]);
    throw new UsageError(`there is no pipeline ${printable(name)} (pipelines: ${[...known].join(', ') || 'none'})`);
  }

  const isOwn = (pipeline: string): boolean => pipeline === name || pipeline === handlerPipelineOf(name);
  const topics = new Set(flows.filter((flow) => isOwn(flow.name)).flatMap(topicsOf));
  const concernsIt = ({ pipeline, topic }: { readonly pipeline?: string; readonly topic?: string }): boolean =>
    pipeline === undefined ? topic === undefined || topics.has(topic) : isOwn(pipeline);
  const narrowed = <Report extends PipelinesStatus>(report: Report): Report => ({
    ...report,
    pipelines: report.pipelines.filter((flow) => isOwn(flow.name)),
    topics: report.topics.filter((topic) => topics.has(topic.name)),
  });
  return {
    ...sent,
    findings: status.findings.filter(concernsIt),
    ...(sent.notices && { notices: sent.notices.filter(concernsIt) }),
    pipelines: narrowed(sent.pipelines),
    ...(sent.processes && {
      processes: sent.processes.map((one) => ({ ...one, report: one.report && narrowed(one.report) })),
    }),
  };
}

function topicsOf({ topic, steps = [] }: PipelineStatus): readonly string[] {
  return [topic, ...steps.flatMap((step) => step.topic ?? [])];
}
