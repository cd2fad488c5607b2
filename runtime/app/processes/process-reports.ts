/**
 * How processes ask each other how they are, through the ensemble alone: none needs to reach another.
 *
 *     /threadkeeper/status             setting it asks all processes; its version is the number of the question
 *     /threadkeeper/status/<process>   the last answer, and the question that it answers; goes with the process
 */

import type { PluginHealth } from '../../../core/hooks/plugin-hooks.ts';
import { isOutcome } from '../../../core/kit/errors.ts';
import type { Client } from '../../client/client.ts';
import { ChildrenCache } from '../../client/recipes/children-cache.ts';
import { persist } from '../../client/recipes/persist.ts';
import type { PipelinesStatus } from '../../events/pipeline/status/pipeline-status.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { ConfigCondition } from '../live-config/live-config.ts';
import { type ProcessFacts, parseObject } from './process-facts.ts';

export const QUESTION_PATH = '/threadkeeper/status';
const NO_REPORT: ProcessReport = Object.freeze({
  pipelines: [],
  topics: [],
  lags: {},
  config: { number: 0, problem: null },
  plugins: [],
});
/** How long to wait for answers. */
const ANSWER_WITHIN_MS = 3000;

export interface ProcessReport extends PipelinesStatus {
  /** The lag of each pipeline, or null if its propagator cannot tell. */
  readonly lags: Readonly<Record<string, number | null>>;
  readonly config: ConfigCondition;
  readonly plugins: readonly PluginHealth[];
}

/** A process and its report. */
export interface ProcessStatus extends ProcessFacts {
  /** Null if it did not respond in time. */
  readonly report: ProcessReport | null;
}

/** Answers the question of this number. */
export async function answer(client: Client, name: string, question: number, report: unknown): Promise<void> {
  const path = `${QUESTION_PATH}/${name}`;
  const write = async (data: string): Promise<void> => {
    try {
      await client.setData(path, data);
    } catch (error) {
      if (!isOutcome(error, 'NO_NODE')) throw error;
      await client.create(path, data, { mode: 'ephemeral' });
    }
  };
  await persist(client, () => write(JSON.stringify({ question, report })));
}

/**
 * Asks all processes and waits for their answers.
 * @param listed  returns the current processes
 * @throws a timeout if the ensemble cannot be reached
 */
export async function askAll(client: Client, listed: () => readonly ProcessFacts[]): Promise<readonly ProcessStatus[]> {
  const late = AbortSignal.timeout(ANSWER_WITHIN_MS);
  const { version } = await persist(client, () => client.setData(QUESTION_PATH, null, { signal: late }), late);
  const answers = new ChildrenCache(client, QUESTION_PATH);
  const reportOf = ({ name }: ProcessFacts): ProcessReport | null => {
    const { question, report } = parseObject(answers.get(name)?.data ?? null);
    // Written by another process, whose version may lack some fields.
    return typeof question === 'number' && question >= version ? { ...NO_REPORT, ...(report as object) } : null;
  };
  const all = new Promise<void>((resolve, reject) => {
    const look = (): void => {
      if (listed().every((facts) => reportOf(facts) !== null)) resolve();
    };
    answers.events$.subscribe({ next: look, error: reject, complete: resolve });
  });
  try {
    await Promise.all([answers.start(), raceAbort(all, late)]);
  } catch (error) {
    if (!late.aborted) throw error;
  } finally {
    await answers.close();
  }
  return listed().map((facts) => ({ ...facts, report: reportOf(facts) }));
}
