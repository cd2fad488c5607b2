/** The rules of the verdict (findings.ts) on progress: calls that hang, work that mostly fails, and consumer groups. */

import {
  type CallProgress,
  hangLimitMs,
  isStalled,
  UNUSUAL_FACTOR,
} from '../../../../core/events/progress/call-ends.ts';
import { countText, finding, type JudgedFinding, spanText } from '../../../../core/kit/findings/finding.ts';
import { ADVICE, type FindingCode } from '../../../../core/kit/findings/kinds.ts';
import { describeStuck, type GroupSigns, type StuckGroup } from '../../../events/topics.ts';
import type { HealthSigns } from '../../../pipelines/base/pipeline-status.ts';

const MINUTE_MS = 60_000;
const BEHIND_MS = 15 * MINUTE_MS;
const GONE_MS = 5 * MINUTE_MS;
/** Work is failing if this share of it has failed for `ms`. It has recovered after `successes` in a row. */
const FAILING = { count: 5, share: 0.9, ms: 30_000, successes: 3 };
/** Failures below this share are probably caused by their own data. */
const ISOLATED_SHARE = 0.1;
/** So is a single failure after this many successes, even if its retries have taken hours. */
const MANY_SUCCESSES = 100;

type GroupName = Pick<StuckGroup, 'group' | 'topic'>;

/** A group of `consume` that has no member. */
export interface AbsentGroup extends GroupName {
  readonly forMs: number;
  readonly lag: number;
  /** The lag after its last member had left. */
  readonly firstLag: number;
}

export interface GroupFacts {
  readonly stuckGroups?: readonly StuckGroup[];
  readonly groupSigns?: readonly GroupSigns[];
  readonly absentGroups?: readonly AbsentGroup[];
  /** Those of their topics that are in the event log. Default: all. */
  readonly logTopics?: readonly string[];
}

export function stallText({ oldest, quietMs }: CallProgress): string {
  return `no call has ended for ${spanText(quietMs)}. The oldest, for ${oldest.name}, has run for ${spanText(oldest.forMs)}`;
}

export function isMostlyFailing({ failures }: HealthSigns): boolean {
  if (failures === undefined || failures.forMs < FAILING.ms || failures.doneSince >= FAILING.successes) return false;
  const { done, failed } = failures.latest;
  return failed >= FAILING.count && failed >= FAILING.share * (done + failed);
}

/** Whether the failures are old, or few among successes. */
export function areFailuresIsolated({ failures, successes = 0 }: HealthSigns): boolean {
  if (failures === undefined) return true;
  const { done, failed } = failures.around;
  if (failed === 1) return done > 0 || successes >= MANY_SUCCESSES;
  return failed < ISOLATED_SHARE * (done + failed);
}

export function* ofGroups({
  stuckGroups = [],
  groupSigns = [],
  absentGroups = [],
  logTopics,
}: GroupFacts): Iterable<JudgedFinding> {
  const isInLog = ({ topic }: GroupName): boolean => logTopics?.includes(topic) ?? true;
  for (const stuck of stuckGroups) {
    if (stuck.error === undefined) yield* ofSlowCall(stuck, groupSigns);
    else yield ofFailedCall(stuck, isInLog(stuck));
  }
  for (const signs of groupSigns) yield* ofPace(signs);
  for (const absent of absentGroups) yield* ofAbsence(absent, isInLog(absent));
}

/** @param isInLog  `events seek` moves only the groups of the event log */
function ofFailedCall(stuck: StuckGroup, isInLog: boolean): JudgedFinding {
  const { group, topic, partition, offset } = stuck;
  const seek = isInLog
    ? `run \`threadkeeper events seek ${group} ${topic} --partition ${partition} --to ${offset + 1}\``
    : `call \`seek({ offset: ${offset + 1} }, ${partition})\` on a \`consumer\` of the group`;
  return groupFinding('consumer-failing', describeStuck(stuck), stuck, ADVICE.failingConsumer(seek));
}

function* ofAbsence(absent: AbsentGroup, isInLog: boolean): Iterable<JudgedFinding> {
  const { group, topic, forMs, lag, firstLag } = absent;
  if (forMs < GONE_MS || lag <= firstLag) return;
  const detail = `${nameOf(absent)} has had no member for ${spanText(forMs)}, and its lag has grown to ${countText(lag, 'event')}`;
  const seek = isInLog
    ? `run \`threadkeeper events seek ${group} ${topic} --to end\``
    : "call `seek('end')` on a `consumer` of it";
  yield groupFinding('consumer-gone', detail, absent, ADVICE.goneConsumer(seek));
}

/** A call that hangs holds up its key, even while the calls of other keys end. */
function* ofSlowCall(stuck: StuckGroup, signs: readonly GroupSigns[]): Iterable<JudgedFinding> {
  const { group, topic, forMs } = stuck;
  const calls = signs.filter((one) => one.group === group && one.topic === topic).flatMap((one) => one.calls ?? []);
  const isUsual = calls.some(({ longestMs }) => forMs < UNUSUAL_FACTOR * (longestMs ?? 0));
  const isQuiet = calls.some((progress) => forMs < hangLimitMs(progress));
  if (!isUsual) yield { ...groupFinding('consumer-held-up', describeStuck(stuck), stuck), isQuiet };
}

function* ofPace(signs: GroupSigns): Iterable<JudgedFinding> {
  const { calls, waiting, behindMs = 0 } = signs;
  const events = countText(waiting, 'event');
  if (calls !== undefined && isStalled(calls, waiting)) {
    const detail = `${nameOf(signs)} is ${events} behind, and ${stallText(calls)}`;
    yield groupFinding('stalled', detail, signs, ADVICE.stalledConsumer);
  } else if (behindMs >= Math.max(BEHIND_MS, 2 * (calls?.oldest.forMs ?? 0))) {
    const detail = `${nameOf(signs)} is ${events} and ${spanText(behindMs)} behind, and its backlog keeps growing`;
    yield groupFinding('backlog', detail, signs, ADVICE.slowConsumer);
  }
}

function groupFinding(code: FindingCode, detail: string, { group }: GroupName, advice?: string): JudgedFinding {
  return { ...finding(code, detail, undefined, advice), group };
}

function nameOf({ group, topic }: GroupName): string {
  return `consumer ${group} of topic ${topic}`;
}
