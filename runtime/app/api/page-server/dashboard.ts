/** The requests that only the page sends: the dashboard, the data of the charts, and the reading of a typed time. */

import { optional, text } from '../../../../core/kit/fields.ts';
import type { Finding } from '../../../../core/kit/findings/finding.ts';
import type { Notice } from '../../../../core/kit/findings/notice.ts';
import { parseTime, timeAgo } from '../../../../core/kit/written-time.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { TopicStatus } from '../../../pipelines/base/pipeline-status.ts';
import { DEAD_LETTERS_MAX } from '../../../pipelines/event-path/dead-letters/dead-letters.ts';
import type { Runtime, RuntimeStatus } from '../../assembly/runtime.ts';
import type { FlowSeries } from '../../services/health/flow-history.ts';
import type { FlowSampler } from '../../services/health/flow-sampler.ts';
import { linked, ownCards, type PipelineCard } from '../../services/health/pipeline-cards.ts';
import { mergeCard } from './shared-cards.ts';

export type { PipelineCard };

const LETTERS_WITHIN_MS = 3000;

export interface Dashboard {
  readonly version: RuntimeStatus['version'];
  readonly timeMs: number;
  readonly pipelines: readonly PipelineCard[];
  readonly topics: readonly TopicStatus[];
  /** Those that concern none of these pipelines. */
  readonly findings: readonly Finding[];
  readonly notices?: readonly Notice[];
  readonly damaged: NonNullable<RuntimeStatus['damaged']>;
  /** Null with an external ensemble. */
  readonly replicas: { readonly serving: number; readonly total: number } | null;
  /** How many processes share the pipelines. */
  readonly processes: number;
  /** Whether the port refuses changes. */
  readonly isReadOnly: boolean;
}

export interface History extends FlowSeries {
  readonly timeMs: number;
  /** Here, a queue counts its jobs or steps that have succeeded, instead of its events. */
  readonly progress: Pick<FlowSeries, 'handled' | 'callMs'>;
}

export function dashboardRequests(sampler: FlowSampler, { readOnly = false } = {}): AdminRequestGroup<Runtime> {
  return {
    dashboard: answered(
      'read',
      {},
      async (_, { host }): Promise<Dashboard> => ({ ...(await dashboardOf(host, sampler)), isReadOnly: readOnly }),
    ),
    /** A form takes the same times and ages as the command line. */
    'time.parse': answered('read', { text: optional(text()) }, ({ text: typed }) =>
      typed === null ? null : Math.floor(timeAgo(typed, wallMs()) ?? parseTime(typed)),
    ),
    'pipelines.history': answered('read', { pipeline: optional(text()) }, ({ pipeline }): History => {
      const { handled, callMs } = sampler.progress.series(pipeline, monotonicMs());
      return { timeMs: wallMs(), ...sampler.history.series(pipeline, monotonicMs()), progress: { handled, callMs } };
    }),
  };
}

async function dashboardOf(host: Runtime, sampler: FlowSampler): Promise<Omit<Dashboard, 'isReadOnly'>> {
  const asking = host.status();
  const [status, own, others = []] = await Promise.all([
    asking,
    ownCards(host, sampler, asking).then((cards) => Promise.all(cards.map((card) => withLetters(host, card)))),
    // The status says if the ensemble is unreachable.
    host.allProcesses?.gather('cards', null).then((all) => all.flat()),
  ]);
  const { findings = [], notices = [], processes = [] } = status;
  const cards = own.map((card) => {
    const merged = mergeCard(card, others);
    return {
      ...merged,
      findings: findings.flatMap((one) => (one.pipeline === card.name ? linked(one, merged) : [])),
      notices: notices.filter(({ pipeline }) => pipeline === card.name),
    };
  });
  const serving = status.replicas.filter(({ role }) => role.active).length;
  return {
    version: status.version,
    timeMs: wallMs(),
    pipelines: cards,
    topics: status.pipelines.topics,
    findings: findings.filter(({ pipeline }) => !cards.some(({ name }) => name === pipeline)),
    notices: notices.filter(({ pipeline }) => !cards.some(({ name }) => name === pipeline)),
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
  // The list has only the newest ones, and its topic may be slow. The count can lag behind another process's repair.
  const counted = Math.max(0, card.work.failed - (card.problemKeys ?? 0));
  const isListed =
    letters !== null && (allProcesses === null ? letters.length >= counted : letters.length < DEAD_LETTERS_MAX);
  return { ...card, letters: isListed ? letters.length : Math.max(counted, letters?.length ?? 0) };
}
