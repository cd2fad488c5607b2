/** What a process tells the others about its status. */

import type { PluginHealth } from '../../../../core/hooks/plugin-hooks.ts';
import type { GroupSigns, StuckGroup } from '../../../events/topics.ts';
import { phases, type ThreadDeath } from '../../../kit/plugin-phases.ts';
import type { PipelinesStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { ConfigCondition, LiveConfig } from '../../config/live/live-config.ts';
import type { ProcessFacts } from './process-facts.ts';

export const CRASH_LOOP = { starts: 3, ms: 15 * 60_000 };

/** A start after a crash. */
export interface Crash {
  readonly agoMs: number;
  /** The pipelines and consumers whose calls were running, or had just begun. Unknown for the first crash. */
  readonly running: readonly string[];
}

/** What the runtime's other parts add to the report of its pipelines. */
export interface ProcessSigns {
  readonly stuckGroups: readonly StuckGroup[];
  readonly groupSigns: readonly GroupSigns[];
  readonly crashes: readonly Crash[] | undefined;
}

export interface ProcessReport extends PipelinesStatus {
  /** The lag of each pipeline, or null if its propagator cannot tell. */
  readonly lags: Readonly<Record<string, number | null>>;
  readonly config: ConfigCondition;
  readonly plugins: readonly PluginHealth[];
  /** @internal */
  readonly stuckGroups?: readonly StuckGroup[];
  /** @internal */
  readonly groupSigns?: readonly GroupSigns[];
  /** @internal */
  readonly crashes?: readonly Crash[] | undefined;
  /** @internal */
  readonly threadDeath?: ThreadDeath | undefined;
}

/** A process and its report. */
export interface ProcessStatus extends ProcessFacts {
  /** Null if it did not respond in time. */
  readonly report: ProcessReport | null;
}

export async function reportOf(
  pipelines: Pipelines,
  liveConfig: Pick<LiveConfig, 'condition'>,
): Promise<ProcessReport> {
  const status = pipelines.status();
  const lags = await Promise.all(
    status.pipelines.map(async ({ name }) => [name, await pipelines.lag(name).catch(() => null)] as const),
  );
  return {
    ...status,
    lags: Object.fromEntries(lags),
    config: liveConfig.condition,
    plugins: await pipelines.health(),
    ...(phases.lastDeath && { threadDeath: phases.lastDeath() }),
  };
}

/** A report with only the status of one pipeline, if this process has it. */
export function reportOfOne(
  pipelines: Pipelines,
  liveConfig: Pick<LiveConfig, 'condition'>,
  name: string,
): ProcessReport {
  const own = pipelines.config.pipelines.some((one) => one.name === name) ? [pipelines.statusOf(name)] : [];
  return { pipelines: own, topics: [], lags: {}, config: liveConfig.condition, plugins: [] };
}
