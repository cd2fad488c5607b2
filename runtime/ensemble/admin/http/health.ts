/**
 * `/livez` and `/readyz`, for Kubernetes' probes: whether to restart the server, and whether to send it clients. The
 * answer is 200 and `ok`, or 503 and one line with all reasons. `?verbose` lists the checks.
 */

import { blockedMainThread, type Finding, failsReadiness } from '../../../../core/kit/findings/finding.ts';
import type { LatestReport, RuntimeReport } from '../metrics/runtime-report.ts';
import type { ReplicaView } from '../replica-view.ts';

/** @typeParam View  what is looked at */
export interface HealthCheck<View> {
  readonly name: string;
  /** Why the check fails; null when it passes. */
  readonly problem: (view: View) => string | null;
}

/** By default, the only check is that the thread answers. A job may block the main thread for long, and still end. */
export const LIVE: readonly HealthCheck<unknown>[] = [{ name: 'thread', problem: () => null }];

const READY: readonly HealthCheck<ReplicaView>[] = [
  ...LIVE,
  {
    name: 'quorum',
    problem: ({ replica: { role } }) =>
      role.active
        ? null
        : role.state === 'looking'
          ? 'no quorum: looking for a leader'
          : `${role.state}, not up to date`,
  },
  { name: 'storage', problem: ({ storageProblem }) => storageProblem },
];

export const HEALTH_CHECKS: ReadonlyMap<string, readonly HealthCheck<ReplicaView>[]> = new Map([
  ['/livez', LIVE],
  ['/readyz', READY],
]);

/** A server checks these itself, because it knows better than the main thread's last report. */
const OWN_CHECKS: readonly string[] = ['no-quorum', 'not-connected'];

/** The findings that fail `/readyz`. Each generator and pipeline has a check, so that `?verbose` also lists the healthy ones. */
export function findingChecks({
  pipelines,
  findings = [],
}: Pick<RuntimeReport, 'pipelines' | 'findings'>): readonly HealthCheck<unknown>[] {
  const failing = findings.filter((one) => failsReadiness(one) && !OWN_CHECKS.includes(one.code));
  const ofPipelines = pipelines.flatMap(({ name, generator }) => {
    const own = failing.filter(({ pipeline }) => pipeline === name);
    const ofGenerator = own.find(({ code }) => code === 'generator-failing');
    const other = own.find((one) => one !== ofGenerator);
    return [
      ...(generator === 'no generator' ? [] : [checkOf(`generator of ${name}`, ofGenerator)]),
      checkOf(`pipeline ${name}`, other),
    ];
  });
  return [...ofPipelines, ...failing.flatMap((one) => (one.pipeline === undefined ? checkOf(one.code, one) : []))];
}

/** For `/livez?stuckMs=`. */
export function mainThreadCheck({ silentMs }: LatestReport, stuckMs: number): HealthCheck<unknown> {
  return checkOf('main thread', silentMs >= stuckMs ? blockedMainThread(silentMs) : undefined);
}

function checkOf(name: string, found: Finding | undefined): HealthCheck<unknown> {
  return { name, problem: () => found?.detail ?? null };
}

interface Health {
  readonly status: 200 | 503;
  readonly text: string;
}

export function health<View>(view: View, checks: readonly HealthCheck<View>[], detail: 'brief' | 'verbose'): Health {
  const results = checks.map(({ name, problem }) => ({ name, problem: problem(view) }));
  const problems = results.flatMap(({ name, problem }) => (problem === null ? [] : [`${name}: ${problem}`]));
  const verdict = problems.length === 0 ? 'ok' : `not ok: ${problems.join('; ')}`;
  const lines = results.map(({ name, problem }) => (problem === null ? `[+] ${name} ok` : `[-] ${name}: ${problem}`));
  const text = [...(detail === 'verbose' ? lines : []), verdict].join('\n');
  return { status: problems.length === 0 ? 200 : 503, text: `${text}\n` };
}
