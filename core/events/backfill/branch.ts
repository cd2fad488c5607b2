/** Which steps of a stream a backfill computes again (E750). */

/** How a step with state depends on earlier values. */
export interface StepPast {
  /** How long before its time a result may have values. Infinity for a session. */
  readonly reachMs: number;
  /** Of a window: how long before its start a value would still have joined it. */
  readonly gapMs?: number;
  /** Of a window: how long it stays open for late values. */
  readonly lateMs?: number;
  /** Of a window: the end of the last one that has this time. */
  lastEndMs?(timeMs: number): number;
}

export interface StepFacts {
  readonly name: string;
  readonly kind: string;
  /** The positions of the steps before it, by side. */
  readonly inputs: readonly number[];
  readonly hasState: boolean;
  /** Of `keep`. The unnamed one is ''. */
  readonly table: string | null;
  /** Of `from` and `to`. */
  readonly topic: string | null;
  /** Null: its results may depend on any earlier value. */
  readonly past: StepPast | null;
}

/** A stream's steps, each after its inputs. */
export class StepGraph {
  readonly steps: readonly StepFacts[];

  constructor(steps: readonly StepFacts[]) {
    this.steps = steps;
  }

  inputsOf({ inputs }: StepFacts): readonly StepFacts[] {
    return inputs.map((at) => this.steps[at] as StepFacts);
  }

  /** These steps, and all whose values reach one of them. */
  upTo(ends: Iterable<StepFacts>): readonly StepFacts[] {
    const found = new Set(ends);
    for (const step of found) for (const input of this.inputsOf(step)) found.add(input);
    return this.steps.filter((step) => found.has(step));
  }

  /** These steps, and all that their values reach. */
  from(starts: Iterable<StepFacts>): readonly StepFacts[] {
    const found = new Set(starts);
    for (const step of this.steps) if (this.inputsOf(step).some((input) => found.has(input))) found.add(step);
    return this.steps.filter((step) => found.has(step));
  }
}

export interface Branch {
  readonly graph: StepGraph;
  /** Its steps with state and its tables. The switch replaces what they have stored. */
  readonly stored: readonly StepFacts[];
  /** Those, and the steps on the way to them. */
  readonly running: readonly StepFacts[];
  /** For a backfill that nobody has asked for. */
  readonly skipsTaps?: boolean;
}

/** A step's state serves all that follows it, so no table can get a new one alone. */
export function branchOf(graph: StepGraph, tables: readonly StepFacts[]): Branch {
  for (let stored = tables; ;) {
    const running = graph.upTo(stored);
    const reached = graph.from(running.filter(isStored)).filter(isStored);
    if (reached.length === stored.length) return { graph, stored: reached, running };
    stored = reached;
  }
}

function isStored({ hasState, table }: StepFacts): boolean {
  return hasState || table !== null;
}

/** The names of the tables among these steps. */
export function tablesIn(steps: readonly StepFacts[]): readonly string[] {
  return steps.flatMap(({ table }) => table ?? []);
}

/** The topics that these steps read. */
export function inputsIn(steps: readonly StepFacts[]): readonly string[] {
  return [...new Set(steps.flatMap(({ kind, topic }) => (kind === 'from' && topic !== null ? topic : [])))];
}

export function isSession({ kind, past }: StepFacts): boolean {
  return kind === 'window' && past?.reachMs === Infinity;
}

/** Whether its results may depend on values of any age. A `lookup` does so only for its rows. */
export function isTotal({ hasState, table, past }: StepFacts): boolean {
  return hasState && table === null && (past?.reachMs ?? Infinity) === Infinity;
}
