/** What the page shows of each pipeline in one process. */

import { inputsOf, outputsOf, sideOutputsOf } from '../../../../core/events/plan/config-shape.ts';
import { definedSteps } from '../../../../core/events/plan/outline.ts';
import type { KeptTableOutline } from '../../../../core/events/state/kept-values.ts';
import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { Finding } from '../../../../core/kit/findings/finding.ts';
import type { FindingCode } from '../../../../core/kit/findings/kinds.ts';
import type { Notice } from '../../../../core/kit/findings/notice.ts';
import { splitTableName } from '../../../../core/kit/table-names.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { PipelineConfig } from '../../../pipelines/base/config/pipeline-config.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';
import { callMsOf } from './combined-flows.ts';
import type { FlowSeries } from './flow-history.ts';
import { type FlowSampler, withoutBookkeeping } from './flow-sampler.ts';
import { findingsOfPipeline } from './pipeline-findings.ts';
import type { PipelinesHost } from './pipelines-host.ts';
import type { RuntimeStatus } from './runtime-status.ts';

/** The samples of the last ten seconds. */
const RATE_SAMPLES = 2;

/** A finding, with the place where the page lists its events or keys. */
export interface LinkedFinding extends Finding {
  /** A tab of the pipeline's view. */
  readonly tab?: 'retrying' | 'parked' | 'failed' | 'problems';
  /** A phase in the list of runs. */
  readonly phase?: 'held' | 'failed';
  /** The name of a `keep`. */
  readonly table?: string;
}

const LINKS: Readonly<Record<string, Pick<LinkedFinding, 'tab' | 'phase'>>> = {
  'target-away': { tab: 'retrying' },
  'partition-blocked': { tab: 'parked' },
  'letters-wait': { tab: 'parked' },
  parked: { tab: 'parked' },
  'dead-letters': { tab: 'failed' },
  'problem-keys': { tab: 'problems' },
  'runs-failed': { tab: 'problems', phase: 'failed' },
  'held-runs': { tab: 'problems', phase: 'held' },
} as const satisfies Partial<Record<FindingCode, object>>;

export function linked(found: Finding, { retrying, signs }: PipelineStatus): LinkedFinding {
  const table = found.code === 'lacks-past' ? signs?.lacksPast?.[0]?.tables[0] : undefined;
  if (table !== undefined) return { ...found, table: splitTableName(table)[1] };
  // That tab lists only events, and not tasks.
  const listsRetries = retrying > 0 && (found.code === 'retrying' || found.code === 'attempts-failing');
  return { ...found, ...(listsRetries ? { tab: 'retrying' } : LINKS[found.code]) };
}

/** The plugins of a pipeline's steps, for the graph. */
export interface PipelineOutline {
  readonly name: string;
  readonly topic: string;
  readonly generator: string | null;
  readonly operators: readonly string[];
  readonly handler: string | null;
  readonly to: string | null;
  /** Set if it is from `definePipeline`. */
  readonly isDefined?: true;
}

export interface PipelineCard extends PipelineStatus {
  readonly outline: PipelineOutline;
  /** The topics that its configuration names as outputs, and those that it has emitted to since the start. */
  readonly outputs: readonly string[];
  /** The topics that its generator merges. Absent without `merge`. */
  readonly inputs?: readonly string[];
  readonly hasState: boolean;
  /** One for each `keep`. Absent without any. */
  readonly tables?: readonly KeptTableOutline[];
  /** The time per call, also of tasks and steps. */
  readonly callMs: number | null;
  /** Null: unknown, or it has neither a handler nor operators. */
  readonly lag: number | null;
  /** Events handled per second in the last ten seconds; null: there is no sample. */
  readonly rate: number | null;
  /** Only for a job or a workflow: the same figures for its jobs or steps that have succeeded, instead of its events. */
  readonly progress?: Pick<PipelineCard, 'handled' | 'rate' | 'callMs'>;
  /** Dead letters that were neither redriven nor discarded. */
  readonly letters: number;
  readonly findings: readonly LinkedFinding[];
  /** Only the dashboard has them. */
  readonly notices?: readonly Notice[];
}

/** For the partitions of this process, without the count of dead letters. */
export async function ownCards(
  host: PipelinesHost,
  sampler: FlowSampler,
  asking?: Promise<RuntimeStatus>,
): Promise<readonly PipelineCard[]> {
  sampler.start(host);
  const lags = await sampler.lags(host);
  const status = (await asking) ?? { pipelines: host.pipelines.status() };
  return status.pipelines.pipelines.flatMap((flow) => {
    const config = host.pipelines.config.pipelines.find(({ name }) => name === flow.name);
    if (config === undefined) return []; // a reload adds or removes it
    const recent = sampler.history.series(flow.name, monotonicMs(), RATE_SAMPLES);
    const card = cardOf(host, {
      flow: { ...flow, work: sampler.workOf(flow) },
      config,
      recent,
      lag: lags.get(flow.name) ?? null,
    });
    return flow.signs?.runNoun === undefined ? card : { ...card, progress: progressOf(host, sampler, flow) };
  });
}

function progressOf(host: PipelinesHost, sampler: FlowSampler, flow: PipelineStatus) {
  const own = withoutBookkeeping(host, flow);
  const recent = sampler.progress.series(flow.name, monotonicMs(), RATE_SAMPLES);
  return { handled: own.handled, rate: rateOf(recent), callMs: callMsOf(own) };
}

function rateOf({ handled }: FlowSeries): number | null {
  const rates = handled.filter((rate) => rate !== null);
  return rates.length === 0 ? null : rates.reduce((sum, rate) => sum + rate) / rates.length;
}

interface CardParts {
  readonly flow: PipelineStatus;
  readonly config: PipelineConfig;
  readonly recent: FlowSeries;
  readonly lag: number | null;
}

function cardOf({ pipelines }: PipelinesHost, { flow, config, recent, lag }: CardParts): PipelineCard {
  const tables = pipelines.services.keyStates.get(flow.name)?.tables;
  const { name } = flow;
  // A stream's topics are in its code, and not in its options.
  const shape = (definedSteps(config) && pipelines.declared.find((one) => one.name === name)) ?? config;
  const configured = [...outputsOf(shape), ...sideOutputsOf(shape), config.handling.deadLetter ?? []].flat();
  const outputs = new Set([...configured.map(({ topic }) => topic), ...pipelines.services.topics.emittedTo(name)]);
  outputs.delete(stateTopicOf(config.storedName));
  const inputs = pipelines.declared.flatMap((one) => (one.name === name ? inputsOf(one) : []));
  return {
    ...flow,
    outline: outlineOf(config),
    outputs: [...outputs].sort(),
    ...(inputs.length > 0 && { inputs }),
    hasState: tables !== undefined && (tables.length === 0 || tables.some((table) => table.name === '')),
    ...(tables !== undefined && tables.length > 0 && { tables }),
    lag,
    callMs: callMsOf(flow),
    rate: rateOf(recent),
    letters: 0,
    findings: findingsOfPipeline(flow).map((found) => linked(found, flow)),
  };
}

export function outlineOf(pipeline: PipelineConfig): PipelineOutline {
  const { name, topic, generator, operators, handler, to } = pipeline;
  const steps = definedSteps(pipeline);
  return {
    name,
    topic,
    generator: steps !== null && generator?.use === operators[0]?.use ? 'merge' : (generator?.use ?? null),
    operators: steps ?? operators.map(({ use }) => use),
    handler: handler?.use ?? null,
    to,
    ...(steps !== null && { isDefined: true }),
  };
}
