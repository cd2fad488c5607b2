/** The requests that need the page's history: the dashboard, and the data of the charts. */

import { stateTopicOf } from '../../../core/events/operators/state-log.ts';
import { outputsOf, sideOutputsOf } from '../../../core/events/plan/config-shape.ts';
import { optional, text } from '../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered } from '../../ensemble/admin/admin-requests.ts';
import type { PipelineConfig } from '../../events/pipeline/config/pipeline-config.ts';
import type { PipelineStatus, TopicStatus } from '../../events/pipeline/status/pipeline-status.ts';
import { monotonicMs, wallMs } from '../../kit/clock.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { callMsOf } from '../processes/combined-flows.ts';
import { outlineOf, type PipelineOutline } from '../requests/process-requests.ts';
import type { Runtime, RuntimeStatus } from '../runtime.ts';
import type { FlowSeries } from './flow-history.ts';
import type { FlowSampler } from './flow-sampler.ts';
import {
  type Finding,
  findingsOfLetters,
  findingsOfPipeline,
  findingsOfProcess,
  RECENT_SAMPLES,
  type TopicFacts,
  warn,
} from './health.ts';
import { mergeCards } from './shared-cards.ts';

const LETTERS_WITHIN_MS = 3000;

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

export interface Dashboard {
  readonly timeMs: number;
  readonly pipelines: readonly PipelineCard[];
  readonly topics: readonly TopicStatus[];
  /** Those that concern no single pipeline. */
  readonly findings: readonly Finding[];
  readonly damaged: NonNullable<RuntimeStatus['damaged']>;
  /** Null with an external ensemble. */
  readonly replicas: { readonly serving: number; readonly total: number } | null;
  /** How many processes share the pipelines. */
  readonly processes: number;
}

export interface History extends FlowSeries {
  readonly timeMs: number;
}

export function dashboardRequests(sampler: FlowSampler): AdminRequestGroup<Runtime> {
  return {
    dashboard: answered('read', {}, (_, { host }) => dashboardOf(host, sampler)),
    'pipelines.history': answered(
      'read',
      { pipeline: optional(text()) },
      ({ pipeline }): History => ({ timeMs: wallMs(), ...sampler.history.series(pipeline, monotonicMs()) }),
    ),
  };
}

async function dashboardOf(host: Runtime, sampler: FlowSampler): Promise<Dashboard> {
  const asking = host.status();
  const [status, own, replies = []] = await Promise.all([
    asking,
    ownCards(host, sampler, asking).then((cards) => Promise.all(cards.map((card) => withLetters(host, card)))),
    // The status says if the ensemble is unreachable.
    host.allProcesses?.ask('others', 'cards', null).catch(() => []),
  ]);
  const others = replies.flatMap((one) =>
    one.type === 'value' ? { process: one.process.name, cards: one.value } : [],
  );
  const { cards, findings } = mergeCards(own, others);
  const silent = replies.flatMap(({ type, process }) => (type === 'value' ? [] : process.id));
  const processes = (status.processes ?? []).map((one) => (silent.includes(one.id) ? { ...one, report: null } : one));
  const serving = status.replicas.filter(({ role }) => role.active).length;
  return {
    timeMs: wallMs(),
    pipelines: cards,
    topics: status.pipelines.topics,
    findings: [...findingsOfProcess({ ...status, processes }), ...findings],
    damaged: status.damaged ?? [],
    replicas: status.connection === undefined ? { serving, total: host.state.replicas.length } : null,
    processes: Math.max(1, processes.length),
  };
}

/** For the partitions of this process, without dead letters. */
export async function ownCards(
  host: Runtime,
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

async function withLetters({ pipelines, allProcesses }: Runtime, card: PipelineCard): Promise<PipelineCard> {
  const letters =
    allProcesses === null
      ? pipelines.deadLetters(card.name)
      : await raceAbort(allProcesses.letters.list(card.name), AbortSignal.timeout(LETTERS_WITHIN_MS)).catch(() => null);
  const found =
    letters === null
      ? [warn('Dead letters unknown', 'their topic could not be read in time')]
      : findingsOfLetters(letters);
  return { ...card, letters: letters?.length ?? 0, findings: [...card.findings, ...found] };
}

interface CardParts {
  readonly flow: PipelineStatus;
  readonly config: PipelineConfig;
  readonly recent: FlowSeries;
  readonly lag: number | null;
  readonly status: TopicFacts;
}

function cardOf({ pipelines }: Runtime, { flow, config, recent, lag, status }: CardParts): PipelineCard {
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
