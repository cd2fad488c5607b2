/**
 * A random workflow ends the same way whether its function stays in the cache, is replayed at every turn, or gets a new handler after
 * every commit. Commits are also lost, as after a refusal or a crash. In each way, no step is repeated and no undo is missed.
 */

import { setImmediate } from 'node:timers/promises';
import type { TaskOutcome, TaskSetting } from '../../../../core/hooks/index.ts';
import type { ProvidedContext } from '../../../../plugins/workflow/context.ts';
import { WorkflowHandler } from '../../../../plugins/workflow/handler.ts';
import type { TaskData } from '../../../../plugins/workflow/stored/records.ts';
import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, random');

const LEAVES = [
  'step',
  'step',
  'step',
  'step',
  'step',
  'step',
  'call',
  'call',
  'sleep',
  'sleep',
  'wait',
  'wait',
  'emit',
  'remind',
  'collect',
  'fail',
  'hang',
] as const;

type Node =
  | { readonly type: (typeof LEAVES)[number]; readonly name: string; readonly ms: number }
  | { readonly type: 'list' | 'all' | 'map' | 'race' | 'if' | 'catch' | 'finally'; readonly parts: readonly Node[] };

interface Script {
  readonly root: Node;
  /** In the order of time. */
  readonly events: readonly { readonly type: string; readonly atMs: number }[];
}

interface Ending {
  readonly status: string;
  readonly result: unknown;
  /** Steps and undos, in order. */
  readonly effects: readonly string[];
  readonly emitted: readonly unknown[];
}

function scriptOf(random: () => number): Script {
  const below = (count: number) => Math.floor(random() * count);
  const events = random() < 0.2 ? [{ type: 'cancel', atMs: 1 + below(40) }] : [];
  let count = 0;
  const leaf = (): Node => {
    const type = LEAVES[below(LEAVES.length)];
    const name = `n${count++}`;
    if (type === 'wait' || type === 'remind' || type === 'collect')
      for (let n = below(3); n > 0; n -= 1) events.push({ type: name, atMs: 1 + below(40) });
    return { type: type ?? 'step', name, ms: below(15) };
  };
  const node = (depth: number): Node => {
    const type = (['list', 'all', 'map', 'race', 'race', 'if', 'catch', 'finally', 'loop'] as const)[below(10)];
    if (depth === 0 || type === undefined) return leaf();
    const parts = Array.from({ length: 2 + below(2) }, () => node(depth - 1));
    if (type !== 'loop') return { type, parts };
    // A name may repeat only if its last use has ended.
    const [body = leaf()] = parts;
    return {
      type: 'list',
      parts: /race|all.*(fail|hang|call)/.test(JSON.stringify(body)) ? parts : [body, body, body],
    };
  };
  const root: Node = { type: 'list', parts: [node(3), node(3), { type: 'step', name: 'last', ms: 0 }] };
  return { root, events: events.sort((a, b) => a.atMs - b.atMs) };
}

/** @returns everything that it saw, in order */
async function interpret(root: Node, context: ProvidedContext, effects: string[]): Promise<unknown> {
  const seen: unknown[] = [];
  const visit = async (node: Node | undefined): Promise<unknown> => {
    const value = node === undefined ? null : 'parts' in node ? await branch(node) : await leaf(node);
    seen.push(`${node !== undefined && 'name' in node ? node.name : node?.type}=${value} at ${context.now()}`);
    return value;
  };
  const leaf = async ({ type, name, ms }: Extract<Node, { name: string }>): Promise<unknown> => {
    if (type === 'sleep') return await context.sleep(name, ms);
    if (type === 'wait') return (await context.waitFor(name, { timeoutMs: ms }))?.data;
    if (type === 'emit') return context.emit(name, 'out', { type: name, data: seen.length });
    if (type === 'call')
      return await context.call(name, 'out', { type: name, partitionkey: name }, { cancelWith: 'stop' });
    if (type === 'remind' || type === 'collect')
      return await raceInLoop(context, name, type === 'collect' ? 2 * ms : undefined);
    const action = async ({ id }: { id: string }) => {
      const number = effects.push(`${type} ${id}`);
      if (type === 'fail') throw new Error(name);
      return type === 'hang' ? await new Promise(() => {}) : number;
    };
    return await context.step(name, action, { attempts: 1, undo: (_, { stepId }) => effects.push(`undo ${stepId}`) });
  };
  const branch = async ({ type, parts }: Node & { parts: readonly Node[] }): Promise<unknown> => {
    const [first, second, third] = parts;
    if (type === 'all') return (await Promise.all(parts.map(visit))).join();
    if (type === 'map') return (await context.map(parts, visit, { concurrency: 2 })).join();
    if (type === 'race') return await Promise.race(parts.map(visit));
    if (type === 'if') return await visit((Number(await visit(first)) + seen.length) % 2 ? second : third);
    if (type === 'catch') return await visit(first).catch(() => visit(second));
    if (type === 'list') for (const part of parts) await visit(part);
    else {
      try {
        await visit(first);
      } finally {
        await visit(second);
      }
    }
    return null;
  };
  await visit(root);
  return [...seen];
}

async function raceInLoop({ waitFor, sleep, step }: ProvidedContext, name: string, timeoutMs: number | undefined) {
  const taken = [];
  for (let round = 0; round < 3; round += 1) {
    taken.push((await Promise.race([waitFor(name, { timeoutMs }), sleep(name, 4)]))?.data);
    await step(name, () => {});
  }
  return taken.join();
}

type Mode = 'cached' | 'replayed' | 'killed';

interface Commit {
  readonly state?: object;
  readonly entries?: Record<string, unknown>;
  readonly tasks?: Record<string, (TaskSetting & { data: TaskData }) | null>;
  readonly timers?: { continue?: { at: number } | null };
  readonly events?: unknown[];
}

/** A model of the runtime for one key. Each task waits for up to 5 ms, and its attempt then takes no time. */
class Model {
  readonly effects: string[] = [];
  readonly emitted: unknown[] = [];
  readonly #entries = new Map<string, string>();
  readonly #tasks = new Map<string, TaskSetting & { data: TaskData; atMs: number; isAborted?: true }>();
  readonly #random: () => number;
  readonly #handler: () => WorkflowHandler;
  #state = 'null';
  #nowMs = 0;
  #wakeMs = Infinity;
  #started = 0;

  constructor(root: Node, mode: Mode, random: () => number) {
    const run = (_: unknown, context: ProvidedContext) => interpret(root, context, this.effects);
    const workflow = {
      name: 'random',
      startOn: 'start',
      cancelOn: 'cancel',
      keepMs: 1e9,
      retry: { onExhausted: 'throw' },
      version: 1,
      run,
    };
    const clock = { now: () => this.#nowMs, elapsedMs: () => this.#nowMs, isVirtual: mode === 'replayed' };
    const create = () => new WorkflowHandler(unchecked(workflow), unchecked({ clock, log: { warn() {} } }));
    const kept = create();
    this.#handler = mode === 'killed' ? create : () => kept;
    this.#random = random;
  }

  async play(events: Script['events']): Promise<Ending> {
    const later = [{ type: 'start', atMs: 0 }, ...events];
    while (JSON.parse(this.#state)?.endedAtMs === undefined) {
      const [[name = '', task] = []] = [...this.#tasks].sort(([, a], [, b]) => a.atMs - b.atMs);
      const atMs = Math.min(later[0]?.atMs ?? Infinity, task?.atMs ?? Infinity, this.#wakeMs);
      assert.ok(Number.isFinite(atMs), `the run is stuck: ${this.#state}`);
      this.#nowMs = atMs;
      if (later[0]?.atMs === atMs) {
        const event = { id: '1', source: '/', type: later.shift()?.type, data: atMs };
        await this.#commit((handler) =>
          handler.handle(unchecked(event), unchecked({ ...this.#call<object>(), event })),
        );
      } else if (task?.atMs === atMs) {
        this.#tasks.delete(name);
        const reply = atMs % 7 === 0 ? { error: new Error('no') } : { result: atMs };
        const end = task.isAborted
          ? { error: { code: 'cancelled' } }
          : task.request
            ? reply
            : await this.#attempt(task.data);
        const outcome = unchecked<TaskOutcome<unknown, TaskData>>({ data: task.data, attempt: 1, ...end });
        await this.#commit((handler) => handler.onTask(outcome, this.#call()));
      } else {
        this.#wakeMs = Infinity;
        await this.#commit((handler) =>
          handler.onTimer({ name: 'continue', key: 'k', atMs, data: atMs }, this.#call()),
        );
      }
    }
    const { status, error } = JSON.parse(this.#state);
    return { status, result: error ?? this.#entries.get('result'), effects: this.effects, emitted: this.emitted };
  }

  async #attempt(data: TaskData): Promise<object> {
    const timeout = new AbortController();
    const running = this.#handler().runTask({ name: '', key: 'k', data }, this.#call(timeout.signal));
    const ended = running.then(
      (result) => ({ result }),
      (error) => ({ error }),
    );
    const end = await Promise.race([ended, setImmediate({ error: { message: 'timeout', isUncertain: true } })]);
    timeout.abort();
    return end;
  }

  #call<Call>(signal?: AbortSignal): Call {
    const list = async () =>
      [...this.#entries.keys()].sort().map((name) => ({ name, value: JSON.parse(this.#entries.get(name) ?? '') }));
    const state = JSON.parse(this.#state) ?? undefined;
    return unchecked({ key: 'k', state, entries: { list }, labels: {}, attempt: 1, signal, replyLater: () => null });
  }

  async #commit(call: (handler: WorkflowHandler) => Promise<unknown>): Promise<void> {
    while (this.#random() < 0.1) await call(this.#handler());
    const { state, entries = {}, tasks = {}, timers, events = [] } = unchecked<Commit>(await call(this.#handler()));
    if (state !== undefined) this.#state = JSON.stringify(state);
    if (timers?.continue !== undefined) this.#wakeMs = timers.continue?.at ?? Infinity;
    for (const [name, value] of Object.entries(entries)) {
      if (value === null) this.#entries.delete(name);
      else this.#entries.set(name, JSON.stringify(value));
    }
    for (const [name, task] of Object.entries(tasks)) {
      if (task === null) Object.assign(this.#tasks.get(name) ?? {}, { isAborted: true });
      else this.#tasks.set(name, { ...task, atMs: this.#nowMs + ((++this.#started * 5) % 6) });
      if (task?.request) this.emitted.push(task.request);
    }
    this.emitted.push(...events);
  }
}

function checkEffects({ status, effects }: Ending, seed: string): void {
  const idsOf = (kinds: RegExp) => effects.filter((one) => kinds.test(one)).map((one) => one.slice('step '.length));
  const [taken, undone] = [idsOf(/^(step|hang)/), idsOf(/^undo/)];
  assert.is(new Set(effects).size, effects.length, seed);
  if (status === 'done') assert.equal(undone, [], seed);
  else assert.equal(undone, taken.reverse(), seed);
}

t('a run ends alike whether it is cached, replayed at every turn, or killed after every commit', async () => {
  const seeds = seedsToPlay(40);
  const statuses = new Set<string>();
  for (const seed of seeds) {
    const random = seededChance(seed);
    const { root, events } = scriptOf(random);
    const expected = await new Model(root, 'cached', () => 1).play(events);
    statuses.add(expected.status);
    checkEffects(expected, `SEED=${seed}`);
    for (const mode of ['cached', 'replayed', 'killed'] as const)
      assert.equal(await new Model(root, mode, random).play(events), expected, `SEED=${seed}, ${mode}`);
  }
  if (seeds.length >= 40) assert.equal([...statuses].sort(), ['cancelled', 'done', 'failed']);
});

t.run();
