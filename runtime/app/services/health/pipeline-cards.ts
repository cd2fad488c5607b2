/** What the page shows of each pipeline in one process. */

import { stateTopicOf } from '../../../../core/events/operators/state-log.ts';
import { outputsOf, sideOutputsOf } from '../../../../core/events/plan/config-shape.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { PipelineConfig } from '../../../pipelines/base/config/pipeline-config.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';
import { callMsOf } from './combined-flows.ts';
import type { FlowSeries } from './flow-history.ts';
import type { FlowSampler } from './flow-sampler.ts';
import { type Finding, findingsOfPipeline, RECENT_SAMPLES, type TopicFacts } from './health.ts';
import type { PipelinesHost } from './pipelines-host.ts';

/** The plugins of a pipeline's steps, for the graph. */
export interface PipelineOutline {
  readonly name: string;
  readonly topic: string;
  readonly generator: string | null;
  readonly operators: readonly string[];
  readonly handler: string | null;
  readonly to: string | null;
}

export interface PipelineCard extends PipelineStatus {
  readonly outline: PipelineOutline;
  /** The topics that its configuration names as outputs, and those that it has emitted to since the start. */
  readonly outputs: readonly string[];
  readonly hasState: boolean;
  /** The time per call, also of tasks and steps. */
  readonly callMs: number | null;
  /** Null: unknown, or it has neither a handler nor operators. */
  readonly lag: number | null;
  /** Events handled per second in the last ten seconds; null: there is no sample. */
  readonly rate: number | null;
  /** Dead letters that were neither redriven nor discarded, up to 1,000. */
  readonly letters: number;
  readonly findings: readonly Finding[];
}

/** For the partitions of this process, without dead letters. */
export async function ownCards(
  host: PipelinesHost,
  sampler: FlowSampler,
  asking?: Promise<TopicFacts>,
): Promise<readonly PipelineCard[]> {
  sampler.start(host);
  const lags = await sampler.lags(host);
  const status = (await asking) ?? { pipelines: host.pipelines.status() };
  return status.pipelines.pipelines.flatMap((flow) => {
    const config = host.pipelines.config.pipelines.find(({ name }) => name === flow.name);
    if (config === undefined) return []; // a reload adds or removes it
    const recent = sampler.history.series(flow.name, monotonicMs(), RECENT_SAMPLES);
    return cardOf(host, {
      flow: { ...flow, work: sampler.workOf(flow) },
      config,
      recent,
      lag: lags.get(flow.name) ?? null,
      status,
    });
  });
}

interface CardParts {
  readonly flow: PipelineStatus;
  readonly config: PipelineConfig;
  readonly recent: FlowSeries;
  readonly lag: number | null;
  readonly status: TopicFacts;
}

function cardOf({ pipelines }: PipelinesHost, { flow, config, recent, lag, status }: CardParts): PipelineCard {
  const { name } = flow;
  const [retry] = flow.retrying === 0 ? [] : pipelines.unfinished(name, { kind: 'retrying', limit: 1 });
  const configured = [...outputsOf(config), ...sideOutputsOf(config), config.handling.deadLetter ?? []].flat();
  const outputs = new Set([...configured.map(({ topic }) => topic), ...pipelines.emittedTo(name)]);
  outputs.delete(stateTopicOf(config.storedName));
  const rates = recent.handled.slice(-2).filter((rate) => rate !== null);
  return {
    ...flow,
    outline: outlineOf(config),
    outputs: [...outputs].sort(),
    hasState: pipelines.hasState(name),
    lag,
    callMs: callMsOf(flow),
    rate: rates.length === 0 ? null : rates.reduce((sum, rate) => sum + rate) / rates.length,
    letters: 0,
    findings: findingsOfPipeline({ ...flow, failure: retry?.failure ?? null, recent }, status),
  };
}

export function outlineOf({ name, topic, generator, operators, handler, to }: PipelineConfig): PipelineOutline {
  return {
    name,
    topic,
    generator: generator?.use ?? null,
    operators: operators.map(({ use }) => use),
    handler: handler?.use ?? null,
    to,
  };
}
