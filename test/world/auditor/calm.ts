/** What the manual promises while nothing goes wrong. The other rules accept any call that rejects, since it may have had no effect. */

import { excuseForFailure, mayBeHeldUp } from './excuses.ts';
import {
  acknowledged,
  type Call,
  type Calls,
  covers,
  type History,
  isBefore,
  isCalm,
  jumpedIn,
  overlap,
  possible,
  type Rules,
  SCHEDULE_MS,
  type Span,
  stopsOf,
  timeOf,
} from './history.ts';
import { MOMENT_MS } from './ledger.ts';

/** A call may reject in this way at any time. */
interface Rejection {
  readonly of: readonly (keyof Calls)[];
  readonly says: RegExp;
  when?(history: History, call: Call): boolean;
}

const hasErased = (history: History): boolean => possible(history, 'erase').length > 0;

const REJECTIONS: readonly Rejection[] = [
  // docs/requests.md
  { of: ['post'], says: /did not reply within/ },
  { of: ['post'], says: /became a dead letter: .*the service/ },
  { of: ['post'], says: /was cancelled: its key was erased/, when: hasErased },
  { of: ['post'], says: /was cancelled/, when: (history, call) => possible(history, 'drop', call).length > 0 },

  // docs/apps.md#web-and-worker-processes: a web process alone only stores events.
  {
    of: [
      'post',
      'state',
      'get',
      'result',
      'list',
      'follow',
      'drop',
      'cancel',
      'retry',
      'redrive',
      'pause',
      'resume',
      'seek',
      'erase',
      'look',
      'remove',
      'reprocess',
      'advance',
      'watch',
    ],
    says: /no process runs pipelines/,
  },
  // Its page says so too, and has no button for this.
  { of: ['redrive'], says: /pipelines.release: .*\(pipelines: none\)/ },

  // Only the latest release has this job.
  { of: ['get', 'result', 'list', 'drop', 'retry', 'cancel'], says: /there is no pipeline report/ },
  {
    of: ['cancel'],
    says: /there is no topic report/,
    when: (history, call) => !acknowledged(history, 'start', { pipeline: 'report' }).some((one) => isBefore(one, call)),
  },
  {
    of: ['pause'],
    says: /has no tasks to pause/,
    when: (_, { pipeline }) => pipeline === 'mirror' || pipeline === 'ledger',
  },
  {
    of: ['retry', 'cancel'],
    says: /is paused, and has events left/,
    when: (history, call) => possible(history, 'pause', call).length > 0,
  },

  // docs/apache-kafka.md: only Kafka's own tools can seek there.
  { of: ['seek'], says: /has moved to kafka:/, when: (history, call) => history.onKafkaSince < call.began },

  // These operations exclude each other.
  { of: ['redrive'], says: /an erase is in progress/, when: hasErased },
  { of: ['redrive', 'erase'], says: /has a redrive in progress/ },
  {
    of: ['reprocess'],
    says: /is already being reprocessed/,
    when: (history, call) => possible(history, 'reprocess').some((other) => other !== call && overlap(other, call)),
  },
];

/** Whether no fault, start, stop or move is near. */
export function isUndisturbed(history: History, span: Span): boolean {
  const isChanging = [...stopsOf(history), ...history.moves].some((one) => overlap(one, span));
  return isCalm(history, span) && !mayBeHeldUp(history, span) && !isChanging;
}

export const CALM_RULES: Rules = {
  *'a call rejects only as the manual says'(history) {
    for (const call of history.calls) {
      const { name, rejection } = call;
      if (rejection === undefined) continue;
      const fits = ({ of, says, when }: Rejection) =>
        of.includes(name) && says.test(rejection.error) && (when?.(history, call) ?? true);
      if (REJECTIONS.some(fits)) continue;
      yield {
        detail: `${name} ${timeOf(call)}: ${rejection.error} (code ${rejection.code})`,
        excuse: excuseForFailure(history, { ...call, ...rejection, of: name, ended: rejection.at }),
      };
    }
  },

  *'a start, a stop or a command fails only as the manual says'(history) {
    for (const failure of history.failures)
      yield {
        detail: `${failure.of} ${timeOf(failure)}: ${failure.error} (code ${failure.code})`,
        excuse: excuseForFailure(history, failure),
      };
  },

  *'only a power cut damages a store of keys'({ warnings, troubles }) {
    const cuts = troubles.filter(({ kind }) => kind === 'power-cut');
    for (const { at, text } of warnings)
      if (
        /rebuilding its store of keys.*record \d+ (is missing|fails its checksum)/.test(text) &&
        !cuts.some(({ began }) => began < at)
      )
        yield text;
  },

  *'a start that ignores an open job never runs'(history) {
    for (const start of possible(history, 'start').filter(({ given }) => given.ifOpen === 'ignore')) {
      const own = history.attempts.find(({ id }) => id === start.given.id);
      // The worker sees the start a moment later.
      const seen = { began: start.began, ended: start.ended + MOMENT_MS };
      const open = history.attempts.find(
        (one) => covers(start, one) && one.began < seen.began && one.ended > seen.ended && !one.isDoubtful,
      );
      const mayBeLate = possible(history, 'pause', start).length > 0 || !isUndisturbed(history, seen);
      if (own !== undefined && open !== undefined && !mayBeLate)
        yield `${own.id} ran ${timeOf(own)}, though it was started ${timeOf(start)}, while ${open.id} ran`;
    }
  },

  *'a schedule skips no time'(history) {
    const ticks = history.attempts.filter(({ pipeline, isDoubtful }) => pipeline === 'tick' && !isDoubtful);
    for (const [index, next] of ticks.slice(1).entries()) {
      const wait = { began: ticks[index]?.began ?? 0, ended: next.began };
      // A clock that was set back has to pass the last time again.
      const lateMs = wait.ended - wait.began - SCHEDULE_MS - jumpedIn(history, { ...wait, began: 0 });
      if (lateMs > SCHEDULE_MS / 2 && isUndisturbed(history, wait))
        yield `no job began between ${wait.began.toFixed(1)} and ${wait.ended.toFixed(1)} ms`;
    }
  },
};
