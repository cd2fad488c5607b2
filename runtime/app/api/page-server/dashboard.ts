/** The requests that need the page's history: the dashboard, and the data of the charts. */

import { optional, text } from '../../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered } from '../../../ensemble/admin/admin-requests.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { TopicStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { Runtime, RuntimeStatus } from '../../assembly/runtime.ts';
import type { FlowSeries } from '../../services/health/flow-history.ts';
import type { FlowSampler } from '../../services/health/flow-sampler.ts';
import { type Finding, findingsOfLetters, findingsOfProcess, warn } from '../../services/health/health.ts';
import { ownCards, type PipelineCard } from '../../services/health/pipeline-cards.ts';
import { mergeCards } from './shared-cards.ts';

export type { PipelineCard };

const LETTERS_WITHIN_MS = 3000;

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
