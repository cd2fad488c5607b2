/** What the tasks' soak must show, from the journal of committed steps and the list of all calls (support/plugins/task-work.ts). */

import { type CallLine, kindOf, type Step } from '../support/plugins/task-work.ts';

/** A task whose thread is killed again and again may also end as `crashed`, if it has few attempts. */
const ENDS = {
  works: ['done'],
  replaces: ['done'],
  asks: ['done'],
  'fails once': ['done'],
  endless: ['cancelled'],
  'asks in vain': ['dead-letter'],
  'times out': ['timeout', 'crashed'],
};

interface KeyModel {
  readonly entries: Record<string, string>;
  label: string;
  /** The last job that has used the shared name. */
  sharing?: number;
}

/** `mayBeUndone`: it ran between a backup and its restore. */
export type Call = CallLine & { readonly mayBeUndone: boolean };

export class TasksModel {
  readonly keys = new Map<string, KeyModel>();
  readonly audited = new Set<string>();
  /** How often each kind of step was committed, and how many calls have begun. */
  readonly counts: Record<string, number> = {};
  readonly #steps = new Map<number, Step[]>();
  readonly #calls = new Map<number, Call[]>();
  readonly #replaced = new Set<number | undefined>();

  takeStep(key: string, step: Step): void {
    const { n, what, nonce } = step;
    if (what === 'audited') return void this.audited.add(key);
    const model: KeyModel = this.keys.get(key) ?? { entries: {}, label: what };
    this.keys.set(key, model);
    this.#steps.set(n, [...(this.#steps.get(n) ?? []), step]);
    this.counts[what] = (this.counts[what] ?? 0) + 1;
    model.label = what;
    if (what !== 'started') model.entries[`ended/${n}`] = `${what} ${nonce}`;
    else if (kindOf(n) === 'replaces') {
      if (this.#steps.get(model.sharing ?? 0)?.length === 1) this.#replaced.add(model.sharing);
      model.sharing = n;
    }
  }

  takeCall(call: Call): void {
    this.#calls.set(call.n, [...(this.#calls.get(call.n) ?? []), call]);
    if (call.what === 'begun') this.counts.calls = (this.counts.calls ?? 0) + 1;
  }

  get labelCounts(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const { label } of this.keys.values()) counts[label] = (counts[label] ?? 0) + 1;
    return counts;
  }

  *faultsOf(n: number): Iterable<string> {
    const [steps, calls] = [this.#steps.get(n) ?? [], this.#calls.get(n) ?? []];
    const [start, end] = steps;
    if (steps.length !== 2 || start?.what !== 'started' || end?.nonce !== start.nonce)
      return yield `has the steps [${steps.map(({ what }) => what)}], not a start and its outcome`;
    if (!ENDS[kindOf(n)].includes(end.what) && !(end.what === 'cancelled' && this.#replaced.has(n)))
      yield `has ended as ${end.what}`;
    if (calls.some(({ nonce, mayBeUndone }) => nonce !== start.nonce && !mayBeUndone)) yield 'has run without a commit';
    if (overlaps(calls)) yield 'has run twice at once';
    if (end.what !== 'done') return;
    if (kindOf(n) === 'asks') {
      if (end.result !== start.nonce) yield 'has the reply to another request';
    } else if (!calls.some(({ what, call }) => what === 'returned' && call === end.result))
      yield 'has the result of an aborted call';
    else if (calls.findLast(({ what }) => what === 'begun')?.call !== end.result)
      yield 'has run again after the call whose result counts';
  }
}

/** After a rebalance, the next call does not wait for the old one. Then only the new one's result may count. */
function overlaps(calls: readonly Call[]): boolean {
  const lastByPid = new Map<number, string>();
  return calls.some(({ what, pid, call }) => {
    if (what === 'begun') lastByPid.set(pid, call);
    return what !== 'aborted' && lastByPid.get(pid) !== call;
  });
}
