/** Puts what brokers have said about an app's topics into one message, so that one request to their administrator is enough. */

import type { PluginLog } from '../../../core/hooks/steps.ts';
import { PluginError } from '../../../core/kit/errors.ts';
import type { CheckedTopic } from '../base/config/check-pipelines.ts';

export interface TopicProblem {
  /** It names the topic and the reason. */
  readonly text: string;
  /** False for a missing topic that the app may never need. */
  readonly refusesStart: boolean;
  readonly propagator: CheckedTopic['propagator'];
}

const NEEDED_NOW = 'the app cannot start until you create or repair these topics:';
const NEEDED_LATER =
  'these topics are missing, and the app cannot create them when it needs them. Without a topic for dead letters, a failed event holds up its key:';

/** @throws PluginError if one of them refuses the start. Otherwise it warns */
export function reportTopicProblems(problems: readonly TopicProblem[], log: PluginLog): void {
  const now = problems.filter(({ refusesStart }) => refusesStart);
  const later = problems.filter(({ refusesStart }) => !refusesStart);
  if (now[0] === undefined) return log.warn(listOf(NEEDED_LATER, later));
  const more = later.length === 0 ? '' : `\nAlso, ${listOf(NEEDED_LATER, later)}`;
  const { plugin, name } = now[0].propagator;
  throw new PluginError(plugin, `propagator ${name}`, new Error(listOf(NEEDED_NOW, now) + more));
}

function listOf(heading: string, problems: readonly TopicProblem[]): string {
  // Each pipeline reports a topic that all of them share.
  const texts = new Set(problems.map(({ text }) => text).sort());
  return [heading, ...texts].join('\n  - ');
}
