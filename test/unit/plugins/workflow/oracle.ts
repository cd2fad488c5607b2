/**
 * What a run with a `version` must do, as the manual says it. It imports nothing: a program is a tree, and this interprets it with
 * callbacks, without promises, tasks or commits. Outages leave no trace in its history, so it gives the result of a run that never failed.
 *
 * Each child workflow has an `Oracle` of its own. A `Family` has what they share, and carries their messages.
 */

export interface Leaf {
  readonly type: 'step' | 'call' | 'sleep' | 'wait' | 'job' | 'child';
  readonly name: string;
  /** How long it sleeps, or a child's timeout. */
  readonly ms: number;
  /** What a child runs. */
  readonly root?: Tree;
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
  dueMs: number;
  /** A held child is `waiting` from its parent's retry until that passes it on. */
  state: 'waiting' | 'running' | 'held' | 'ended';
  needsUndo: boolean;
  child?: Oracle;
  /** For a child or a job: the run no longer waits for it. */
  stop?: 'due' | 'sent' | 'done';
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

export class Family {
  /** The root first, and each parent before its children. */
  readonly runs: Oracle[] = [];
  readonly undone: string[] = [];
  /** Tells the results of this family from those of others. */
  readonly day: string;
  /** What has happened at which level, so that a test can tell that its seeds cover it. */
  readonly marks: Set<string>;
  readonly messages: (() => void)[] = [];
  nowMs: number;
  areUndosDown = false;

  constructor(day: string, nowMs: number, marks: Set<string>) {
    [this.day, this.nowMs, this.marks] = [day, nowMs, marks];
  }

  idsThatAre(wanted: Work['state']): string[] {
    return this.runs.flatMap((run) => run.idsThatAre(wanted)).sort();
  }

  /** Call it after each input. */
  settle(): void {
    while (this.messages.length > 0) this.messages.shift()?.();
  }

  passTime(untilMs: number): void {
    for (;;) {
      this.nowMs = Math.min(untilMs, ...this.runs.map(({ nextMs }) => nextMs));
      const due = this.runs.find(({ nextMs }) => nextMs === this.nowMs);
      if (due === undefined) return;
      due.wake();
      this.settle();
    }
  }
}

export class Oracle {
  /** How it will end, once its steps, its children and its undos have. */
  ending: 'done' | 'failed' | 'cancelled' | null = null;
  hasEnded = false;
  result: unknown;
  program: Program;
  /** The last program that has moved the run. */
  fitting: Program;
  /** The data of all events that it has had. */
  readonly accepted: unknown[] = [];
  readonly inbox: { readonly type: string; readonly data: number; readonly atMs: number }[] = [];
  /** By wait. */
  readonly delivered: Record<string, number> = {};
  readonly parent: { readonly run: Oracle; readonly id: string } | undefined;
  readonly #family: Family;
  readonly #level: number;
  readonly #version: number;
  readonly #work = new Map<string, Work>();
  readonly #history: (readonly [string, Outcome])[] = [];
  #consumed: number | null = null;
  #isStopped = false;
  /** It is cancelled, but the results of its running steps still reach `run`. */
  #mayReturn = false;
  /** While older code holds it: its next look for newer code. */
  #look: { readonly atMs: number; readonly afterMs: number } | null = null;

  constructor(program: Program, family: Family, parent?: Oracle['parent']) {
    [this.program, this.fitting, this.#version] = [program, program, program.version];
    [this.#family, this.parent, this.#level] = [family, parent, parent === undefined ? 0 : parent.run.#level + 1];
    family.runs.push(this);
    family.messages.push(() => this.#turn());
  }

  get status(): string | null {
    if (this.hasEnded) return this.ending;
    const isHeld = ({ state, child }: Work) => state === 'held' || child?.status === 'held';
    return this.#isStopped || [...this.#work.values()].some(isHeld) ? 'held' : 'running';
  }

  get hasOpenChild(): boolean {
    return this.#open.some(([, { leaf }]) => isOwned(leaf));
  }

  /** When it next acts by itself. */
  get nextMs(): number {
    const [, sleep] = (this.#isStopped || this.ending ? undefined : this.#firstDue(Infinity)) ?? [];
    return Math.min(this.#look?.atMs ?? Infinity, sleep?.dueMs ?? Infinity, ...this.#timed.map(({ dueMs }) => dueMs));
  }

  get #open(): (readonly [string, Work])[] {
    return [...this.#work].filter(([, { state }]) => state !== 'ended');
  }

  get #timed(): Work[] {
    return this.#open.flatMap(([, work]) => (work.child && !work.stop ? work : []));
  }

  /** Of its steps, calls and jobs. */
  idsThatAre(wanted: Work['state']): string[] {
    return [...this.#work].flatMap(([id, { state, leaf }]) => (state === wanted && leaf.type !== 'child' ? id : []));
  }

  /** The types of the events that it waits for. */
  get awaited(): string[] {
    return this.#open.flatMap(([, { leaf }]) => (leaf.type === 'wait' ? leaf.name : []));
  }

  has(id: string): boolean {
    return this.#work.has(id);
  }

  send(type: string, data: number): void {
    if (this.ending) return;
    this.accepted.push(data);
    this.inbox.push({ type, data, atMs: this.#family.nowMs });
    this.#turn();
  }

  finish(id: string, verdict: Verdict): void {
    const work = this.#work.get(id);
    if (work?.state !== 'running') return;
    if (work.leaf.type === 'job' && verdict === 'refused') work.needsUndo = false;
    work.needsUndo ||= verdict === 'ok' && work.leaf.type !== 'call';
    if (verdict === 'outage') work.state = 'held';
    else this.#end(id, verdict === 'ok' ? { value: `${this.#family.day} ${id}` } : verdict);
    this.#turn();
    if (verdict === 'outage' && work.state === 'held') this.#mark('held');
  }

  wake(): void {
    const { nowMs } = this.#family;
    if (this.#look?.atMs === nowMs) {
      this.#lookAfter(2 * this.#look.afterMs);
      this.#isStopped = this.#look !== null;
    }
    for (const work of this.#timed.filter(({ dueMs }) => dueMs <= nowMs)) {
      work.stop = 'due';
      this.#mark('timed out', work.child);
      // A run that is held as a whole takes no turn, but its child's time is over all the same.
      if (this.#isStopped) this.#stop(work);
    }
    this.#turn();
  }

  retry(): void {
    if (this.status !== 'held') return;
    [this.#isStopped, this.#look] = [false, null];
    for (const [, work] of this.#open)
      if (work.state === 'held' || work.child?.status === 'held') work.state = 'waiting';
    this.#turn();
    this.#mark('retried');
    if (this.status !== 'held') this.#mark('repaired');
  }

  cancel(mark = 'cancelled'): void {
    if (this.ending) return;
    [this.ending, this.#mayReturn, this.#isStopped, this.#look] = ['cancelled', !this.#isStopped, false, null];
    this.#mark(mark);
    this.#turn();
  }

  /** The process ends in the middle of its running steps and jobs. */
  deploy(program: Program): void {
    this.program = program;
    const running = this.#open.flatMap(([, work]) => (work.state === 'running' ? work : []));
    for (const work of running) work.needsUndo ||= /step|job/.test(work.leaf.type);
    const interrupted = running.filter(({ leaf }) => leaf.type === 'step');
    if (interrupted.length === 0) return;
    this.#mark('killed');
    if (!this.#isStopped && (this.ending || this.#replay() !== null)) return;
    for (const work of interrupted) work.state = 'waiting';
    this.#turn();
  }

  #lookAfter(afterMs: number): void {
    this.#look = this.#version > this.program.version ? { atMs: this.#family.nowMs + afterMs, afterMs } : null;
  }

  /** What `run` asks for, after the outcomes that it has had. Null if the program does not fit. */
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
    if (this.#isStopped || this.hasEnded) return;
    if (this.ending === null || this.#mayReturn) this.#evaluate();
    if (this.ending) this.#finish();
  }

  #evaluate(): void {
    const run = this.#replay();
    for (const one of this.#history.slice(this.#consumed ?? 0)) if (run?.outcome === null) run.settle(one);
    if (run?.outcome && typeof run.outcome === 'object') {
      [this.ending, this.result, this.#mayReturn, this.fitting] = ['done', run.outcome.value, false, this.program];
    }
    if (this.ending) return;
    if (run === null || run.outcome === 'bug') {
      this.#isStopped = true;
      this.#lookAfter(2000);
      return this.#mark(run ? 'bug' : this.#version > this.program.version ? 'newer' : 'misfit');
    }
    [this.fitting, this.#consumed] = [this.program, this.#history.length];
    if (run.outcome === 'refused') this.ending = 'failed';
    else this.#advance(run);
  }

  #advance(run: Evaluation): void {
    for (const [id, { leaf, isLost }] of run.asks) {
      const dueMs = this.#family.nowMs + leaf.ms;
      const work = this.#work.get(id) ?? { leaf, dueMs, state: 'waiting', needsUndo: false };
      this.#work.set(id, work);
      if (work.state === 'ended' || !(isLost || work.stop)) continue;
      if (isLost) for (const mark of ['raced', `lost ${work.state}`]) this.#mark(mark);
      if (isLost && work.child) this.#mark('lost', work.child);
      // A run that continues undoes only the child itself.
      if (this.#stop(work) && (!isOwned(leaf) || this.#undo([[id, work]]))) this.#end(id, 'refused');
    }
    if (this.#history.length === this.#consumed) this.#endNextWait();
    if (this.#history.length > (this.#consumed ?? 0)) return this.#evaluate();
    for (const [id, work] of this.#open) if (work.state === 'waiting' && !work.stop) this.#start(id, work);
  }

  #start(id: string, work: Work): void {
    const { type, root, ms } = work.leaf;
    if (type === 'sleep' || type === 'wait') return;
    work.state = 'running';
    if (type === 'job') work.needsUndo = false;
    if (root === undefined) return;
    work.dueMs = this.#family.nowMs + ms;
    if (work.child) this.#family.messages.push(() => work.child?.retry());
    work.child ??= new Oracle({ version: 1, root }, this.#family, { run: this, id });
  }

  /** @returns whether it has stopped */
  #stop(work: Work): boolean {
    const { leaf, state, child, stop } = work;
    if (leaf.type === 'job') return this.#stopJob(work);
    if (child === undefined) return leaf.type !== 'step' || state !== 'running';
    [work.stop, work.state] = ['sent', 'running'];
    if (stop !== 'sent') this.#family.messages.push(() => child.cancel('cancelled by its parent'));
    else if (state === 'waiting') this.#family.messages.push(() => child.retry());
    if (child.hasEnded && child.ending === 'done') this.#mark('finished all the same', child);
    work.needsUndo = child.ending === 'done';
    return child.hasEnded;
  }

  #stopJob(work: Work): boolean {
    if (work.state === 'waiting') return work.stop !== 'sent';
    // Nobody knows how far an aborted job has come.
    work.needsUndo ||= work.state === 'running';
    [work.state, work.stop] = ['waiting', 'sent'];
    this.#family.messages.push(() => {
      work.stop = 'done';
      this.#turn();
    });
    return false;
  }

  #finish(): void {
    for (const [, work] of this.#open) if (this.#stop(work)) work.state = 'ended';
    if (this.#open.length > 0) return;
    this.#mayReturn = false;
    if (this.ending !== 'done' && !this.#undo([...this.#work])) return;
    this.hasEnded = true;
    this.#mark(`ended ${this.ending}`);
    const { parent } = this;
    if (parent) this.#family.messages.push(() => parent.run.#onChildEnd(parent.id, this));
  }

  #onChildEnd(id: string, { ending, result }: Oracle): void {
    const work = this.#work.get(id);
    if (work !== undefined && work.stop === undefined) {
      work.needsUndo = ending === 'done';
      this.#end(id, ending === 'done' ? { value: result } : 'refused');
    }
    this.#turn();
  }

  /** @returns false if that holds the run */
  #undo(all: readonly (readonly [string, Work])[]): boolean {
    for (const [id, work] of all.filter(([, { needsUndo }]) => needsUndo)) {
      if (this.#family.areUndosDown) {
        this.#isStopped = true;
        this.#mark('held in its undo');
        return false;
      }
      work.needsUndo = false;
      this.#family.undone.push(id);
    }
    return true;
  }

  #endNextWait(): void {
    const waitOf = (type: string) =>
      [...this.#work].find(([, { leaf, state }]) => leaf.name === type && state === 'waiting')?.[0];
    const event = this.inbox.find(({ type }) => waitOf(type));
    const due = this.#firstDue(event?.atMs ?? this.#family.nowMs);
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

  #mark(what: string, run: Oracle = this): void {
    this.#family.marks.add(`${what} at level ${run.#level}`);
  }
}

function isOwned({ type }: Leaf): boolean {
  return type === 'child' || type === 'job';
}
