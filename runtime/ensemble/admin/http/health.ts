/**
 * `/livez` and `/readyz`, for Kubernetes' probes: whether to restart the server, and whether to send it clients. The
 * answer is 200 and `ok`, or 503 and one line with all reasons. `?verbose` lists the checks.
 */

import type { RuntimeReport } from '../metrics/runtime-report.ts';
import type { ReplicaView } from '../replica-view.ts';

/** @typeParam View  what is looked at */
export interface HealthCheck<View> {
  readonly name: string;
  /** Why the check fails; null when it passes. */
  readonly problem: (view: View) => string | null;
}

/** The only check is that the thread answers, because a restart helps with nothing else. */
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

/** The other causes pass by themselves, and keeping clients away would not help. */
const LASTING_STALLS: readonly string[] = ['source-failed', 'no-room', 'internal-error'];

/** One for each generator and one for each pipeline; none if the main thread did not answer in time. */
export function pipelineChecks(runtime: Pick<RuntimeReport, 'pipelines'> | null): readonly HealthCheck<unknown>[] {
  return (runtime?.pipelines ?? []).flatMap(({ name, generator, generatorProblem, stall }) => [
    ...(generator === 'no generator'
      ? []
      : [{ name: `generator of ${name}`, problem: () => (generator === 'failing' ? generatorProblem : null) }]),
    {
      name: `pipeline ${name}`,
      problem: () => (stall !== null && LASTING_STALLS.includes(stall.cause) ? stall.detail : null),
    },
  ]);
}

/** One for each partition whose damage keeps a pipeline from its state. That lasts until an operator acts. */
export function stateChecks(runtime: Pick<RuntimeReport, 'eventLog'> | null): readonly HealthCheck<unknown>[] {
  return (runtime?.eventLog?.damaged ?? []).flatMap(({ topic, partition, stateProblem }) =>
    stateProblem === undefined ? [] : { name: `state in ${topic}/${partition}`, problem: () => stateProblem },
  );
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
