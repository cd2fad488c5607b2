/** What a step declares about the way of its events. Planning and `config lint` know a step only by this. */

import { checkMembers, checkOptionNames, type Members } from '../../kit/option-names.ts';
import type { StepTypes } from './type-flows.ts';

/** Where a step sends events, given its options. `config lint` checks the topics by it, and a reload orders the pipelines by it. */
export interface StepFlow {
  readonly outputs?: readonly {
    /** Null if the option is not set. */
    readonly topic: string | null;
    /** The option that names the topic, for messages. */
    readonly option: string;
    /**
     * What the topic gets: `all` events or `some` of them as the step's result, or those that it has `filtered` out or `discarded`.
     * A topic for discarded events is created if the configuration does not declare it.
     */
    readonly gets: 'all' | 'some' | 'filtered' | 'discarded';
    /** @internal For a stream: these events may have other keys than its input. */
    readonly rekeys?: boolean;
  }[];
  /** For operators: it passes on at least one event for each that it gets. Default false. */
  readonly passesAll?: boolean;
  /** For operators: the parts of an event by which it keeps state, such as `data.user`. Such events must share a partition. */
  readonly stateBy?: readonly string[];
  /** For operators: the parts of its output may have other names than those of its input. Default false. */
  readonly reshapes?: boolean;
  /** @internal For operators: its result depends on the order of the events' times. */
  readonly needsOrder?: boolean;
  /** @internal For operators: its time waits for the events that are on their way through the app's pipelines. */
  readonly isHeld?: boolean;
  /** @internal For operators: no output is earlier than the event that causes it, unless that was stored. Default: it may be. */
  readonly keepsTime?: boolean;
  /** For operators: after how long a silence it acts, or null if it never does. `merge` and sources that are down go by it. Default: its option `idleMs`. */
  readonly idleMs?: number | null;
  /** For handlers that only write rows to a database: whether they skip an event whose id they have seen. `reprocess` and `seek` warn by it. */
  readonly skipsRepeats?: boolean;
  /** @internal For operators: its output has another key than its input. */
  readonly rekeys?: boolean;
  /** @internal For operators: where the time of its output comes from. Default: from its input. */
  readonly timeFrom?: 'window-end' | 'part';
  /** @internal For `window`: it also emits its results so far. */
  readonly isEarly?: boolean;
  /** @internal For `window`: how long its windows are at least, if each begins where the one before ends. */
  readonly spanMs?: number;
  /** @internal For `window`: an event that comes twice changes its result. */
  readonly addsUp?: boolean;
  /** @internal For operators: regular expressions for the types by which it tells its inputs apart. */
  readonly selectsTypes?: readonly string[];
  /** @internal For a stream: the types of the events that it writes. */
  readonly types?: StepTypes;
  /** @internal For a stream, and for `dedupe`. */
  readonly ids?: IdFlow;
  /** @internal For a stream. */
  readonly undecidedFilters?: readonly UndecidedFilter[];
  /** @internal For a stream. */
  readonly results?: ResultFlow;
  /** For generators: the part of an event that becomes its key, such as `data.user`. Null: its events have no key. */
  readonly keyedBy?: string | null;
  /** @internal For `merge`: the topics that it reads, each with the parts that become the key and the time. */
  readonly merges?: readonly {
    readonly topic: string;
    readonly key: string | null;
    readonly time?: string | null;
    /** Its events are only rows of a `lookup`. */
    readonly isTable?: boolean;
  }[];
  /** For generators: where it takes requests. `config lint` warns of a port that is used twice. */
  readonly listens?: { readonly host: string; readonly port: number; readonly path?: string };
  /** For generators that tick like `interval`, with these options. A start warns if the ticks cannot start its handler's runs. */
  readonly ticks?: { readonly type: string; readonly key: string | null; readonly keyPerTick: boolean };
  /** For generators: a cron expression and its time zone, whose next times the web page shows. */
  readonly cron?: { readonly schedule: string; readonly timezone: string };
  /** For generators that emit the same events at every start: the warning that a durable topic gets. */
  readonly repeats?: string;
  /** For generators that read the context's `eventLog`, or follow its `tree`. A start refuses an ensemble that lacks it. */
  readonly needs?: 'eventLog' | 'tree';
}

/** What a step does with the ids of events. */
export interface IdFlow {
  /** Its events in `topic` have the ids of those in `from`, followed by `suffixes`. */
  readonly writes: readonly { readonly topic: string; readonly from: string; readonly suffixes: string }[];
  /** The topics in which it drops a repeated id. Null stands for the topic of its pipeline. */
  readonly dedupes: readonly (string | null)[];
}

/** How the results of windows leave a pipeline, and how events reach its windows. */
export interface ResultFlow {
  readonly writes: readonly {
    readonly topic: string;
    /** It gets all early or amended results of a window. */
    readonly repeats: boolean;
    /** It gets all events of these topics. */
    readonly from: readonly string[];
    /** Of the windows without overlap whose results it gets. */
    readonly ends: readonly WindowEnds[];
  }[];
  /** The topics whose events all reach a window. */
  readonly counts: readonly string[];
  /** The topics whose events a window divides by their times, with some of its bounds. */
  readonly divides: readonly { readonly topic: string; readonly boundsMs: readonly number[] }[];
}

/** Windows end only at times that leave one of these remainders. */
export interface WindowEnds {
  readonly periodMs: number;
  readonly phasesMs: readonly number[];
}

/** A `filter` without `deletes` between a topic and a `keep`. If that topic is compacted, its events are the changes of rows. */
export interface UndecidedFilter {
  readonly topic: string;
  /** For that case. It follows the pipeline's name, and says what to write. */
  readonly refusal: string;
}

export type StepOutput = NonNullable<StepFlow['outputs']>[number];

const FLOW: Members<StepFlow> = {
  outputs: 'public',
  passesAll: 'public',
  stateBy: 'public',
  reshapes: 'public',
  needsOrder: 'internal',
  isHeld: 'internal',
  keepsTime: 'internal',
  idleMs: 'public',
  skipsRepeats: 'public',
  rekeys: 'internal',
  timeFrom: 'internal',
  isEarly: 'internal',
  spanMs: 'internal',
  addsUp: 'internal',
  selectsTypes: 'internal',
  types: 'internal',
  ids: 'internal',
  undecidedFilters: 'internal',
  results: 'internal',
  keyedBy: 'public',
  merges: 'internal',
  listens: 'public',
  ticks: 'public',
  cron: 'public',
  repeats: 'public',
  needs: 'public',
};
const OUTPUT: Members<StepOutput> = { topic: 'public', option: 'public', gets: 'public', rekeys: 'internal' };

/** With `output` for `outputs`, a later window would not wait for the step's events. @throws TypeError for an unknown name */
export function checkFlowNames(flow: StepFlow | undefined): void {
  checkMembers('the flow', flow, FLOW);
  for (const output of flow?.outputs ?? []) checkMembers('an output of the flow', output, OUTPUT);
  checkOptionNames('listens in the flow', flow?.listens, ['host', 'port', 'path']);
  checkOptionNames('ticks in the flow', flow?.ticks, ['type', 'key', 'keyPerTick']);
  checkOptionNames('cron in the flow', flow?.cron, ['schedule', 'timezone']);
}
