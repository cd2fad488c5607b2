/**
 * Picks the findings that are worth an alert. One cause often has several findings, so each subject keeps only its worst, and a
 * fault of the whole process hides the findings of its work.
 */

import { type JudgedFinding, kindOf, urgencyOf, worstFirst } from './finding.ts';

export interface Incident {
  /** A pipeline's name, `consumer GROUP`, `the process` or the like. Only a pipeline's has no space. */
  readonly subject: string;
  readonly code: string;
  readonly level: JudgedFinding['level'];
  /** At least 1. The alert rules use it to choose among the causes that a subject has had. */
  readonly urgency: number;
}

export function incidentsOf(findings: readonly JudgedFinding[]): readonly Incident[] {
  const alerting = worstFirst(findings.filter(({ isQuiet }) => !isQuiet));
  const isAllStopped = alerting.some((one) => one.level === 'bad' && subjectOf(one) === 'the process');
  const incidents = new Map<string, Incident>();
  for (const one of alerting) {
    const { code, level, pipeline, group } = one;
    const subject = subjectOf(one);
    const isEffect = isAllStopped && (pipeline ?? group) !== undefined;
    if (!isEffect && !incidents.has(subject)) incidents.set(subject, { subject, code, level, urgency: urgencyOf(one) });
  }
  return [...incidents.values()];
}

function subjectOf(found: JudgedFinding): string {
  if (found.group !== undefined) return `consumer ${found.group}`;
  return found.pipeline ?? kindOf(found)?.subject ?? 'the app';
}
