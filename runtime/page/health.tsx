/** Shows the findings of the process: as one verdict, as a badge for each pipeline, and as a list with reasons. */

import type { JSX } from 'preact';
import type { Dashboard, PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { LinkedFinding } from '#runtime/app/services/health/pipeline-cards.js';
import { Icon } from './icons.js';
import { linkTo } from './route.js';
import { Badge, countText, type Tone } from './widgets.js';

interface Verdict {
  readonly tone: Exclude<Tone, 'busy'>;
  readonly label: string;
}

const STATES = { paused: 'Paused', draining: 'Draining', drained: 'Drained', closed: 'Stopped' };

/** Without those that only declare a topic. */
export function workingPipelines({ pipelines }: Dashboard): readonly PipelineCard[] {
  return pipelines.filter((one) => isReader(one) || one.outline.generator !== null);
}

export function isReader({ outline }: PipelineCard): boolean {
  return outline.handler !== null || outline.operators.length > 0;
}

/** A merge has one too: the events of its inputs that it has not passed on. */
export function hasBacklog(pipeline: PipelineCard): boolean {
  return isReader(pipeline) || pipeline.inputs !== undefined;
}

export function isQueue({ signs }: PipelineCard): boolean {
  return signs?.runNoun !== undefined;
}

/** The user's own work: a queue's jobs or steps, or a handler's events. */
export function progressOf(pipeline: PipelineCard): NonNullable<PipelineCard['progress']> {
  return pipeline.progress ?? pipeline;
}

/** What `progressOf` counts in these pipelines, such as `events and jobs`. */
export function nounOf(pipelines: readonly PipelineCard[]): string {
  const nouns = pipelines.filter(isReader).map(({ progress, signs }) => {
    if (progress === undefined) return 'events';
    return signs?.runNoun === 'job' ? 'jobs' : 'steps';
  });
  return new Intl.ListFormat('en-GB').format(new Set(nouns.sort()));
}

/** For sorting: 0 is the worst. */
export function rankOf({ findings: [worst] }: PipelineCard): number {
  return worst === undefined ? 2 : Number(worst.level === 'warn');
}

export function summaryOf(dashboard: Dashboard): Verdict & { readonly headline: string } {
  const { pipelines, findings } = dashboard;
  const [stuck = 0, troubled = 0] = [0, 1].map((rank) => pipelines.filter((one) => rankOf(one) === rank).length);
  const total = workingPipelines(dashboard).length;
  const bad = (headline: string) => ({ tone: 'bad', label: 'Unhealthy', headline }) as const;
  const warn = (headline: string) => ({ tone: 'warn', label: 'Needs attention', headline }) as const;
  const failure = findings.find(({ level }) => level === 'bad');
  if (failure !== undefined) return bad(failure.label);
  if (stuck > 0) return bad(`${countText(stuck, 'pipeline')} ${stuck === 1 ? 'is' : 'are'} not moving`);
  if (troubled > 0) return warn(`${countText(troubled, 'pipeline')} ${troubled === 1 ? 'needs' : 'need'} attention`);
  if (findings[0] !== undefined) return warn(findings[0].label);
  const headline =
    total === 0 ? 'No pipelines are running' : total === 1 ? 'The pipeline is healthy' : 'All pipelines are healthy';
  return { tone: 'good', label: 'Healthy', headline };
}

export function verdictOf(pipeline: PipelineCard): Verdict {
  const { findings, rate, inFlight, work, generator, state, tasks } = pipeline;
  const [worst] = findings;
  if (worst !== undefined) return { tone: worst.level, label: worst.label };
  if (state !== 'running') return { tone: 'quiet', label: STATES[state] };
  if (tasks?.isPaused) return { tone: 'quiet', label: pipeline.signs?.runNoun === 'job' ? 'Paused' : 'Tasks paused' };
  const isBusy = isReader(pipeline) ? rate || inFlight || work.waiting || work.running : generator === 'running';
  if (isBusy) return { tone: 'good', label: 'Running' };
  const isHeld = pipeline.eventTime?.some(({ heldBy }) => heldBy !== null && heldBy !== 'events');
  return { tone: 'quiet', label: isHeld ? 'Time is held' : 'Idle' };
}

export function HealthBadge({ pipeline }: { readonly pipeline: PipelineCard }): JSX.Element {
  const { tone, label } = verdictOf(pipeline);
  return <Badge tone={tone}>{label}</Badge>;
}

interface FindingsProps {
  readonly findings: readonly LinkedFinding[];
  /** These pipelines get a link. The others run elsewhere or nowhere, or their view is open already. */
  readonly linkable?: readonly PipelineCard[] | undefined;
}

export function Findings({ findings, linkable = [] }: FindingsProps): JSX.Element | null {
  if (findings.length === 0) return null;
  return (
    <ul class="findings" aria-label="Problems">
      {findings.map((finding, index) => (
        <FindingItem key={index} {...finding} hasLinks={linkable.some(({ name }) => name === finding.pipeline)} />
      ))}
    </ul>
  );
}

export function Advice({ text }: { readonly text: string }): JSX.Element {
  return <small>{text.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))}</small>;
}

function FindingItem(finding: LinkedFinding & { readonly hasLinks: boolean }): JSX.Element {
  const { code, level, label, detail, advice, pipeline, tab, phase, table, hasLinks } = finding;
  const view = linkTo('pipelines', { name: pipeline, tab, table });
  return (
    <li class={level}>
      <Icon name={level} />
      <p>
        {pipeline !== undefined && <>{hasLinks ? <a href={view}>{pipeline}</a> : pipeline} · </>}
        <b>{label}:</b> {detail} <span class="quiet nowrap">({code})</span>
        <Advice text={advice} />
        {tab === 'problems' && hasLinks && (
          <small>
            {phase === undefined ? (
              <a href={view}>Show these keys</a>
            ) : (
              <a href={linkTo('runs', { pipeline, phase })}>Show these runs</a>
            )}
          </small>
        )}
      </p>
    </li>
  );
}
