/** The part of the verdict (findings.ts) that judges one pipeline in one process. If you change a limit, also change its text in kinds.ts. */

import { commandsFor } from '../../../../core/events/backfill/step-notes.ts';
import { hangLimitMs, isStalled } from '../../../../core/events/progress/call-ends.ts';
import type { FailureStreak } from '../../../../core/events/scheduling/failure-streaks.ts';
import { NO_WORK, sumWork } from '../../../../core/events/scheduling/work.ts';
import {
  countText,
  type Finding,
  finding,
  type JudgedFinding,
  shownFinding,
  spanText,
  worstFirst,
} from '../../../../core/kit/findings/finding.ts';
import { ADVICE, FINDING_KINDS, type FindingCode } from '../../../../core/kit/findings/kinds.ts';
import {
  generatorStall,
  type LargeState,
  type PipelineStatus,
  RECENT_FAILURES,
} from '../../../pipelines/base/pipeline-status.ts';
import { areFailuresIsolated, isMostlyFailing, stallText } from './progress-findings.ts';

const MINUTE_MS = 60_000;
/** Some failures among successes are ordinary. */
const STREAK_MIN_MS = 10_000;
/** If no retry waits, the failures must have gone on for `spanMs`, and they count for `recentMs`. */
const OUTAGE = { attempts: 5, spanMs: 30_000, recentMs: 5 * MINUTE_MS };
/** This is less than the alert waits, so a job that succeeds at its second attempt raises none, however long its backoff is. */
const SINGLE_FAILURE_MS = 2 * MINUTE_MS;
const BACKLOG = { ageMs: MINUTE_MS, totalMs: 15 * MINUTE_MS };
const OVERDUE_MS = 5 * MINUTE_MS;
const TIMERS_LATE_MS = 30_000;

const MORE_HEAP = 'To gain time, raise `--max-old-space-size`, and the memory of the process.';
const LARGE_STATES = {
  operators: {
    state: 'the state of its operators',
    why: 'its topic is in memory',
    advice: `Give the pipeline \`"propagator": "log"\`, which keeps that state on disk. The change drops the present state, so publish its events again. Or keep less, with shorter windows or times to live.`,
  },
  pinned: {
    state: 'the state of its operators',
    why: 'it has values that JSON would change',
    advice: `Let your operator store only plain JSON, and restart the process. ${MORE_HEAP}`,
  },
  'no-copy': {
    state: 'the state of its operators',
    why: 'its copy on disk cannot be used',
    advice: `Fix the error of that copy, which is in the log. ${MORE_HEAP}`,
  },
  keys: {
    state: 'the state of its keys',
    why: 'it has no store on disk',
    advice:
      'Raise the limit that the message names, or delete the state that you no longer need. With the propagator `log` or `kafka` and a data directory, keys are on disk.',
  },
} as const satisfies Record<LargeState['of'], object>;

interface Particulars {
  /** Replaces the advice of the finding's kind. */
  readonly advice?: string | undefined;
  readonly isQuiet?: boolean;
}

type Problems = Iterable<readonly [code: FindingCode, detail: string, particulars?: Particulars]>;

/** The worst first. */
export function findingsOfPipeline(reported: PipelineStatus): readonly Finding[] {
  return judgePipeline(reported).map(shownFinding);
}

export function judgePipeline(reported: PipelineStatus): readonly JudgedFinding[] {
  // A process of an early release reports no `work`.
  const flow = { ...reported, work: reported.work ?? NO_WORK };
  const ofProgress = isPaused(flow) ? [ofPause] : [ofCalls, ofAttempts, ofOutcomes, ofSchedules, ofBacklogs];
  const problems = [
    ofStall,
    ofGenerator,
    ofQuietSource,
    ofStreams,
    ofRetention,
    ofLargeState,
    ofLimits,
    ofFailedEvents,
    ofKeys,
    ...ofProgress,
  ].flatMap((rule) => [...rule(flow)]);
  return worstFirst(
    problems.map(([code, detail, { advice, isQuiet = false } = {}]) => ({
      ...finding(code, detail, flow.name, advice),
      isQuiet,
    })),
  );
}

export function isPaused({ state, tasks }: PipelineStatus): boolean {
  return state === 'paused' || state === 'drained' || tasks?.isPaused === true;
}

/** Busy slots alone are no finding. `ofCalls` finds out whether their calls hang. */
function* ofStall({ stall, signs: { heldBecause } = {} }: PipelineStatus): Problems {
  if (heldBecause !== undefined) yield ['loading', `it is blocked: ${heldBecause}`, { advice: ADVICE.heldDeploy }];
  // A held pipeline reports that as its stall too.
  if (heldBecause !== undefined && stall?.cause === 'loading') return;
  if (stall && stall.cause !== 'slots-busy') yield [stall.cause, stall.detail];
}

function* ofGenerator({ generator, generatorProblem, stall }: PipelineStatus): Problems {
  if (generator === 'failing') yield ['generator-failing', generatorProblem ?? 'it creates no events'];
  if (generator === 'degraded') yield ['generator-degraded', generatorProblem ?? 'it reports a problem'];
  // A pipeline has only one stall, and that of its handler comes first.
  const { detail } = generatorStall(generatorProblem);
  if (generator === 'failed' && stall?.detail !== detail) yield ['source-failed', detail];
}

function* ofQuietSource({ generator, signs: { source } = {} }: PipelineStatus): Problems {
  if (source === undefined) return;
  if (generator === 'ended') yield ['generator-ended', 'its generator has ended, so no more events come'];
  const isAlive = generator === 'running' || generator === 'degraded';
  if (isAlive && source.quietMs >= source.limitMs)
    yield ['generator-quiet', `its generator has given no event for ${spanText(source.quietMs)}`];
}

function* ofCalls(flow: PipelineStatus): Problems {
  const stalled = stalledCalls(flow);
  if (stalled !== undefined) yield ['stalled', `${waitText(flow)}, and ${stallText(stalled)}`];
}

function stalledCalls({ signs, work }: PipelineStatus) {
  return signs?.calls?.find((progress) => isStalled(progress, work.waiting));
}

/** Unlike `ofAttempts`, this counts errors that are never retried, such as a `NonRetryableError` for a revoked token. */
function* ofOutcomes(flow: PipelineStatus): Problems {
  const { signs = {}, work, problemKeys = 0, skipped } = flow;
  const { failures, runNoun = 'event', failedRuns, letterError, setAside = 0 } = signs;
  // Values that a step has set aside have their own finding, with the right advice.
  const isRepaired = failedRuns === undefined && work.failed - setAside <= problemKeys && skipped === 0;
  if (failures === undefined || isRepaired || !isMostlyFailing(signs)) return;
  if ([...ofAttempts(flow)].some(([code]) => code === 'attempts-failing')) return;
  const { done, failed } = failures.latest;
  const detail = `${failed} of the last ${countText(done + failed, runNoun)} have failed${lastError(failedRuns?.error ?? letterError)}`;
  yield ['work-failing', detail, { advice: `${FINDING_KINDS['work-failing'].advice} ${repairOf(flow)}` }];
}

function repairOf({ signs, work, problemKeys = 0, eventTime, steps }: PipelineStatus): string {
  if (signs?.failedRuns !== undefined) return signs.isVersioned ? ADVICE.failedVersionedRuns : ADVICE.failedRuns;
  return work.failed > problemKeys ? redriveAdvice(eventTime, steps) : ADVICE.skipped;
}

/** A reprocess deletes state and repeats external calls, so only a pipeline that can discard late events is advised of one. */
function redriveAdvice(eventTime: PipelineStatus['eventTime'], steps: PipelineStatus['steps']): string {
  return eventTime === undefined ? ADVICE.deadLetters : ADVICE.timedDeadLetters(steps);
}

function* ofStreams({ name, signs = {} }: PipelineStatus): Problems {
  const { unfinishedBackfill: tables } = signs;
  if (tables !== undefined) {
    const detail = `a backfill was interrupted in its switch, so ${tables.join(', ')} may have old values beside new ones`;
    yield [
      'backfill-unfinished',
      detail,
      {
        advice: `The worker repeats it by itself. If its log says that it cannot, run \`${commandsFor(tables, name)}\`.`,
      },
    ];
  }
  if (signs.lacksPast !== undefined) {
    const detail = signs.lacksPast.map(
      (one) => `${one.tables.join(', ')} lacks the events from before its deploy: ${one.cause}`,
    );
    const waiting = signs.lacksPast.flatMap(({ tables, isGone }) => (isGone ? [] : tables));
    const advice =
      waiting.length > 0
        ? `Fix that cause, or accept it and run \`${commandsFor(waiting, name)}\`.`
        : `Its values are partial. If the events that are left are all that you want to count, run \`threadkeeper events reprocess ${name} --from start\`.`;
    yield ['lacks-past', detail.join('; '), { advice }];
  }
  if (signs.splitState !== undefined) yield ['split-state', signs.splitState];
  if (signs.inputWait !== undefined) yield ['input-waits', signs.inputWait];
  if (signs.discarding !== undefined) yield ['discards', signs.discarding, { advice: signs.discardAdvice }];
}

function* ofRetention({ signs: { retentionLoss } = {} }: PipelineStatus): Problems {
  if (retentionLoss === undefined) return;
  const { offsets, topics, partitions, last, agoMs, isTimed } = retentionLoss;
  const events = `up to ${countText(offsets, 'event')} of ${topics.length === 1 ? 'topic' : 'topics'} ${topics.join(', ')}`;
  const others = partitions > 1 ? `, and more in ${countText(partitions - 1, 'other partition')}` : '';
  const range = `offsets ${last.from} to ${last.end - 1} of ${last.topic}/${last.partition}${others}`;
  yield [
    'retention-loss',
    `retention has removed ${events} before it read them: ${range}. This was noticed ${spanText(agoMs)} ago`,
    { advice: isTimed ? ADVICE.removedTimedEvents : ADVICE.removedEvents },
  ];
}

function* ofLargeState({ signs: { largeState } = {} }: PipelineStatus): Problems {
  if (largeState === undefined) return;
  const { of, bytes, limit } = largeState;
  const { state, why, advice } = LARGE_STATES[of];
  const detail = `${state} takes about ${Math.ceil(bytes / 2 ** 20)} MiB, and nears ${limit}, where events begin to fail. It stays in memory, because ${why}`;
  yield ['state-near-limit', detail, { advice }];
}

function* ofLimits({
  memoryProblem,
  partitionProblem,
  partitions,
  readAheadProblem,
  limiters = [],
  signs,
}: PipelineStatus): Problems {
  const isSpare = partitions?.own === 0 && partitions.loadedShare === undefined;
  const isHeld = partitionProblem === signs?.heldBecause;
  if (partitionProblem !== undefined && !isSpare && !isHeld) yield ['partitions-wait', partitionProblem];
  if (memoryProblem !== undefined) yield ['low-memory', memoryProblem];
  if (readAheadProblem !== undefined) yield ['no-read-ahead', `it cannot read ahead: ${readAheadProblem}`];
  for (const { name, heldBy, detail } of limiters)
    if (heldBy === 'paused' || heldBy === 'missing') yield [`limiter-${heldBy}`, detail ?? name];
}

function* ofFailedEvents({
  stoppedPartitions,
  parked,
  parkedKeys,
  work,
  problemKeys = 0,
  signs,
  eventTime,
  steps,
}: PipelineStatus): Problems {
  const waiting = signs?.waitingLetters;
  if (waiting !== undefined) {
    const blocked = waiting.keys === 0 ? 'the work behind them' : countText(waiting.keys, 'key');
    yield ['letters-wait', `failed events block ${blocked}, because ${waiting.cause}`];
  }
  if (stoppedPartitions.length > 0)
    yield ['partition-blocked', `a failed event blocks partition ${stoppedPartitions.join(', ')}`];
  else if (parked > 0 && parkedKeys !== waiting?.keys)
    yield ['parked', `failed events block ${countText(parkedKeys, 'key')}, with ${countText(parked, 'event')} waiting`];
  const letters = work.failed - problemKeys;
  if (letters > 0 && letters === signs?.setAside) {
    const detail = `its steps have set ${countText(letters, 'value')} aside${lastError(signs.letterError)}`;
    // While it lasts, the finding `discards` says more about the same values.
    if (signs.discarding === undefined) yield ['dead-letters', detail, { advice: ADVICE.setAside(steps) }];
  } else if (letters > 0)
    yield [
      'dead-letters',
      `${have(letters, 'event')} failed permanently${lastError(signs?.letterError)}`,
      { advice: redriveAdvice(eventTime, steps), isQuiet: areFailuresIsolated(signs ?? {}) },
    ];
}

function* ofKeys(flow: PipelineStatus): Problems {
  const { problemKeys = 0, heldKeys = 0, heldCause, signs = {} } = flow;
  const { runNoun, failedRuns } = signs;
  if (heldKeys > 0) {
    const cause = heldCause === undefined ? '' : ` (${heldKeys === 1 ? '' : 'for example, '}${heldCause})`;
    yield ['held-runs', `${countText(heldKeys, runNoun ?? 'run')} ${heldKeys === 1 ? 'is' : 'are'} held${cause}`];
  }
  const keys = problemKeys - heldKeys;
  if (keys <= 0) return;
  if (runNoun === undefined)
    yield ['problem-keys', `${countText(keys, 'key')} ${keys === 1 ? 'needs' : 'need'} attention`];
  else if (failedRuns !== undefined) {
    const count = Math.min(failedRuns.count, keys);
    const runs = `${count === RECENT_FAILURES.countMax ? 'at least ' : ''}${have(count, runNoun)}`;
    yield [
      'runs-failed',
      `${runs} failed in the last ${spanText(RECENT_FAILURES.ms)}${lastError(failedRuns.error)}`,
      { advice: repairOf(flow), isQuiet: areFailuresIsolated(signs) },
    ];
  }
}

function* ofPause(flow: PipelineStatus): Problems {
  const { state, signs } = flow;
  // After a drain, `work` leaves out the inputs of a merge.
  const work = signs?.merge ? sumWork([signs.merge.otherWork, signs.merge]) : flow.work;
  const [waitedMs, missedMs] = [work.oldestWaitingMs ?? 0, signs?.missedTimeAgoMs ?? 0];
  const pause = state === 'drained' ? 'it is drained' : 'it is paused';
  if (waitedMs >= OVERDUE_MS) yield ['paused', `${pause}, and ${waitText({ ...flow, work })}`];
  else if (missedMs >= OVERDUE_MS) yield ['paused', `${pause}, and its schedule was due ${spanText(missedMs)} ago`];
}

/** The events of a job or a workflow succeed during an outage, because they only start tasks. So only attempts count. */
function* ofAttempts({ signs, work, tasks, stall }: PipelineStatus): Problems {
  if (stall?.cause === 'target-away') return;
  const hasWork = work.waiting + work.delayed + work.running > 0;
  const streaks = (signs?.streaks ?? [])
    .filter(({ firstAgoMs }) => firstAgoMs >= STREAK_MIN_MS)
    .map((streak) => ({ ...streak, awaitsRetry: streak.awaitsRetry && hasWork }));
  const outage = streaks.find(isOutage);
  const retried = streaks.find((one) => one.awaitsRetry && (one.attempts > 1 || one.lastAgoMs < SINGLE_FAILURE_MS));
  // One job with bad data may be retried for hours after the others have succeeded.
  const isQuiet = !retried?.isWidespread && work.waiting === 0 && (signs?.successes ?? 0) > 0;
  if (outage !== undefined) yield ['attempts-failing', streakText(outage)];
  else if (retried !== undefined) yield ['retrying', streakText(retried), { isQuiet }];
  else if (tasks?.lastRetry?.isUnavailable && tasks.waiting > 0) yield ['retrying', tasks.lastRetry.detail];
}

function isOutage({ attempts, isWidespread, awaitsRetry, firstAgoMs, lastAgoMs }: FailureStreak): boolean {
  if (attempts < OUTAGE.attempts || !isWidespread) return false;
  return awaitsRetry || (firstAgoMs - lastAgoMs >= OUTAGE.spanMs && lastAgoMs < OUTAGE.recentMs);
}

function streakText({ attempts, firstAgoMs, error }: FailureStreak): string {
  if (attempts === 1) return `the last attempt failed ${spanText(firstAgoMs)} ago, with: ${error}`;
  return `${have(attempts, 'attempt')} failed in a row in the last ${spanText(firstAgoMs)}${lastError(error)}`;
}

function* ofSchedules({ signs = {} }: PipelineStatus): Problems {
  for (const { key, cron, forMs, error } of signs.heldSchedules ?? []) {
    const cause = `${error === undefined ? 'running' : 'failing'} for ${spanText(forMs)}`;
    const run = `${signs.runNoun ?? 'task'} ${JSON.stringify(key)}`;
    yield ['schedule-held-up', `${run} has been ${cause}, so the next one (${cron}) cannot start${lastError(error)}`];
  }
}

/** A merge and its reader have their own pace, and their own remedies. */
function* ofBacklogs(flow: PipelineStatus): Problems {
  const { signs: { merge, inputWait, isBacklogGrowing = false } = {}, generator, stall } = flow;
  if (merge === undefined) return yield* ofBacklog(flow);
  const ofReader = [...ofBacklog({ ...flow, work: merge.otherWork, signs: { ...flow.signs, merge: undefined } })];
  yield* ofReader;
  // Another finding has the cause.
  if (ofReader.length > 0 || inputWait !== undefined || generator !== 'running' || stall) return;
  if ((merge.oldestWaitingMs ?? 0) < BACKLOG.totalMs) return;
  const detail = `${waitText(flow)}${isBacklogGrowing ? '. It keeps growing' : ''}`;
  yield ['backlog', detail, { advice: ADVICE.slowMerge, isQuiet: !isBacklogGrowing }];
}

function* ofBacklog(flow: PipelineStatus): Problems {
  const { work, tasks, handlerMs, slots, stall, parked, lateTimers, signs } = flow;
  const hasRuns = signs?.runNoun !== undefined;
  // More slots would only let more calls hang.
  const advice = signs?.calls?.some((one) => one.quietMs >= hangLimitMs(one)) ? ADVICE.longCalls : undefined;
  if (stalledCalls(flow) !== undefined) return;
  // A queue's timers mostly remove ended jobs. Those that end a delay count as waiting work.
  if (lateTimers && lateTimers.lateMs >= TIMERS_LATE_MS && (!hasRuns || lateTimers.cause === 'unreadable'))
    yield ['timers-late', lateTimers.detail, { advice }];
  // Another finding has the cause.
  if (parked > 0 || (stall && stall.cause !== 'slots-busy')) return;
  const callMs = Math.max(tasks?.callMs ?? 0, hasRuns ? 0 : (handlerMs ?? 0));
  const ageMs = work.oldestWaitingMs ?? 0;
  // It is ordinary to wait for a call or two, however long the calls are.
  if (work.waiting <= work.running || ageMs < Math.max(BACKLOG.ageMs, 2 * callMs)) return;
  const needsMs = (work.waiting * callMs) / Math.max(1, work.running || slots);
  if (ageMs + needsMs < BACKLOG.totalMs) return;
  // Work that waits for a rate takes far longer than its calls.
  const rest = needsMs < MINUTE_MS ? '' : `, and the backlog needs about ${spanText(needsMs)} more`;
  const isGrowing = signs?.isBacklogGrowing === true;
  yield [
    'backlog',
    `${waitText(flow)}${rest}${isGrowing ? '. It keeps growing' : ''}`,
    { advice, isQuiet: !isGrowing },
  ];
}

function waitText({ work: { waiting, oldestWaitingMs }, signs }: PipelineStatus): string {
  // A run may have several steps that wait.
  const noun = signs?.runNoun === 'run' ? 'step' : (signs?.runNoun ?? 'event');
  const inputs = signs?.merge?.inputs.flatMap((one) => (one.waiting > 0 ? `${one.waiting} in ${one.topic}` : [])) ?? [];
  const unmerged = inputs.length === 0 ? '' : ` (not merged yet: ${inputs.join(', ')})`;
  return `${have(waiting, noun)} waited for ${waiting === 1 ? '' : 'up to '}${spanText(oldestWaitingMs ?? 0)}${unmerged}`;
}

function have(count: number, noun: string): string {
  return `${countText(count, noun)} ${count === 1 ? 'has' : 'have'}`;
}

function lastError(error: string | undefined): string {
  return error === undefined ? '' : `. Last error: ${error}`;
}
