/** Each rule of the world's auditor accepts a short history, and refuses it after one change. */

import { assert, suite } from '../../support/suite.ts';
import { audit, RULES } from '../../world/auditor/audit.ts';
import { complaintOf, type Graph } from '../../world/auditor/graph.ts';
import type {
  Attempt,
  Call,
  Calls,
  Ending,
  History,
  Line,
  Order,
  Posting,
  Run,
  Save,
  Span,
  Survey,
  Trouble,
} from '../../world/auditor/history.ts';
import { KEEP_MS, READ_SUFFIX } from '../../world/auditor/history.ts';
import { describeLeniency, leniencyOf } from '../../world/auditor/leniency.ts';

const key = 'acme/ada';
const WORK = { waitMs: 0, mishap: 'none' } as const;
const ORDER = { at: 'charge', isDeclined: false, approvalMs: null, child: 'shipping', childTimeoutMs: null } as const;

const TALLY: Graph = {
  sources: [{ topic: 'in', hasTime: true }],
  pipelines: [{ name: 'in', merges: [], stages: [{ type: 'tally' }], to: 'out' }],
  partitions: { in: 1, out: 1 },
  growable: [],
  disorderMs: 0,
};

const SCAN: Graph = {
  ...TALLY,
  pipelines: [
    {
      name: 'sums',
      merges: [{ topic: 'in' }],
      stages: [{ type: 'scan' }, { type: 'throw' }],
      keep: 'results',
      to: 'out',
    },
  ],
};

/** `a` is an event, `a!` its timer, and `a:done` the outcome of its task. */
function linesOf(text: string): Line[] {
  return (text.match(/\S+/g) ?? []).map((word): Line => {
    const [id = '', result] = word.split(/[:!]/);
    if (word.includes('!')) return { type: 'timer', id, earlyMs: Number(result) };
    return result === undefined ? { type: 'event', id } : { type: 'outcome', id, result };
  });
}

function runOf(id: string, phase: string, more: Partial<Run> = {}): Run {
  const [result, error] = phase === 'done' ? [{ id }] : [undefined, 'why'];
  return { key, id, phase, isUndoing: false, result, error, ...more };
}

/** Writes a history in which one thing happens after another. */
class Script {
  readonly calls: Call[] = [];
  readonly attempts: Attempt[] = [];
  readonly saves: Save[] = [];
  readonly surveys: Survey[] = [];
  readonly failures: History['failures'][number][] = [];
  readonly troubles: Trouble[] = [];
  readonly restores: History['restores'][number][] = [];
  readonly lives: History['lives'][number][] = [];
  readonly isAlone = true;
  readonly jumps: History['jumps'][number][] = [];
  readonly trimmedSince = Infinity;
  readonly growths = [];
  readonly moves = [];
  readonly warnings: History['warnings'][number][] = [];
  onKafkaSince = Infinity;
  firstSlots = 10;
  readonly threads = 0;
  hasSchedule = false;
  hasConsumer = false;
  parks = false;
  #now = 0;

  next(ms = 1): Span {
    this.#now += ms + 1;
    return { began: this.#now - ms, ended: this.#now };
  }

  call<Name extends keyof Calls>(name: Name, given: Calls[Name][0], more: Partial<Call<Name>> = {}): void {
    this.calls.push({
      name,
      given,
      pipeline: 'ledger',
      key,
      process: 1,
      outcome: 'acknowledged',
      ...this.next(),
      ...more,
    });
  }

  strike(kind: Trouble['kind'], span = this.next(), process = 1): void {
    this.troubles.push({ kind, processes: [process], ...span });
  }

  reject(error: string, ms = 1): void {
    const span = this.next(ms);
    this.call('redrive', {}, { ...span, outcome: 'unknown', rejection: { error, at: span.ended } });
  }

  warn(text: string): void {
    this.warnings.push({ at: this.next().began, process: 1, text });
  }

  post(ids: string, more: Partial<Posting> = {}): void {
    for (const id of ids) this.call('post', { ...WORK, id, ...more });
  }

  read(lines: string): void {
    this.call('state', {}, { value: linesOf(lines) });
  }

  erase(more: Partial<Call<'erase'>> = {}): void {
    this.call('erase', {}, { pipeline: null, value: { left: [], files: [] }, ...more });
  }

  start(id: string, more: Partial<Calls['start'][0]> = {}): void {
    this.call('start', { ...WORK, id, ...more }, { pipeline: 'mail' });
  }

  order(id: string, more: Partial<Order> = {}): void {
    this.call('start', { ...WORK, ...ORDER, id, ...more }, { pipeline: 'order' });
  }

  add(id: string, delayMs = 0): void {
    this.call('add', { id, delayMs }, { pipeline: 'memo' });
  }

  look(ids: string, isLast = false): void {
    this.call('look', { isLast }, { pipeline: 'memo', value: [...ids].map((id) => runOf(id, 'done')) });
  }

  /** Sends `a` and `b` with a start, and finds them read or dead. */
  comment(read: string, dead: string, cause = 'is unread: its run has failed'): void {
    for (const id of 'ab') this.call('comment', { id }, { pipeline: 'digest' });
    const letters = [...dead].map((id) => ({ pipeline: 'digest', id, cause }));
    this.rest({ letters, comments: { [key + READ_SUFFIX]: [...read] } });
  }

  /** Publishes two events with `n` 1. @param results  the number of each result's event, and its round: `1 2 1b 2b` */
  tally(stored: string, results: string): void {
    this.call('feed', { first: 1, last: 2 }, { pipeline: 'in', key: 'in' });
    const eventsOf = (text: string, more: (seq: number) => object) =>
      (text.match(/\S+/g) ?? []).map((word) => {
        const seq = Number.parseInt(word, 10);
        return {
          type: 'order',
          key,
          timeMs: seq,
          data: { seq, n: 1, ...more(seq) },
          partition: 0,
          round: word.slice(1),
        };
      });
    const topics = { in: eventsOf(stored, () => ({})), out: eventsOf(results, (seq) => ({ total: seq, recent: seq })) };
    this.rest({ streams: { graph: TALLY, topics, dueBeforeMs: Infinity, views: [] } });
  }

  /**
   * Publishes three events to a scan, whose second one fails. So the results have the numbers 1 and 3.
   * @param dead  the numbers of the dead letters
   * @param seen  the numbers of the results that a subscriber has got. The last one is kept
   */
  scan({ dead = [2], seen = [1, 3] }): void {
    const eventOf = (seq: number, more = {}) => {
      const data = { seq, n: seq === 2 ? 1 : 10, ...more };
      return { type: 'order', key, timeMs: seq, data, partition: 0, round: '' };
    };
    const resultOf = (seq: number) => eventOf(seq, seq === 1 ? { count: 1, total: 10 } : { count: 2, total: 20 });
    const topics = { in: [1, 2, 3].map((seq) => eventOf(seq)), out: [1, 3].map(resultOf) };
    const earlier = seen.map(resultOf);
    const values = Object.fromEntries(earlier.map(({ data }) => [key, data]));
    const views = [{ pipeline: 'sums', reader: 'states$', values, earlier }];
    const letters = dead.map((seq) => ({ pipeline: 'in', id: String(seq), cause: complaintOf('sums', eventOf(seq)) }));
    this.rest({ letters, streams: { graph: SCAN, topics, dueBeforeMs: Infinity, views } });
  }

  addAndRemove(count: number): void {
    this.add('a');
    this.look('a');
    this.call('remove', {}, { pipeline: 'memo', value: count });
  }

  /** Starts jobs whose keys are their ids. */
  fill(ids: string): void {
    for (const id of ids) this.call('start', { ...WORK, id }, { pipeline: 'mail', key: id });
  }

  job(id: string, more: Partial<Attempt> = {}): void {
    this.work(id, 'run', { pipeline: 'mail', key: id, ...more });
  }

  /** Cancels all jobs, and finds `a` cancelled. */
  empty(more: Partial<Call<'cancel'>>): void {
    this.call('cancel', { undo: true, isSelective: false }, { pipeline: 'mail', key: '', isPrefix: true, ...more });
    this.call('get', {}, { pipeline: 'mail', key: 'a', value: runOf('a', 'cancelled', { key: 'a' }) });
  }

  retryInBackoff({ mishap = 'much-later' as Order['mishap'], endsBackoff = true, lagMs = 1 }): void {
    this.start('a', { mishap });
    this.job('a', { key, how: 'threw', retryAfterMs: 25_000 });
    this.next(1000);
    this.call('retry', { endsBackoff }, { pipeline: 'mail' });
    this.next(lagMs);
    this.job('a', { key });
  }

  /** Starts plan `a`, which has two rounds. */
  plan(more: Partial<Calls['start'][0]> = {}): void {
    this.call('start', { ...WORK, id: 'a', rounds: 2, child: null, ...more }, { pipeline: 'plan' });
  }

  round(item: number, parts = 'renew close', more: Partial<Attempt> = {}): void {
    this.work('a', parts, { pipeline: 'plan', item, ...more });
  }

  restWithPlan(phase: string, more: Partial<Run> = {}): void {
    const result = phase === 'done' ? { id: 'a', round: 2 } : undefined;
    this.restWithRuns({ plan: runOf('a', phase, { round: 2, result, ...more }) });
  }

  cancel(pipeline = 'mail'): void {
    this.call('cancel', { undo: true, isSelective: false }, { pipeline });
  }

  get(value: Run | undefined, pipeline = 'mail'): void {
    this.call('get', {}, { pipeline, value });
  }

  work(id: string, parts: string, more: Partial<Attempt> = {}): void {
    const usual = { pipeline: 'ledger', key, id, token: undefined, process: 1, how: 'returned' } as const;
    for (const part of parts.split(' ')) this.attempts.push({ ...usual, part, ...this.next(), ...more });
  }

  rest(more: Partial<Survey> = {}): void {
    const nothing = { unfinished: [], ledger: {}, mirror: {}, letters: [], runs: {}, written: 0 };
    this.surveys.push({ ...nothing, isRepaired: false, ...this.next(), ...more });
  }

  restWith(text: string, more: Partial<Survey> = {}): void {
    const lines = linesOf(text);
    const entries = lines.filter(({ type }) => type === 'event').map(({ id }) => id);
    this.rest({ ledger: { [key]: { lines, listed: lines, entries } }, mirror: { [key]: lines }, ...more });
  }

  restWithRuns(runs: Record<string, Run>, mirror = '', more: Partial<Survey> = {}): void {
    const views = Object.entries(runs).map(([pipeline, run]) => [pipeline, viewsOf(run)]);
    this.rest({ runs: Object.fromEntries(views), mirror: { [key]: linesOf(mirror) }, ...more });
  }
}

function viewsOf(run: Run, results: Record<string, Ending> = {}) {
  return { got: [run], listed: [run], counts: { [run.phase]: 1 }, results };
}

const withNotes = (wrong: string) => (s: Script, isBroken: boolean) => {
  s.plan();
  s.round(1);
  for (const id of 'xy') s.call('approve', { id }, { pipeline: 'plan' });
  s.round(2);
  s.restWithPlan('done', { notes: [...(isBroken ? wrong : 'xy')] });
};

const withBill = (wrong: object) => (s: Script, isBroken: boolean) => {
  const child = { pipeline: 'bill', key: `${key}~bill1` };
  s.plan({ child: 'bill', billKeyPer: 'round' });
  s.call('approve', { id: 'x' }, child);
  s.round(1, 'bill', child);
  for (const round of [1, 2]) s.round(round);
  const bills = [{ id: 'a', round: 1, isApproved: true, ...(isBroken && wrong) }];
  s.restWithPlan('done', { result: { id: 'a', round: 2, bills } });
};

const timer = { name: 'a', afterMs: 100 };
const task = { name: 'a', work: WORK, eager: false };
const letter = { pipeline: 'ledger', id: 'a', cause: 'broken' };

type Case = (s: Script, isBroken: boolean) => void;

/** By rule, and then by what goes wrong. */
const CASES: Record<string, Record<string, Case>> = {
  'only what was sent takes effect': {
    'a refused event'(s, isBroken) {
      s.call('post', { ...WORK, id: 'a' }, { outcome: isBroken ? 'refused' : 'unknown' });
      s.read('a');
    },
    'an event from after the backup'(s, isBroken) {
      s.post('a');
      const backup = s.next();
      s.post('b');
      s.read('a b');
      s.restores.push({ at: s.next().began, backup });
      s.read(isBroken ? 'a b' : 'a');
    },
  },
  'an event takes effect at most once': {
    'a repeat beyond that of a seek'(s, isBroken) {
      s.post('a');
      s.call('seek', { to: 'start' });
      s.post('b');
      s.read(isBroken ? 'a a b b' : 'a a b');
    },
  },
  'an acknowledged event takes effect, or is a dead letter': {
    'a seek that undoes a handled event'(s, isBroken) {
      s.post('a');
      s.work('a', 'handle');
      if (isBroken) s.next(5000);
      s.call('seek', { to: 'end' });
      s.restWith('');
    },
    'a loss beside a cancelled event'(s, isBroken) {
      s.post('ab');
      s.call('drop', { id: 'a' });
      s.restWith(isBroken ? '' : 'b');
    },
    'a loss by retention, of which only a consumer was told'(s, isBroken) {
      s.post('a');
      s.warn(`${isBroken ? 'group books: ' : ''}events of ledger were removed before they were read`);
      s.restWith('');
    },
    'a delayed event that a seek back has cleared'(s, isBroken) {
      s.post('a', { delayMs: 100 });
      s.next(isBroken ? 1 : 100);
      s.call('seek', { to: 'back' });
      s.restWith('');
    },
    'a loss after an erase'(s, isBroken) {
      s.post('a');
      s.erase();
      s.post('b');
      s.restWith(isBroken ? '' : 'b');
    },
    'a loss from before the backup'(s, isBroken) {
      s.post('a');
      s.restores.push({ backup: s.next(), at: s.next().began });
      s.restWith(isBroken ? '' : 'a');
    },
  },
  'only what keeps failing is a dead letter, and only until its redrive': {
    'a sound event'(s, isBroken) {
      s.post('a', { mishap: isBroken ? 'throws' : 'broken' });
      s.restWith('', { letters: [letter] });
    },
    'a handled event'(s, isBroken) {
      s.post('a', { mishap: 'broken' });
      s.restWith('a', { letters: isBroken ? [letter] : [] });
    },
  },
  'a key keeps its order': {
    'a swap'(s, isBroken) {
      s.post('ab');
      s.read(isBroken ? 'b a' : 'a b');
    },
    'an event that overtakes a parked one'(s, isBroken) {
      s.parks = isBroken;
      s.post('a', { mishap: 'broken' });
      s.post('b');
      s.read('b a');
    },
  },
  'what a read has shown stays': {
    'an older state'(s, isBroken) {
      s.post('ab');
      s.read('a b');
      s.read(isBroken ? 'a' : 'a b');
    },
  },
  'a reply has the state after its event': {
    "another event's reply"(s, isBroken) {
      s.post('a');
      s.call('post', { ...WORK, id: 'b' }, { value: linesOf(isBroken ? 'a' : 'a b') });
    },
  },
  'a delayed event does not begin early': {
    'an early one'(s, isBroken) {
      s.post('a', { delayMs: 100 });
      s.next(isBroken ? 1 : 100);
      s.work('a', 'handle');
    },
    'an early one before the clock jumps'(s, isBroken) {
      s.post('a', { delayMs: 100 });
      s.jumps.push({ at: isBroken ? 1000 : s.next().began, byMs: 100 });
      s.work('a', 'handle');
    },
  },
  'a cancelled event never starts': {
    'an attempt'(s, isBroken) {
      s.post('a');
      s.call('drop', { id: undefined });
      s.post('b');
      s.work(isBroken ? 'a' : 'b', 'handle');
    },
  },
  'a seek to the start repeats what was handled': {
    'a seek without an effect'(s, isBroken) {
      s.post('a');
      s.read('a');
      s.call('seek', { to: 'start' });
      s.restWith(isBroken ? 'a' : 'a a');
    },
    'a cancel that silently outlasts the seek'(s, isBroken) {
      s.post('a');
      s.work('a', 'handle');
      s.next(10_000);
      s.call('drop', { id: undefined });
      s.read('a');
      s.call('seek', { to: 'start' });
      if (!isBroken) s.warn('a cancel still covers the earlier events of key "acme/ada"');
      s.restWith('a');
    },
  },
  'an emitted event arrives once, and in order': {
    'a duplicate'(s, isBroken) {
      s.post('a');
      s.restWith('a', { mirror: { [key]: linesOf(isBroken ? 'a a' : 'a') } });
    },
  },
  'stateOf, states and entries agree': {
    'a missing entry'(s, isBroken) {
      s.post('a');
      s.restWith('a', {
        ledger: { [key]: { lines: linesOf('a'), listed: linesOf('a'), entries: isBroken ? [] : ['a'] } },
      });
    },
  },
  'a timer fires once, unless it was replaced or cancelled': {
    'a replaced timer'(s, isBroken) {
      s.post('ab', { timer });
      s.read(isBroken ? 'a b a!' : 'a b b!');
    },
    'a lost timer'(s, isBroken) {
      s.post('a', { timer });
      s.restWith(isBroken ? 'a' : 'a a!');
    },
  },
  'a timer does not fire early': {
    'an early one'(s, isBroken) {
      s.post('a', { timer });
      s.read(isBroken ? 'a a!5' : 'a a!');
    },
  },
  'an event that was stored before a timer came due goes first': {
    'an overtaken event'(s, isBroken) {
      s.post('a', { timer });
      s.next(isBroken ? 1 : 100);
      s.post('b');
      s.restWith('a a! b');
    },
  },
  'a task has one outcome, which has a cause': {
    'a second outcome'(s, isBroken) {
      s.post('a', { task });
      s.work('a', 'task');
      s.read(isBroken ? 'a a:done a:done' : 'a a:done');
    },
    'an abort that nobody has asked for'(s, isBroken) {
      s.post('a', { task });
      s.post('b', { task: { ...task, name: isBroken ? 'b' : 'a', work: null } });
      s.read('a b a:cancelled');
    },
  },
  'what is committed never runs again': {
    'an attempt after a read'(s, isBroken) {
      s.post('a');
      s.read(isBroken ? 'a' : '');
      s.work('a', 'handle');
    },
  },
  'a stream shows a task that runs while it is followed': {
    'no chunk'(s, isBroken) {
      const { began } = s.next(3000);
      s.work('a', isBroken ? 'task' : 'handle');
      s.next(3000);
      s.call('follow', {}, { began, value: [] });
    },
  },
  'a stream has each chunk once, and in order': {
    'a repeat without a reset'(s, isBroken) {
      const chunk = (type: string, data: unknown) => ({ id: `${data}`, task: 'a', type, data });
      const reset = isBroken ? [] : [chunk('reset', '0')];
      s.call('follow', {}, { value: [chunk('data', 0), chunk('data', 1), ...reset, chunk('data', 1)] });
    },
  },
  'only what was started runs': {
    'an unknown run'(s, isBroken) {
      s.start('a');
      s.get(runOf(isBroken ? 'b' : 'a', 'waiting'));
    },
  },
  'get and result reflect each start that has resolved': {
    'no run'(s, isBroken) {
      s.start('a');
      s.get(isBroken ? undefined : runOf('a', 'waiting'));
    },
    'a repeated start that replaces a later one'(s, isBroken) {
      for (const id of 'aba') s.start(id);
      s.call('result', {}, { pipeline: 'mail', value: { type: 'done', result: { id: isBroken ? 'a' : 'b' } } });
    },
    'the result of an earlier start'(s, isBroken) {
      s.start('a');
      s.start('b', { ifOpen: isBroken ? 'update' : 'ignore' });
      s.call('result', {}, { pipeline: 'mail', value: { type: 'done', result: { id: 'a' } } });
    },
  },
  'a result belongs to the start that its caller waits for': {
    'the result of the job before a dropped start'(s, isBroken) {
      s.start('a');
      s.start('b');
      const { began } = s.next(100);
      s.get(runOf('b', 'waiting'));
      s.call('drop', { id: undefined }, { pipeline: 'mail' });
      const value: Ending = isBroken ? { type: 'done', result: { id: 'a' } } : { type: 'cancelled' };
      s.call('result', {}, { pipeline: 'mail', began, value });
    },
    'a cancel that nobody has asked for'(s, isBroken) {
      s.start('a');
      if (!isBroken) s.cancel();
      s.call('result', {}, { pipeline: 'mail', value: { type: 'cancelled' } });
    },
  },
  'get reflects each cancel that has resolved': {
    'an open run'(s, isBroken) {
      s.start('a');
      s.cancel();
      s.get(runOf('a', 'running', { isUndoing: !isBroken }));
    },
  },
  'the phase of a run has a cause': {
    'done without an attempt'(s, isBroken) {
      s.start('a');
      s.work('a', 'run', { how: isBroken ? 'threw' : 'returned' });
      s.get(runOf('a', 'done'));
    },
    'cancelled by an earlier cancel'(s, isBroken) {
      s.cancel();
      s.start('a');
      if (!isBroken) s.cancel();
      s.get(runOf('a', 'cancelled'));
    },
  },
  'an ended run is final': {
    'a failed job that runs without a retry'(s, isBroken) {
      s.start('a', { mishap: 'fatal' });
      s.get(runOf('a', 'failed'));
      if (!isBroken) s.call('retry', {}, { pipeline: 'mail' });
      s.get(runOf('a', 'running'));
    },
  },
  'neither a run nor its child works after its end': {
    "a child's step"(s, isBroken) {
      s.order('a', { isDeclined: true });
      s.get(runOf('a', isBroken ? 'failed' : 'suspended'), 'order');
      s.work('a', 'book');
    },
  },
  'after a cancel, nothing begins that had not begun': {
    'a first attempt'(s, isBroken) {
      s.start('a');
      if (!isBroken) s.work('a', 'run', { how: 'threw' });
      s.cancel();
      s.work('a', 'run');
    },
  },
  'a delayed job does not begin early': {
    'an early one'(s, isBroken) {
      s.start('a', { delayMs: 100 });
      s.next(isBroken ? 50 : 100);
      s.work('a', 'run');
    },
  },
  'a job or a step keeps its id': {
    'another id'(s, isBroken) {
      s.work('a', 'run', { how: 'threw', token: '1' });
      s.work('a', 'run', { token: isBroken ? '2' : '1' });
    },
  },
  'get, list, counts and result agree': {
    'a wrong count'(s, isBroken) {
      s.rest({ runs: { mail: { ...viewsOf(runOf('a', 'done')), counts: { done: 1, waiting: Number(isBroken) } } } });
    },
    'another result'(s, isBroken) {
      s.rest({
        runs: { mail: viewsOf(runOf('a', 'done'), { [key]: { type: 'done', result: { id: isBroken ? 'b' : 'a' } } }) },
      });
    },
  },
  'a schedule goes on': {
    'no job after a fault'(s, isBroken) {
      s.hasSchedule = true;
      s.work('a', 'run', { pipeline: 'tick' });
      if (isBroken) s.strike('death');
      s.rest();
    },
  },
  'steps, children and undos run one after another': {
    "a child's undo after its parent's": (s, isBroken) => s.work('a', isBroken ? 'refund unpack' : 'unpack refund'),
  },
  'map runs each item, a few at a time, and keeps the order of the results': {
    'a third item'(s, isBroken) {
      s.order('a', { items: 3 });
      for (const item of isBroken ? [0, 1, 2] : [0, 1]) s.work('a', 'pick', { item, ended: 100 });
      s.restWithRuns({ order: runOf('a', 'cancelled') });
    },
    'results in the order of their ends'(s, isBroken) {
      s.order('a', { items: 2 });
      for (const item of [1, 0]) s.work('a', 'pick', { item });
      const result = { id: 'a', picked: isBroken ? [1, 0] : [0, 1] };
      s.restWithRuns({ order: runOf('a', 'done', { result }) }, 'acall aemit');
    },
  },
  'a failed or cancelled run is undone, and no other': {
    'a step that stays'(s, isBroken) {
      s.order('a');
      s.work('a', isBroken ? 'charge pack refund' : 'charge pack unpack refund');
      s.restWithRuns({ order: runOf('a', 'cancelled') });
    },
  },
  'a child has ended when its parent has': {
    'a held child'(s, isBroken) {
      s.order('a', { mishap: 'broken' });
      s.restWithRuns({ order: runOf('a', 'cancelled'), shipping: runOf('a', isBroken ? 'held' : 'cancelled') });
    },
  },
  'a wait gets an event that came in time, and no other': {
    'a repeated event that counts twice'(s, isBroken) {
      s.order('a', { approvalMs: 100 });
      for (const outcome of ['unknown', 'acknowledged'] as const)
        s.call('approve', { id: 'b' }, { pipeline: 'order', outcome });
      const result = { id: 'a', isApproved: true, isApprovedTwice: isBroken };
      s.restWithRuns({ order: runOf('a', 'done', { result }) }, 'acall aemit');
    },
    'a missed event'(s, isBroken) {
      s.order('a', { approvalMs: 100 });
      s.call('approve', { id: 'b' }, { pipeline: 'order' });
      s.restWithRuns({ order: runOf('a', 'done', { result: { id: 'a', isApproved: !isBroken } }) }, 'acall aemit');
    },
  },
  'a call or an emit of a run takes effect once': {
    'a second call'(s, isBroken) {
      s.order('a');
      s.restWithRuns({ order: runOf('a', 'done') }, isBroken ? 'acall acall aemit' : 'acall aemit');
    },
  },
  'rounds run one after another, each with new step ids': {
    'a step of an old round'(s, isBroken) {
      for (const round of isBroken ? [2, 1] : [1, 2]) s.round(round);
    },
    'an id of the last round'(s, isBroken) {
      for (const round of [1, 2]) s.round(round, 'renew', { token: isBroken ? 'same' : `id ${round}` });
    },
    'a skipped round'(s, isBroken) {
      s.plan();
      for (const round of isBroken ? [2] : [1, 2]) s.round(round);
      s.restWithPlan('done');
    },
  },
  'a new round has the deployed version, and never a lower one than the last': {
    'a round that misses a deploy'(s, isBroken) {
      s.lives.push({ began: 0, readyAt: 0, ended: Infinity, version: 2 });
      for (const round of [1, 2]) s.round(round, 'renew', { version: isBroken ? 1 : round });
    },
  },
  'events cross the seams of rounds once, and in their order': {
    'a lost event': withNotes('x'),
    'a repeated event': withNotes('xxy'),
    'swapped events': withNotes('yx'),
  },
  'a failure or a cancel undoes the open round, and no other': {
    'an undo of the round before'(s, isBroken) {
      s.plan();
      s.round(1, isBroken ? 'renew close revoke' : 'renew close');
      s.restWithPlan('cancelled');
    },
    'a step that stays'(s, isBroken) {
      s.plan();
      s.round(2, isBroken ? 'renew' : 'renew revoke');
      s.restWithPlan('cancelled');
    },
    'a child that stays'(s, isBroken) {
      s.plan({ child: 'receipt' });
      s.round(2, isBroken ? 'renew bill revoke' : 'renew bill credit revoke');
      s.restWithPlan('cancelled');
    },
  },
  'a child with a key responds to its own parent, and gets the events of that key': {
    "another parent's result": withBill({ id: 'b' }),
    'a lost early event': withBill({ isApproved: false }),
  },
  'no more jobs begin than the concurrency allows': {
    'a cut that is ignored'(s, isBroken) {
      s.call('slots', { slots: isBroken ? 1 : 2 });
      s.next(2000);
      for (const id of 'ab') s.job(id, { ended: 5000 });
    },
  },
  'a job does not wait beside a free slot': {
    'a raise that is ignored'(s, isBroken) {
      s.firstSlots = 1;
      s.fill('ab');
      if (isBroken) s.call('slots', { slots: 2 });
      for (const id of 'ab') s.job(id, s.next(2900));
    },
  },
  'a cancel of a selection takes all its jobs or none, and counts them': {
    'a wrong count'(s, isBroken) {
      s.fill('a');
      s.empty({ value: isBroken ? 0 : 1 });
    },
    'a cancel that a kill has cut in half'(s, isBroken) {
      s.fill('ab');
      s.empty({ outcome: 'unknown' });
      if (isBroken) s.job('b');
    },
  },
  'a retry of the delayed jobs ends their backoff, and nothing else does': {
    'a backoff that goes on': (s, isBroken) => s.retryInBackoff({ lagMs: isBroken ? 24_000 : 1 }),
    'another selection': (s, isBroken) => s.retryInBackoff({ endsBackoff: !isBroken }),
    'a wait that uses no attempt': (s, isBroken) => s.retryInBackoff({ mishap: isBroken ? 'later' : 'much-later' }),
  },
  'what is erased stays erased': {
    'a run that is back'(s, isBroken) {
      s.start('a');
      s.erase(isBroken ? { key: 'acme/', isPrefix: true } : { key: 'acme/' });
      s.get(runOf('a', 'waiting'));
    },
  },
  'no file has what is erased, unless the result says so': {
    'a file': (s, isBroken) =>
      s.erase({ value: { left: [{ kind: 'file', detail: '/a.cut' }], files: [isBroken ? '/a.log' : '/a.cut'] } }),
  },
  'a paused pipeline begins no new work': {
    'an event'(s, isBroken) {
      s.call('pause', { only: isBroken ? undefined : 'tasks' });
      s.post('a');
      s.work('a', 'handle');
    },
  },
  'a key runs one event or job at a time': {
    'a timer beside an event'(s, isBroken) {
      s.work('a', 'handle', { ended: 100 });
      s.work('b', isBroken ? 'timer' : 'task');
    },
  },
  'a tenant keeps to its limit': {
    'a second job'(s, isBroken) {
      s.work('a', 'run', { pipeline: 'report', ended: 100 });
      s.work('b', 'run', { pipeline: 'report', key: isBroken ? 'acme/bob' : 'zeta/cy' });
    },
  },
  'a consumer gets each event, in the order of its key': {
    'an event after a failed one'(s, isBroken) {
      s.post('ab');
      s.work('a', 'consume', { how: isBroken ? 'threw' : 'returned' });
      s.work('b', 'consume');
    },
    'a missed event'(s, isBroken) {
      s.hasConsumer = true;
      s.post('a');
      if (!isBroken) s.work('a', 'consume');
      s.restWith('a');
    },
  },
  'a consumer repeats an event only after a fault': {
    'a repeat'(s, isBroken) {
      s.work('a', 'consume');
      if (!isBroken) s.strike('death');
      s.work('a', 'consume');
    },
  },
  'a large chunk that does not fit on the disk waits': {
    'one that takes the last space': (s, isBroken) =>
      s.saves.push({ id: 'a', freeBytes: isBroken ? 2 ** 20 : 2 ** 30, ...s.next() }),
    'one that fails'(s, isBroken) {
      if (!isBroken) s.strike('death');
      s.saves.push({ id: 'a', freeBytes: 0, error: 'ENOSPC', ...s.next() });
    },
  },
  'a valid call does not fail with a mistake in the code': {
    'a TypeError'(s, isBroken) {
      s.strike('freeze');
      s.reject(isBroken ? 'TypeError' : 'Error', 5000);
    },
  },
  'a read writes nothing': { 'a write': (s, isBroken) => s.rest({ written: Number(isBroken) }) },
  'once the faults end, all work ends or says why it is held': {
    'work that waits': (s, isBroken) => s.rest({ unfinished: isBroken ? ['mail has 1 waiting'] : [] }),
    'a hold after the repair'(s, isBroken) {
      s.order('a', { mishap: 'broken' });
      s.restWithRuns({ order: runOf('a', 'held') }, '', { isRepaired: isBroken });
    },
  },
  'a timer that came due before a start goes before later events': {
    'a timer that is replaced'(s, isBroken) {
      s.post('a', { timer });
      s.work('a', 'handle');
      s.next(200);
      const { began, ended } = s.next();
      s.lives.push({ began, readyAt: ended, ended: Infinity });
      s.post('b', { timer });
      s.work('b', 'handle');
      s.restWith(isBroken ? 'a b b!' : 'a a! b b!');
    },
  },
  'a retry waits no longer than its backoff, whatever the clock says': {
    'a long wait without a fault'(s, isBroken) {
      s.work('a', 'task', { how: 'threw' });
      const wait = s.next(20_000);
      if (!isBroken) s.strike('freeze', wait);
      s.work('a', 'task');
    },
  },
  'a key runs in one process at a time': {
    'a call that outlasts a handover'(s, isBroken) {
      s.work('a', 'handle', { ended: 100 });
      if (!isBroken) s.warn('1 calls have not ended on their aborted signal');
      s.work('a', 'handle', { process: 2 });
    },
  },
  'a job, step or task that has returned runs again only after a fault': {
    'a repeat after the death of another process'(s, isBroken) {
      s.work('a', 'run');
      s.strike('death', s.next(), isBroken ? 2 : 1);
      s.work('a', 'run', { process: 3 });
    },
    'a repeat of an outcome that had time to be stored'(s, isBroken) {
      s.work('a', 'run');
      const wait = s.next(5000);
      if (!isBroken) s.strike('full-disk', wait);
      s.strike('death');
      s.work('a', 'run', { process: 2 });
    },
    'a repeat after an outage in which nobody can take over'(s, isBroken) {
      s.onKafkaSince = isBroken ? Infinity : 0;
      s.work('a', 'run');
      s.strike('freeze', s.next(20_000));
      s.work('a', 'run');
    },
    'a takeover after a short outage'(s, isBroken) {
      s.onKafkaSince = 0;
      s.work('a', 'run');
      s.strike('freeze', s.next(isBroken ? 3000 : 20_000));
      s.work('a', 'run', { process: 2 });
    },
    'a repeat after an orderly stop'(s, isBroken) {
      s.work('a', 'run');
      const stop = s.next();
      s.lives.push({ began: 0, readyAt: 0, ended: stop.began, goneAt: stop.ended });
      if (!isBroken) s.strike('full-disk', stop);
      s.work('a', 'run', { process: 2 });
    },
    'a repeat of what the backup has'(s, isBroken) {
      s.work('a', 'run');
      if (isBroken) s.next(5000);
      s.restores.push({ backup: s.next(), at: s.next().began });
      s.work('a', 'run', { process: 2 });
    },
    'a task whose event a seek has not repeated'(s, isBroken) {
      s.post('a', { task });
      s.work('a', 'handle task');
      s.next(5000);
      s.call('seek', { to: 'back' });
      s.work('a', isBroken ? 'task' : 'handle task');
    },
    'a repeat in a calm world'(s, isBroken) {
      s.work('a', 'run');
      if (!isBroken) s.strike('death');
      s.work('a', 'run');
    },
  },
  'a job, step or task is interrupted only by a fault, a move, or the stop of its own process': {
    'a stored job that a full disk aborts'(s, isBroken) {
      const { began } = s.next(isBroken ? 5000 : 500);
      s.strike('full-disk');
      s.warn('[mail] a call runs again once there is space');
      s.work('a', 'run', { pipeline: 'mail', how: 'aborted', began });
      s.work('a', 'run', { pipeline: 'mail' });
    },
    'a step that a rebalance aborts'(s, isBroken) {
      s.lives.push({ began: 0, readyAt: 0, ended: isBroken ? Infinity : 0 });
      s.work('a', 'charge', { how: 'aborted' });
      s.work('a', 'charge', { process: 2 });
    },
  },
  'a job or step that keeps failing is tried no more often than it may be': {
    'a fifth attempt'(s, isBroken) {
      s.start('a', { mishap: 'broken' });
      s.work('a', 'run run run run', { how: 'threw' });
      if (!isBroken) s.call('retry', {}, { pipeline: 'mail' });
      s.work('a', 'run', { how: 'threw' });
    },
    'a retry of an error that allows none'(s, isBroken) {
      s.start('a', { mishap: isBroken ? 'fatal' : 'broken' });
      s.work('a', 'run run', { how: 'threw' });
    },
  },
  'a call rejects only as the manual says': {
    'an error in the outage of another process'(s, isBroken) {
      s.strike('broker-outage', s.next(), isBroken ? 2 : 1);
      s.reject('ECONNREFUSED');
    },
    'an error long after an outage'(s, isBroken) {
      s.strike('broker-outage');
      s.next(isBroken ? 20_000 : 1000);
      s.reject('ECONNREFUSED');
    },
    'an error that has nothing to do with its outage'(s, isBroken) {
      s.strike(isBroken ? 'broker-outage' : 'full-disk');
      s.reject('the disk is full');
    },
    'an error with another code than that of a lost connection'(s, isBroken) {
      const span = s.next();
      s.strike('death', span, 2);
      const rejection = { error: 'any wording', code: isBroken ? 'LOG_CORRUPT' : 'CONNECTION_LOST', at: span.ended };
      s.call('redrive', {}, { ...span, outcome: 'unknown', rejection });
    },
    'a refusal without its cause'(s, isBroken) {
      if (!isBroken) s.erase();
      s.call('redrive', {}, { outcome: 'unknown', rejection: { error: 'an erase is in progress', at: 9 } });
    },
  },
  'a start, a stop or a command fails only as the manual says': {
    "a start beside another computer's full disk"(s, isBroken) {
      s.strike('full-disk', s.next(), isBroken ? 2 : 1);
      s.failures.push({ of: 'start', process: 1, error: 'ENOSPC', ...s.next() });
    },
    'a move that blames its own copy'(s, isBroken) {
      s.strike('broker-outage');
      s.failures.push({
        of: 'events move',
        process: 1,
        error: isBroken ? 'the copy differs' : 'late',
        ...s.next(5000),
      });
    },
  },
  'only a power cut damages a store of keys': {
    'a missing record after a kill'(s, isBroken) {
      s.strike(isBroken ? 'death' : 'power-cut');
      s.warn('rebuilding its store of keys from topic ledger.state: record 12 is missing');
    },
  },
  'a start that ignores an open job never runs': {
    'a second job'(s, isBroken) {
      s.start('a');
      s.work('a', 'run', { pipeline: 'mail', ended: 9000 });
      s.start('b', { ifOpen: isBroken ? 'ignore' : 'update' });
      s.next(9000);
      s.work('b', 'run', { pipeline: 'mail' });
    },
  },
  'a schedule skips no time': {
    'a missing job'(s, isBroken) {
      s.work('a', 'run', { pipeline: 'tick' });
      s.next(isBroken ? 40_000 : 20_000);
      s.work('b', 'run', { pipeline: 'tick' });
    },
  },
  'a run goes only by its expiry, or by a removal after its end': {
    'an early expiry'(s, isWrong) {
      s.add('a');
      s.next(isWrong ? KEEP_MS - 100 : KEEP_MS);
      s.look('');
    },
    'an expiry that deletes the next run of its key'(s, isWrong) {
      s.add('a');
      s.next(KEEP_MS);
      s.add('b');
      s.look(isWrong ? '' : 'b');
    },
    'the removal of an open run'(s, isWrong) {
      s.add('a', isWrong ? 5000 : 0);
      s.call('remove', {}, { pipeline: 'memo', outcome: 'unknown' });
      s.look('');
    },
  },
  'a removed run stays gone': {
    'a run that comes back'(s, isWrong) {
      s.addAndRemove(1);
      s.look(isWrong ? 'a' : '');
    },
  },
  'a removal counts the runs that it has deleted': {
    'too few': (s, isWrong) => s.addAndRemove(isWrong ? 0 : 1),
    'too many': (s, isWrong) => s.addAndRemove(isWrong ? 2 : 1),
  },
  'every ended run expires': {
    'a run that stays'(s, isWrong) {
      s.add('a');
      s.next(KEEP_MS);
      s.look(isWrong ? 'a' : '', true);
    },
  },
  'an event with a start reaches one run, or is one dead letter': {
    'a lost event': (s, isWrong) => s.comment('a', isWrong ? '' : 'b'),
    'an event in two runs': (s, isWrong) => s.comment(isWrong ? 'abb' : 'ab', ''),
    'a dead letter that was read': (s, isWrong) => s.comment('ab', isWrong ? 'b' : ''),
  },
  'only a failure or a cancel makes an event with a start a dead letter': {
    'one after a return': (s, isWrong) => s.comment('a', 'b', isWrong ? 'can begin no run' : undefined),
  },
  'events with a start pass from run to run in their order': {
    'a swap': (s, isWrong) => s.comment(isWrong ? 'ba' : 'ab', ''),
  },
  'a source has each acknowledged event once': {
    'a lost event': (s, isWrong) => (isWrong ? s.tally('1', '1') : s.tally('1 2', '1 2')),
  },
  'no event of a stream is discarded': {
    'a late event'(s, isWrong) {
      if (isWrong) s.warn('[in] operator window discards events (late)');
      s.tally('1 2', '1 2');
    },
  },
  'each value on which a function throws becomes one dead letter, and no other does': {
    'a lost letter': (s, isWrong) => s.scan(isWrong ? { dead: [] } : {}),
    'a repeated letter': (s, isWrong) => s.scan(isWrong ? { dead: [2, 2] } : {}),
    'a letter for a sound value': (s, isWrong) => s.scan(isWrong ? { dead: [2, 3] } : {}),
    'more letters than reprocesses'(s, isWrong) {
      s.call('reprocess', {}, { pipeline: 'sums', key: 'out', outcome: 'unknown' });
      s.scan({ dead: isWrong ? [2, 2, 2] : [2, 2] });
    },
  },
  'the results of a stream equal a plain computation': {
    'a lost result': (s, isWrong) => s.tally('1 2', isWrong ? '1' : '1 2'),
    'a repeated result': (s, isWrong) => s.tally('1 2', isWrong ? '1 2 2' : '1 2'),
    'a false result': (s, isWrong) => s.tally('1 2', isWrong ? '1 2 3' : '1 2'),
    'a result that only an earlier round has': (s, isWrong) => s.tally('1 2', isWrong ? '1 2 2b' : '1 1b 2b'),
    'a false result of an earlier round': (s, isWrong) => s.tally('1 2', isWrong ? '3 1b 2b' : '1 1b 2b'),
  },
  'every process reads the latest result of each key from `keep`': {
    'an older value': (s, isWrong) => s.scan(isWrong ? { seen: [1] } : {}),
    'no value': (s, isWrong) => s.scan(isWrong ? { seen: [] } : {}),
    'a false value on the way': (s, isWrong) => s.scan(isWrong ? { seen: [1, 2, 3] } : {}),
  },
  'a reprocess gives all results again': {
    'one without results'(s, isWrong) {
      s.call('reprocess', {}, { pipeline: 'in', key: 'out' });
      s.tally('1 2', isWrong ? '1 2' : '1 2 1b 2b');
    },
  },
};

function rulesBrokenBy(write: Case, isBroken: boolean): string[] {
  const script = new Script();
  write(script, isBroken);
  return [...new Set([...audit(script)].map(({ rule }) => rule))];
}

const auditor = suite('world/auditor');

auditor('has a case for each rule', () => assert.equal(Object.keys(CASES), Object.keys(RULES)));

for (const [rule, cases] of Object.entries(CASES))
  for (const [name, write] of Object.entries(cases))
    auditor(`${rule}: finds ${name}`, () => {
      assert.equal(rulesBrokenBy(write, false), []);
      assert.equal(rulesBrokenBy(write, true), [rule]);
    });

auditor('counts the uses of each excuse, and the work that could have used one', () => {
  const s = new Script();
  s.work('a', 'run');
  s.next(5000);
  s.work('b', 'run');
  s.work('c', 'charge finish');
  s.strike('death');
  s.work('b', 'run', { process: 2 });
  const summary = describeLeniency([leniencyOf(s)]).join('\n');
  assert.match(summary, '1 × a repeat after the death of its process');
  assert.match(summary, 'could run again: 2 of 5 (40.0 %)');
});

auditor.run();
