/** Shows the findings of the process: as one verdict, as a badge for each pipeline, and as a list with reasons. */

import type { JSX } from 'preact';
import type { Dashboard, PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { Finding } from '#runtime/app/services/health/health.js';
import { Icon } from './icons.js';
import { linkTo } from './route.js';
import { Badge, countText, type Tone } from './widgets.js';

interface Verdict {
  readonly tone: Exclude<Tone, 'busy'>;
  readonly label: string;
}

/** Without those that only declare a topic. */
export function workingPipelines({ pipelines }: Dashboard): readonly PipelineCard[] {
  return pipelines.filter((one) => isReader(one) || one.outline.generator !== null);
}

export function isReader({ outline }: PipelineCard): boolean {
  return outline.handler !== null || outline.operators.length > 0;
}

/** For sorting: 0 is the worst. */
export function rankOf({ findings: [worst] }: PipelineCard): number {
  return worst === undefined ? 2 : Number(worst.level === 'warn');
}

export function summaryOf(dashboard: Dashboard): Verdict & { readonly headline: string } {
  const { pipelines, findings, damaged, replicas } = dashboard;
  const [stuck = 0, troubled = 0] = [0, 1].map((rank) => pipelines.filter((one) => rankOf(one) === rank).length);
  const total = workingPipelines(dashboard).length;
  const bad = (headline: string) => ({ tone: 'bad', label: 'Unhealthy', headline }) as const;
  const warn = (headline: string) => ({ tone: 'warn', label: 'Needs attention', headline }) as const;
  const failure = findings.find(({ level }) => level === 'bad');
  if (failure !== undefined) return bad(failure.label);
  if (stuck > 0) return bad(`${countText(stuck, 'pipeline')} ${stuck === 1 ? 'is' : 'are'} not moving`);
  if (damaged.length > 0)
    return bad(`${countText(damaged.length, 'partition')} ${damaged.length === 1 ? 'is' : 'are'} damaged`);
  if (troubled > 0) return warn(`${countText(troubled, 'pipeline')} ${troubled === 1 ? 'needs' : 'need'} attention`);
  if (findings[0] !== undefined) return warn(findings[0].label);
  if (replicas !== null && replicas.serving < replicas.total)
    return warn(`${replicas.serving} of ${replicas.total} replicas are serving`);
  const headline =
    total === 0 ? 'No pipelines are running' : total === 1 ? 'The pipeline is healthy' : 'All pipelines are healthy';
  return { tone: 'good', label: 'Healthy', headline };
}

export function verdictOf(pipeline: PipelineCard): Verdict {
  const { findings, rate, inFlight, work, generator } = pipeline;
  const [worst] = findings;
  if (worst !== undefined) return { tone: worst.level, label: worst.label };
  const isBusy = isReader(pipeline) ? rate || inFlight || work.waiting || work.running : generator === 'running';
  return isBusy ? { tone: 'good', label: 'Running' } : { tone: 'quiet', label: 'Idle' };
}

export function HealthBadge({ pipeline }: { readonly pipeline: PipelineCard }): JSX.Element {
  const { tone, label } = verdictOf(pipeline);
  return <Badge tone={tone}>{label}</Badge>;
}

export interface NamedFinding extends Finding {
  readonly pipeline?: string;
}

export function Findings({ findings }: { readonly findings: readonly NamedFinding[] }): JSX.Element | null {
  if (findings.length === 0) return null;
  return (
    <ul class="findings" aria-label="Problems">
      {findings.map(({ level, label, detail, advice, pipeline, tab, phase }, index) => (
        <li key={index} class={level}>
          <Icon name={level} />
          <p>
            {pipeline !== undefined && (
              <>
                <a href={linkTo('pipelines', { name: pipeline, tab })}>{pipeline}</a> ·{' '}
              </>
            )}
            <b>{label}:</b> {detail}
            {tab === 'problems' && pipeline !== undefined && (
              <small>
                {phase === undefined ? (
                  <a href={linkTo('pipelines', { name: pipeline, tab })}>Show these keys</a>
                ) : (
                  <a href={linkTo('runs', { pipeline, phase })}>Show these runs</a>
                )}
              </small>
            )}
            {advice !== null && <small>{advice}</small>}
          </p>
        </li>
      ))}
    </ul>
  );
}
