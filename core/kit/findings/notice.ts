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
    advice: `If the name is wrong, correct it. ${REPAIR}`,
    isLogged: 'once',
  },
  'empty-join-side': {
    label: 'Empty side of a join',
    advice: 'Check what selects that side, and that its events reach the pipeline.',
    isLogged: 'once',
  },
  'quiet-partition': {
    label: 'Quiet partition',
    advice:
      'Set idleMs, so that time also passes without events. To close them once, run: threadkeeper events advance PIPELINE --to TIME',
    isLogged: 'once',
  },
  'hold-gave-way': {
    label: 'Hold has given way',
    advice:
      'Fix the cause. If status then counts late events, run: threadkeeper events reprocess PIPELINE --count-late',
    isLogged: 'each time',
  },
  'result-overdue': {
    label: 'Result overdue',
    advice: `${LET_FEEDER_CATCH_UP} If you prefer a prompt result to an exact one, set "hold": false on the window or join.`,
    isLogged: 'once',
  },
  'inputs-expire': {
    label: 'Events will expire',
    advice: "Let the definition catch up, or raise the topic's retention.ms. Kafka deletes those events, read or not.",
    isLogged: 'each time',
  },
  'inputs-kept': {
    label: 'Kept past retention',
    advice: 'To free the disk, let the definition catch up: resume it, fix what holds it, or start its worker.',
    isLogged: 'each time',
  },
  'out-of-order': {
    label: 'Values out of order',
    advice:
      'If the order changes your totals, move the scan into the definition that has the keyBy, or replace it by process, which sorts by time. Then run: threadkeeper events reprocess PIPELINE',
    isLogged: 'once',
  },
  'unsorted-past': {
    label: 'Past out of order',
    advice:
      'A reprocess takes the values as they are stored. If their order matters, sort them first with .process({ handle: (value) => ({ emit: [value] }) }). Then run: threadkeeper events reprocess PIPELINE --count-late',
    isLogged: 'once',
  },
  'filtered-row': {
    label: 'Change of a row dropped',
    advice: `To take such a row out of its group, remove the filter, and return null from the function of groupBy. ${REPAIR_TABLES}`,
    isLogged: 'once',
  },
  'replaced-window': {
    label: 'Row of a window replaced',
    advice: `To keep a row for each window, put .keyBy(({ key, start }) => key + ' ' + start) right after the window's aggregate. ${REPAIR_TABLES}`,
    isLogged: 'once',
  },
  'count-of-false': {
    label: 'Count of false',
    advice: `To count the values that meet a condition, pass the function as where, and not as of. ${REPAIR_TABLES}`,
    isLogged: 'once',
  },
  'empty-aggregate': {
    label: 'Aggregate without values',
    advice: `If its function of reads a misspelt field, correct that. ${REPAIR_TABLES}`,
    isLogged: 'once',
  },
  'times-in-seconds': {
    label: 'Times in seconds',
    advice: `Give from a function time that returns milliseconds: multiply the seconds by 1000. ${REPAIR}`,
    isLogged: 'once',
  },
  'rows-too-new': {
    label: 'Rows newer than values',
    advice: `Give the table's from a function time that says since when a row is valid. With time: () => 0, it has always been. ${REPAIR}`,
    isLogged: 'once',
  },
  'early-hopping': {
    label: 'Early hopping window',
    advice: `For the last sizeMs at any moment, use window({ sliding: { sizeMs } }). For the last complete window, remove early. ${REPAIR_TABLES}`,
    isLogged: 'once',
  },
  'kept-partial': {
    label: 'Partial result kept',
    advice:
      "A key's next complete window replaces its result. To compute them all again now, run: threadkeeper events backfill PIPELINE",
    isLogged: 'once',
  },
  'reads-own-output': {
    label: 'Reads its own output',
    advice: 'Move the steps that read that topic into a second definition.',
    isLogged: 'once',
  },
  'own-output-twice': {
    label: 'Own output counted twice',
    advice:
      'Move the steps that read that topic into a second definition. Then run this for the one that writes it: threadkeeper events reprocess NAME --downstream',
    isLogged: 'once',
  },
  'long-session': {
    label: 'Session stays open',
    advice:
      "If that key never pauses, as a monitor or a crawler, filter it out before the window. Or remove time: 'start', so that later steps don't wait.",
    isLogged: 'once',
  },
  'busy-thread': {
    label: 'Busy thread',
    advice: threadsAdvice(2),
    isLogged: 'once',
  },
  'idle-threads': {
    label: 'Idle threads',
    advice: 'If the pipeline is fast enough as it is, lower threads.',
    isLogged: 'once',
  },
  'dedupe-forgets': {
    label: 'Ids forgotten early',
    advice: 'Raise or remove dedupeCount and restart, give the topic more partitions, or lower dedupeMs.',
    isLogged: 'once',
  },
  'start-is-gone': {
    label: 'Start is gone',
    advice: 'If you need results that include them, publish those events again. Otherwise ignore the first results.',
    isLogged: 'once',
  },
  converting: {
    label: 'Conversion',
    advice: 'Its events wait in their topics until that is done.',
    isLogged: 'never',
  },
  reprocessing: {
    label: 'Reprocess',
    advice: 'Its state and its results are incomplete until it has caught up.',
    isLogged: 'never',
  },
  'lacks-past': {
    label: 'Table lacks the past',
    advice: 'To compute it from the stored events, run: threadkeeper events backfill PIPELINE',
    isLogged: 'once',
  },
  backfilling: {
    label: 'Backfill',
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
