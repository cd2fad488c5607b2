/**
 * A notice reports something that looks like a mistake, but may be intended. It is not a finding, because alerts fire on every
 * finding. It changes neither the verdict nor a metric.
 */

/** Something that may explain a missing or a wrong number, and may also be what you want. It never makes an app unhealthy. */
export interface Notice {
  /** Such as `absent-part`. A code keeps its meaning, and later versions may add more. */
  readonly code: string;
  /** A notice has either a pipeline or a topic. */
  readonly pipeline?: string;
  readonly topic?: string;
  /** The name of the pipeline's `keep` that it concerns, or of the first of several. Empty for the one without a name. */
  readonly table?: string;
  /** A short title, such as "Absent part". */
  readonly label: string;
  /** What was seen. */
  readonly detail: string;
  /** What to do if you did not mean it. */
  readonly advice: string;
  /** Only for a reprocess or a backfill: how many offsets it has read again, and how many it has to. */
  readonly progress?: { readonly done: number; readonly total: number };
}

interface NoticeKind {
  readonly label: string;
  /** When it appears, and when it ends. `npm run manual` puts both into docs/appendix/notices.md. */
  readonly appears: string;
  readonly ends: string;
  /** `PIPELINE` stands for the pipeline's name. */
  readonly advice: string;
  /** `once` until a restart or a reload, or `each time` that it appears. `never`: the operation has a line of its own. */
  readonly isLogged: 'once' | 'each time' | 'never';
}

const REPAIR = 'To repair earlier results, then run: threadkeeper events reprocess PIPELINE';
const REPAIR_TABLES = `${REPAIR}. For its tables alone, this is enough: threadkeeper events backfill PIPELINE`;

export const LET_FEEDER_CATCH_UP = 'Let that feeder catch up, or have it write to another topic.';

/** @param first  what has to be done before threads can run */
export function threadsAdvice(threads: number, first = ''): string {
  return `If that slows your server or the pipeline, ${first}set threads: definePipeline(name, build, { threads: ${threads}, file: import.meta.url }), or in its entry of the rc file.`;
}

export const NOTICE_KINDS = {
  'absent-part': {
    label: 'Absent part',
    appears:
      "A built-in operator's options name a part, such as `data.celcius`, and none of its last 1,000 events has that part. A part that you test with `exists` does not count, nor does what your own operators and streams read.",
    ends: 'An event has the part, or you change the operator.',
    advice: `If the name is wrong, correct it. ${REPAIR}`,
    isLogged: 'once',
  },
  'empty-column': {
    label: 'Empty column',
    appears: 'A SQL table has rows, and none has ever had a value for one of its columns.',
    ends: 'A value has that field, or you change the column.',
    advice: 'If the field is wrong, correct it. A path in "of" begins at the value: write total, and not data.total.',
    isLogged: 'once',
  },
  'empty-join-side': {
    label: 'Empty side of a join',
    appears: "None of a join's last 1,000 events belongs to its left side, or none to its right side.",
    ends: 'An event of that side arrives.',
    advice: 'Check what selects that side, and that its events reach the pipeline.',
    isLogged: 'once',
  },
  'quiet-partition': {
    label: 'Quiet partition',
    appears:
      'A result is overdue because its partition gets no events and has no `idleMs`, while the other partitions are long past that time.',
    ends: 'The partition gets an event, or you set `idleMs` or advance the time.',
    advice:
      'Set idleMs, so that time also passes without events. To close them once, run: threadkeeper events advance PIPELINE --to TIME',
    isLogged: 'once',
  },
  'hold-gave-way': {
    label: 'Hold has given way',
    appears:
      'A window or a join has stopped waiting for earlier events, because a pipeline or a broker is stuck, or because the state is full.',
    ends: 'That pipeline or broker makes progress again, or the state has had room for a minute.',
    advice:
      'Fix the cause. If status then counts late events, run: threadkeeper events reprocess PIPELINE --count-late',
    isLogged: 'each time',
  },
  'result-overdue': {
    label: 'Result overdue',
    appears:
      'A window or a join has kept a result of live events back for ten seconds, or a `merge` has kept live events from a window for that long, because they wait for another pipeline. The notice names that pipeline.',
    ends: 'No result is that overdue any more.',
    advice: `${LET_FEEDER_CATCH_UP} If you prefer a prompt result to an exact one, set "hold": false on the window or join.`,
    isLogged: 'once',
  },
  'inputs-expire': {
    label: 'Events will expire',
    appears:
      "A stream that reads all partitions in one process has not read events on Kafka that are older than half their topic's retention.",
    ends: 'The stream has caught up.',
    advice: "Let the stream catch up, or raise the topic's retention.ms. Kafka deletes those events, read or not.",
    isLogged: 'each time',
  },
  'inputs-kept': {
    label: 'Kept past retention',
    appears:
      'A topic on `log` keeps events or deletions past their retention, because a stream that reads all partitions in one process has not read them. The test kit does not show this notice.',
    ends: 'The stream has read them.',
    advice: 'To free the disk, let the stream catch up: resume it, fix what holds it, or start its worker.',
    isLogged: 'each time',
  },
  'out-of-order': {
    label: 'Values out of order',
    appears:
      "A stream's `scan` gets a value that is older than an earlier one of its key, and its input comes from a pipeline that gives new keys to several partitions.",
    ends: 'A day has passed without such a value, or the pipeline starts again.',
    advice:
      'If the order changes your totals, move the scan into the stream that has the keyBy, or replace it by process, which sorts by time. Then run: threadkeeper events reprocess PIPELINE',
    isLogged: 'once',
  },
  'empty-aggregate': {
    label: 'Aggregate without values',
    appears:
      "The function `of` of a stream's `sum` or `distinct` has been called for 1,000 values since the start, and has never returned anything.",
    ends: 'It returns something.',
    advice: `If its function of reads a misspelt field, correct that. ${REPAIR_TABLES}`,
    isLogged: 'once',
  },
  'times-in-seconds': {
    label: 'Times in seconds',
    appears:
      'A stream reads a value whose time is between 12 January and 17 February 1970. As Unix seconds, that would be between 2001 and 2100. If `time` returns such a number, the event fails instead.',
    ends: 'A day has passed without such a value, or the pipeline starts again.',
    advice: `Give from a function time that returns milliseconds: multiply the seconds by 1000. ${REPAIR}`,
    isLogged: 'once',
  },
  'rows-too-new': {
    label: 'Rows newer than values',
    appears:
      "A value of a stream's `lookup` is older than its key's row, and no value has found a row since the start. A table that you load today has today's times, unless its `from` has `time`.",
    ends: 'A value finds a row.',
    advice: `Give the table's from a function time that says since when a row is valid. With time: () => 0, it has always been. ${REPAIR}`,
    isLogged: 'once',
  },
  'reads-own-output': {
    label: 'Reads its own output',
    appears: 'A stream reads a topic that it also writes. Its time does not wait for those events.',
    ends: 'You move the steps that read it into a second stream.',
    advice: 'Move the steps that read that topic into a second stream.',
    isLogged: 'once',
  },
  'own-output-twice': {
    label: 'Own output counted twice',
    appears:
      'A stream that reads its own output has been reprocessed, so it has read its earlier outputs, and their new copies too.',
    ends: 'You split the stream, and reprocess the first part with `--downstream`.',
    advice:
      'Move the steps that read that topic into a second stream. Then run this for the one that writes it: threadkeeper events reprocess NAME --downstream',
    isLogged: 'once',
  },
  'long-session': {
    label: 'Session stays open',
    appears:
      "A session with `time: 'start'` has been open for a day of event time, so later steps wait. The notice names its key.",
    ends: 'The session ends.',
    advice:
      "If that key never pauses, as a monitor or a crawler, filter it out before the window. Or remove time: 'start', so that later steps don't wait.",
    isLogged: 'once',
  },
  'busy-thread': {
    label: 'Busy thread',
    appears: "A stream's steps have taken at least half of the app's thread for ten seconds, so threads would help.",
    ends: 'A minute has passed without that.',
    advice: threadsAdvice(2),
    isLogged: 'once',
  },
  'idle-threads': {
    label: 'Idle threads',
    appears:
      'A stream cannot use all its threads: it has fewer partitions, it reads all partitions in one process, its state is only in memory, or a step gets another option on a thread.',
    ends: 'You change that, or lower `threads`.',
    advice: 'If the pipeline is fast enough as it is, lower threads.',
    isLogged: 'once',
  },
  'dedupe-forgets': {
    label: 'Ids forgotten early',
    appears: 'A topic has reached `dedupeCount`, and so forgets ids before `dedupeMs` is over.',
    ends: 'The forgotten ids would have expired anyway.',
    advice: 'Raise or remove dedupeCount and restart, give the topic more partitions, or lower dedupeMs.',
    isLogged: 'once',
  },
  'start-is-gone': {
    label: 'Start is gone',
    appears:
      "You add a pipeline with state, and retention has already removed events from its topic. Jobs, workflows, pipelines with `from: 'end'` and the test kit do not raise it.",
    ends: 'A day has passed, or the process ends.',
    advice:
      'If you need results that include them, publish those events again. Otherwise its first windows lack them, and its totals always will.',
    isLogged: 'once',
  },
  converting: {
    label: 'Conversion',
    appears: 'What 0.1.2 has stored for a stream is being converted.',
    ends: 'The stream runs.',
    advice: 'Its events wait in their topics until that is done.',
    isLogged: 'never',
  },
  reprocessing: {
    label: 'Reprocess',
    appears: "A reprocess is under way. The notice's `progress` has `done` and `total`, counted in offsets.",
    ends: 'The pipeline has handled all events that its topics had when the reprocess began.',
    advice: 'Its state and its results are incomplete until it has caught up.',
    isLogged: 'never',
  },
  backfilling: {
    label: 'Backfill',
    appears: "A backfill is under way. The notice's `progress` has `done` and `total`, counted in events.",
    ends: 'It has switched or ended.',
    advice: 'Its tables keep their old values until it switches.',
    isLogged: 'never',
  },
} as const satisfies Record<string, NoticeKind>;

export type NoticeCode = keyof typeof NOTICE_KINDS;

/** Such as `hourly: operator window reads …`. */
export function noticeText({ pipeline, detail }: Notice): string {
  return pipeline === undefined ? detail : `${pipeline}: ${detail}`;
}

/** As a member of a status, which has none if there are no notices. What several processes report is listed once. */
export function noticesMember(notices: readonly Notice[]): { readonly notices?: readonly Notice[] } {
  const unique = new Map<string, Notice>();
  for (const one of notices) {
    const key = one.progress === undefined ? noticeText(one) : `${one.code} ${one.pipeline}`;
    if (!unique.has(key)) unique.set(key, one);
  }
  return unique.size === 0 ? {} : { notices: [...unique.values()] };
}
