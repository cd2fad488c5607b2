/** The one list of expected differences from each release. */

import type { Version } from '../support/releases.ts';
import { BACKLOG } from './behaviour/programs/lags.ts';
import type { ProgramName } from './behaviour/programs.ts';
import type { Lines } from './behaviour/trace.ts';
import type { LiveName } from './promptness/programs.ts';
import type { Reader } from './promptness/readers.ts';

interface Exception {
  /** An old test as `suite: title`, or a line that the comparison of types prints. */
  readonly what: string;
  readonly reason: `${'a corrected wrong result' | 'a reworded message' | 'a moved internal path' | 'a new step'}: ${string}`;
}

export interface Correction {
  readonly program: ProgramName;
  readonly reason: `a corrected wrong result: ${string}`;
  /** Turns the release's lines for one subject into exactly those that are right. */
  correct(lines: Lines): Lines;
}

export interface IntendedDelay {
  readonly live: readonly LiveName[];
  readonly readers: readonly Reader[];
  readonly reason: `an intended delay: ${string}`;
}

const UNFILTERED = ['tumbling', 'patient', 'hopping', 'session', 'join'] as const;
const HELD = [...UNFILTERED, 'filtered', 'filtered-join'] as const;

/** The module that they share with the main program has no state. Today's versions give it some. */
const WITH_SHARED_INDEX = [
  'a module keeps its instance if the main program imports it by a subpath import',
  'a module keeps its instance if the main program imports it through a linked package',
  'a module keeps its instance if the main program imports it with a dynamic import',
  'imports of a step that must not run twice keep their instances, and all others get the edit',
  'imports of an rc file that must not run twice keep their instances, and all others get the edit',
];

/** What has changed between a release and the next one. The comparison with an earlier release allows it too. */
export const EXCEPTIONS: Readonly<Record<Version, readonly (Exception | Correction | IntendedDelay)[]>> = {
  '0.1.3': [
    {
      program: 'lags',
      reason: 'a corrected wrong result: a definition that merges has a group on Kafka, and on our own port',
      correct: (lines) => lines.map((line) => line.replace(/(?<=-merging (Kafka|log) group) missing$/, ' listed')),
    },
    {
      program: 'lags',
      reason: 'a corrected wrong result: the lag of a definition that merges has the events that its steps have taken',
      correct: (lines) =>
        lines.map((line) => line.replace(/^(stopped-merging \w+ lag in the metrics) 0$/, `$1 ${BACKLOG}`)),
    },
    {
      what: 'scenario/streams/live-tables: in a sliding window, top sorts ties by value, and refuses a negative weight and a huge value',
      reason: 'a corrected wrong result: a negative weight counts in a sliding window',
    },
    {
      what: 'scenario/streams/live-tables: a chain that cannot work is refused, with what to write instead',
      reason: 'a new step: a sliding window takes `last`',
    },
  ],
  '0.1.2': [
    ...[
      'Stream.groupBy: a new required member',
      'Stream.mapAsync: a new required member',
      'Stream.tap: a new required member',
    ].map(
      (what): Exception => ({ what, reason: 'a new step: only `definePipeline` makes streams, and it takes no fake' }),
    ),
    ...[
      // The comparison takes the overload for a named table. The last overload is the one of 0.1.2.
      ...['().~hasHistory', '().~name', '().~value', '(options).name'].map(
        (part) => `Stream.keep${part}: a new required member`,
      ),
      'Stream.keep(options): a narrower input',
      'Stream.keep(): a narrower input',
      'Stream.keep(): a wider output',
      'WindowedStream.aggregate().key: a wider output',
      'WindowedStream.aggregate(rules).by: a narrower input',
    ].map(
      (what): Exception => ({
        what,
        reason: 'a new step: only named tables, `top` and `where` get other types. stream-types.ts checks the rest',
      }),
    ),
    {
      what: 'Stream.map(change)(): a narrower input',
      reason: "a reworded message: the compiler's error for a promise names `mapAsync`",
    },
    ...WITH_SHARED_INDEX.map(
      (title): Exception => ({
        what: `programs/reload of modules: ${title}`,
        reason: 'a corrected wrong result: an edit passes through a module that only exports another one again',
      }),
    ),
    ...[
      'plugins/operators/window: an open window keeps its extreme value if a deploy adds or removes take',
      'plugins/operators/window (calendar): a zone is created once, until too many others have come',
    ].map(
      (what): Exception => ({ what, reason: "a moved internal path: a window's parts take a value, not an event" }),
    ),
    ...[
      'tables with a tiny cache equal plain maps, through undos, ranges, kills and damaged copies',
      'a copy does not skip a commit that was stored, although its member was fenced',
    ].map(
      (title): Exception => ({
        what: `runtime/pipelines/operator-states: ${title}`,
        reason: 'a moved internal path: the changes of a batch become records only at their commit',
      }),
    ),
  ],
  '0.1.1': [
    {
      live: ['beside-no-declared-mail-yet'],
      readers: HELD,
      reason: 'an intended delay: a handler that has not emitted yet may keep the times of its backlog',
    },
    {
      live: ['beside-mails-that-keep-their-times'],
      readers: HELD,
      reason: "an intended delay: a window waits for a handler's backlog, which it used to discard as late",
    },
    {
      live: ['beside-backfill'],
      readers: HELD,
      reason: 'an intended delay: a backfill that begins before the first live event is not behind the watermark yet',
    },
    {
      live: ['beside-open-join', 'beside-open-join-behind-a-copy', 'beside-open-day-at-its-start'],
      readers: UNFILTERED,
      reason: 'an intended delay: a window waits for an open result that it will count',
    },
  ],
  '0.1.0': [
    {
      program: 'repeats',
      reason: 'a corrected wrong result: an exact copy in one publish counts once',
      correct: withoutBookedCopies,
    },
    {
      program: 'propagators',
      reason: "a corrected wrong result: an error of a propagator's publish never calls the handler again",
      correct: withOneCall,
    },
    {
      program: 'workflows',
      reason: 'a corrected wrong result: a step that has not begun has no undo',
      // The subject is a step, and it has had no call.
      correct: (lines) => (lines.join() === 'undo undefined' ? [] : lines),
    },
    {
      what: 'plugins/workflow, repeats: a run takes each event of one publish, and none of its repeat',
      reason: 'a corrected wrong result: an exact copy in one publish counts once',
    },
    {
      what: 'plugins/workflow, repeats: a run takes each event of one publish that a handler passes on, and none of its repeat',
      reason: 'a corrected wrong result: an exact copy in one publish counts once',
    },
  ],
};

export function subjectOf(entry: Exception | Correction | IntendedDelay): string {
  if ('live' in entry) return entry.live.map((name) => `promptness/${name}`).join(', ');
  return 'what' in entry ? entry.what : `behaviour/${entry.program}`;
}

function withoutBookedCopies(lines: Lines): Lines {
  return lines.filter((line, at) => {
    const published =
      lines
        .slice(0, at)
        .findLast((one) => one.startsWith('publish'))
        ?.split(' ') ?? [];
    const copies = published.filter((payment) => line.startsWith(`book ${payment}`));
    return copies.length < 2 || lines.indexOf(line) === at;
  });
}

/** The order succeeds. If the errors last, the emitted event is the dead letter. */
function withOneCall(lines: Lines): Lines {
  const [situation = '', call] = lines;
  if (call !== 'handle') return lines;
  if (situation === 'at-least-once with one error') return lines.toSpliced(1, 1);
  if (situation !== 'at-least-once with lasting errors') return lines;
  const cause = { hook: 'emit', message: '<<no broker>>' };
  const letter = JSON.stringify({ attempts: 1, cause, pipeline: 'orders', topic: 'audit', type: 'placed' });
  const letters = lines.filter((line) => line.startsWith('dead letter')).map(() => `dead letter ${letter}`);
  return [situation, call, 'request gives ok', 'state placed', ...letters];
}
