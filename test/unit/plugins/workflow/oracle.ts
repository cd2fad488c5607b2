/**
 * What a run with a `version` must do, as the manual says it. It imports nothing: a program is a tree, and this interprets it with
 * callbacks, without promises, tasks or commits. Outages leave no trace in its history, so it gives the result of a run that never failed.
 */

export interface Leaf {
  readonly type: 'step' | 'call' | 'sleep' | 'wait';
  readonly name: string;
  readonly ms: number;
  /** The code after it throws a plain error. */
  readonly hasBug?: true;
}
export type Tree = Leaf | { readonly type: 'list' | 'all' | 'race' | 'catch'; readonly parts: readonly Tree[] };
export interface Program {
  readonly version: number;
  readonly root: Tree;
}
export type Verdict = 'ok' | 'refused' | 'outage';

type Outcome = { readonly value: unknown } | 'refused' | 'bug';
type Next = (outcome: Outcome) => void;
interface Ask {
  readonly leaf: Leaf;
  readonly branches: readonly object[];
  next: Next | null;
  isLost: boolean;
}
interface Work {
  readonly leaf: Leaf;
  readonly dueMs: number;
  state: 'waiting' | 'running' | 'held' | 'ended';
  needsUndo: boolean;
}

class Evaluation {
  outcome: Outcome | null = null;
  readonly asks = new Map<string, Ask>();
  readonly #known: ReadonlyMap<string, unknown>;
  readonly #counts = new Map<string, number>();

  constructor(root: Tree, known: ReadonlyMap<string, unknown>) {
    this.#known = known;
    this.#visit(root, [], (outcome) => (this.outcome = outcome));
  }

  settle([id, outcome]: readonly [string, Outcome]): void {
    const ask = this.asks.get(id);
    const next = ask?.next;
    if (ask) ask.next = null;
    next?.(outcome);
  }

  #visit(tree: Tree | undefined, branches: readonly object[], next: Next): void {
    if (tree === undefined) return next({ value: [] });
    if (!('parts' in tree)) {
      const count = (this.#counts.get(tree.name) ?? 0) + 1;
      const after: Next = (outcome) => next(tree.hasBug && outcome !== 'refused' ? 'bug' : outcome);
      this.#counts.set(tree.name, count);
      this.asks.set(tree.type === 'wait' ? tree.name + count : tree.name, {
        leaf: tree,
        branches,
        next: after,
        isLost: false,
      });
      return;
    }
    const { type, parts } = tree;
    if (type === 'race') return this.#race(parts, branches, next);
    if (type === 'catch')
      return this.#visit(parts[0], branches, (one) =>
        one === 'refused' ? this.#visit(parts[1], branches, next) : next(one),
      );
    const value: unknown[] = [];
    let left = parts.length;
    const begin = (at: number): void =>
      this.#visit(parts[at], branches, (outcome) => {
        if (left === 0) return;
        left = typeof outcome === 'string' ? 0 : left - 1;
        if (typeof outcome === 'string') return next(outcome);
        value[at] = outcome.value;
        if (left === 0) next({ value });
        else if (type === 'list') begin(at + 1);
      });
    for (const at of type === 'list' ? [0] : parts.keys()) begin(at);
  }

  #race(parts: readonly Tree[], outer: readonly object[], next: Next): void {
    for (const part of parts)
      this.#visit(part, [...outer, part], (outcome) => {
        let left = 1;
        const onClosed = () => --left === 0 && outcome !== 'bug' && next(outcome);
        for (const [id, ask] of this.asks) {
          if (ask.next === null || !parts.some((other) => other !== part && ask.branches.includes(other))) continue;
          if (this.#known.has(id)) left += 1;
          else this.asks.delete(id);
          Object.assign(ask, { isLost: true, next: onClosed });
        }
        if (outcome === 'bug') next(outcome);
        onClosed();
      });
  }
}

export class Oracle {
  ending: 'done' | 'failed' | 'cancelled' | null = null;
  result: unknown;
  program: Program;
  /** The last program that has moved the run. */
  fitting: Program;
  readonly inbox: { readonly type: string; readonly data: number; readonly atMs: number }[] = [];
  /** By wait. */
  readonly delivered: Record<string, number> = {};
  /** What has happened, so that a test can tell that its seeds cover it. */
  readonly marks = new Set<string>();
  readonly #version: number;
  readonly #work = new Map<string, Work>();
  readonly #history: (readonly [string, Outcome])[] = [];
  #consumed: number | null = null;
  #isStopped = false;
  /** While older code holds it: its next look for newer code. */
  #look: { readonly atMs: number; readonly afterMs: number } | null = null;
  #nowMs: number;

  constructor(program: Program, nowMs: number) {
    [this.program, this.fitting, this.#version, this.#nowMs] = [program, program, program.version, nowMs];
    this.#turn();
  }

  get status(): string {
    return this.#isStopped || this.idsThatAre('held').length > 0 ? 'held' : 'running';
  }

  get undone(): string[] {
    return [...this.#work]
      .flatMap(([id, { leaf, needsUndo }]) => (this.ending !== 'done' && leaf.type === 'step' && needsUndo ? id : []))
      .sort();
  }

  idsThatAre(wanted: Work['state']): string[] {
    return [...this.#work].flatMap(([id, { state }]) => (state === wanted ? id : [])).sort();
  }

  send(type: string, data: number): void {
    this.inbox.push({ type, data, atMs: this.#nowMs });
    this.#turn();
  }

  finish(id: string, verdict: Verdict): void {
    const work = this.#work.get(id);
    if (work?.state !== 'running') return;
    work.needsUndo ||= verdict === 'ok';
    if (verdict === 'outage') work.state = 'held';
    else this.#end(id, verdict === 'ok' ? { value: id } : verdict);
    this.#turn();
  }

  passTime(untilMs: number): void {
    while (this.#look !== null && this.#look.atMs <= untilMs) {
      this.#nowMs = this.#look.atMs;
      this.#lookAfter(2 * this.#look.afterMs);
      this.#isStopped = this.#look !== null;
      this.#turn();
    }
    for (let due = this.#firstDue(untilMs); due && !this.#isStopped && !this.ending; due = this.#firstDue(untilMs)) {
      this.#nowMs = due[1].dueMs;
      this.#turn();
    }
    this.#nowMs = untilMs;
  }

  #lookAfter(afterMs: number): void {
    this.#look = this.#version > this.program.version ? { atMs: this.#nowMs + afterMs, afterMs } : null;
  }

  retry(): void {
    [this.#isStopped, this.#look] = [false, null];
    for (const work of this.#work.values()) if (work.state === 'held') work.state = 'waiting';
    this.#turn();
    if (this.status !== 'held') this.marks.add('repaired');
  }

  /** The process ends in the middle of its running steps. */
  deploy(program: Program): void {
    this.program = program;
    const interrupted = [...this.#work.values()].filter(
      ({ leaf, state }) => leaf.type === 'step' && state === 'running',
    );
    for (const work of interrupted) work.needsUndo = true;
    if (interrupted.length === 0 || (!this.#isStopped && this.#replay() !== null)) return;
    for (const work of interrupted) work.state = 'waiting';
    this.#turn();
  }

  /** Null if the program does not fit. */
  #replay(): Evaluation | null {
    const run = new Evaluation(this.program.root, this.#work);
    // A deploy may ask for the same work in another order, so an outcome waits until it is asked for.
    const left = this.#history.slice(0, this.#consumed ?? 0);
    const nextAt = () => left.findIndex(([id]) => run.asks.has(id));
    while (nextAt() >= 0) for (const one of left.splice(nextAt(), 1)) run.settle(one);
    const isSame = [...run.asks.keys()].sort().join() === [...this.#work.keys()].sort().join();
    return this.#version <= this.program.version && (isSame || this.#consumed === null) ? run : null;
  }

  #turn(): void {
    if (this.#isStopped || this.ending) return;
    const run = this.#replay();
    for (const one of this.#history.slice(this.#consumed ?? 0)) if (run?.outcome === null) run.settle(one);
    if (run === null || run.outcome === 'bug') {
      this.#isStopped = true;
      this.#lookAfter(2000);
      return void this.marks.add(run ? 'bug' : this.#version > this.program.version ? 'newer' : 'misfit');
    }
    [this.fitting, this.#consumed] = [this.program, this.#history.length];
    if (run.outcome === 'refused') this.ending = 'failed';
    else if (run.outcome !== null) [this.ending, this.result] = ['done', run.outcome.value];
    if (this.ending) return;
    for (const [id, { leaf, isLost }] of run.asks) {
      const work = this.#work.get(id) ?? { leaf, dueMs: this.#nowMs + leaf.ms, state: 'waiting', needsUndo: false };
      this.#work.set(id, work);
      if (isLost && work.state !== 'ended') this.marks.add(`lost ${work.state}`);
      if (isLost && work.state !== 'ended' && (leaf.type !== 'step' || work.state !== 'running'))
        this.#end(id, 'refused');
    }
    if (this.#history.length === this.#consumed) this.#endNextWait();
    if (this.#history.length > this.#consumed) return this.#turn();
    for (const work of this.#work.values())
      if (work.state === 'waiting' && /step|call/.test(work.leaf.type)) work.state = 'running';
  }

  #endNextWait(): void {
    const waitOf = (type: string) =>
      [...this.#work].find(([, { leaf, state }]) => leaf.name === type && state === 'waiting')?.[0];
    const event = this.inbox.find(({ type }) => waitOf(type));
    const due = this.#firstDue(event?.atMs ?? this.#nowMs);
    if (due) return this.#end(due[0], { value: null });
    if (event === undefined) return;
    const id = waitOf(event.type) ?? '';
    this.inbox.splice(this.inbox.indexOf(event), 1);
    this.delivered[id] = event.data;
    this.#end(id, { value: event.data });
  }

  #firstDue(untilMs: number): readonly [string, Work] | undefined {
    const due = [...this.#work].filter(
      ([, { leaf, state, dueMs }]) => leaf.type === 'sleep' && state === 'waiting' && dueMs <= untilMs,
    );
    return due.sort(([, a], [, b]) => a.dueMs - b.dueMs)[0];
  }

  #end(id: string, outcome: Outcome): void {
    Object.assign(this.#work.get(id) ?? {}, { state: 'ended' });
    this.#history.push([id, outcome]);
  }
}
