/**
 * Random workflows end the same way whether `run` is called once and kept in memory, or is replayed by a new handler after every commit.
 * The second way also loses some calls before their commit, as a crash does.
 */

import { setImmediate } from 'node:timers/promises';
import type { CloudEvent } from '../../../../core/hooks/index.ts';
import type { StepOptions, WorkflowContext } from '../../../../plugins/workflow/context.ts';
import { WorkflowHandler } from '../../../../plugins/workflow/handler.ts';
import { seededChance } from '../../../../runtime/app/testing/seeded-chance.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, random');

type Node =
  | { readonly type: 'step' | 'fail' | 'sleep' | 'wait' | 'emit'; readonly name: string; readonly ms: number }
  | { readonly type: 'list' | 'all' | 'race' | 'if' | 'catch' | 'finally'; readonly parts: readonly Node[] };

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
    const type = (['step', 'step', 'step', 'step', 'step', 'sleep', 'sleep', 'wait', 'wait', 'emit', 'fail'] as const)[
      below(11)
    ];
    const name = `n${count++}`;
    if (type === 'wait') for (let n = below(3); n > 0; n -= 1) events.push({ type: name, atMs: 1 + below(40) });
    return { type: type ?? 'step', name, ms: below(15) };
  };
  const node = (depth: number): Node => {
    const type = (['list', 'all', 'all', 'race', 'race', 'if', 'catch', 'finally', 'loop'] as const)[below(10)];
    if (depth === 0 || type === undefined) return leaf();
    const parts = Array.from({ length: 2 + below(2) }, () => node(depth - 1));
    if (type !== 'loop') return { type, parts };
    // A name may repeat only if its last use has ended.
    const [body = leaf()] = parts;
    return { type: 'list', parts: /race|all.*fail/.test(JSON.stringify(body)) ? parts : [body, body, body] };
  };
  const root: Node = { type: 'list', parts: [node(3), node(3), { type: 'step', name: 'last', ms: 0 }] };
  return { root, events: events.sort((a, b) => a.atMs - b.atMs) };
}

/** @returns everything that it saw, in order */
async function interpret(root: Node, context: WorkflowContext, effects: string[]): Promise<unknown> {
  const seen: unknown[] = [];
  const visit = async (node: Node | undefined): Promise<unknown> => {
    const value = node === undefined ? null : 'parts' in node ? await branch(node) : await leaf(node);
    seen.push(`${node !== undefined && 'name' in node ? node.name : node?.type}=${value}`);
    return value;
  };
  const leaf = async ({ type, name, ms }: Extract<Node, { name: string }>): Promise<unknown> => {
    if (type === 'sleep') return await context.sleep(name, ms);
    if (type === 'wait') return (await context.waitFor(name, { timeoutMs: ms }))?.data;
    if (type === 'emit') return context.emit(name, 'out', { type: name, data: seen.length });
    const action = async () => {
      const number = effects.push(name);
      if (type === 'fail') throw new Error(name);
      return number;
    };
    return await context.step(name, action, { attempts: 1, undo: (result) => effects.push(`undo ${name} ${result}`) });
  };
  const branch = async ({ type, parts }: Node & { parts: readonly Node[] }): Promise<unknown> => {
    const [first, second, third] = parts;
    if (type === 'all') return (await Promise.all(parts.map(visit))).join();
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

interface Wait {
  readonly name: string;
  readonly afterMs: number;
  readonly action?: () => Promise<unknown>;
  readonly undo?: StepOptions['undo'];
  /** Set at the first commit after its call. */
  dueMs?: number;
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

/** Plain promises and no replay. It keeps only the order of time: events, then sleeps and timeouts, then steps. */
async function uninterrupted({ root, events }: Script): Promise<Ending> {
  const [effects, emitted, early, later] = [[] as string[], [] as unknown[], [] as Script['events'][0][], [...events]];
  const open = new Set<Wait>();
  const undos: (() => unknown)[] = [];
  const wait = (given: Omit<Wait, 'resolve' | 'reject'>) =>
    new Promise<never>((resolve, reject) => open.add({ ...given, resolve, reject }));
  const context = {
    step: (name: string, action: () => Promise<unknown>, { undo }: StepOptions) =>
      wait({ name, action, undo, afterMs: 0 }),
    sleep: (name: string, afterMs: number) => wait({ name, afterMs }),
    waitFor: (name: string, { timeoutMs }: { timeoutMs: number }) => wait({ name, afterMs: timeoutMs }),
    emit: (_name: string, _topic: string, event: unknown) => void (end === null && emitted.push(event)),
  };
  let end: { status: string; result?: unknown } | null = null;
  interpret(root, unchecked(context), effects).then(
    (result) => (end ??= { status: 'done', result }),
    () => (end ??= { status: 'failed' }),
  );
  const settled: (() => void)[] = [];
  let [nowMs, isTimer, maySteps] = [0, false, false];
  for (await setImmediate(); end === null; await setImmediate()) {
    const waits = [...open];
    const due = waits.filter(({ dueMs = Infinity }) => isTimer && dueMs <= nowMs);
    const event = early.find(({ type }) => waits.some(({ name }) => name === type));
    const ended = event ? waits.find(({ name }) => name === event.type) : due.find(({ action }) => !action);
    if (settled.length > 0) settled.shift()?.();
    else if (ended !== undefined) {
      open.delete(ended);
      ended.resolve(event && { data: early.splice(early.indexOf(event), 1)[0]?.atMs });
    } else if (maySteps && due.length > 0) {
      maySteps = false;
      for (const step of due) {
        open.delete(step);
        await step.action?.().then(
          (value) => [undos.push(() => step.undo?.(value, unchecked({}))), settled.push(() => step.resolve(value))],
          (error) => settled.push(() => step.reject(error)),
        );
      }
    } else {
      nowMs = Math.min(later[0]?.atMs ?? Infinity, ...waits.map((one) => (one.dueMs ??= nowMs + one.afterMs)));
      const next = later[0]?.atMs === nowMs ? later.shift() : undefined;
      isTimer = maySteps = next === undefined;
      if (next?.type === 'cancel') end = { status: 'cancelled' };
      else if (next !== undefined) early.push(next);
    }
  }
  for (const { dueMs, undo } of open) if (dueMs !== undefined) undos.push(() => undo?.(undefined, unchecked({})));
  if (end.status !== 'done') for (const undo of undos.reverse()) undo();
  return { result: undefined, ...end, effects, emitted };
}

async function interrupted({ root, events }: Script, random: () => number): Promise<Ending> {
  const [emitted, later] = [[] as unknown[], [{ type: 'start', atMs: 0 }, ...events]];
  let [effects, nowMs, wakeMs, stored] = [[] as string[], 0, Infinity, 'null'];
  const clock = { now: () => nowMs, elapsedMs: () => nowMs };
  for (;;) {
    const state = JSON.parse(stored) ?? undefined;
    if (state?.endedAtMs !== undefined) return { status: state.status, result: state.result, effects, emitted };
    const next = (later[0]?.atMs ?? Infinity) <= wakeMs ? later[0] : undefined;
    nowMs = next?.atMs ?? wakeMs;
    assert.ok(Number.isFinite(nowMs), `the run is stuck: ${stored}`);
    const attempted = [...effects];
    const run = (_: CloudEvent, context: WorkflowContext) => interpret(root, context, attempted);
    const workflow = { name: 'random', startOn: 'start', cancelOn: 'cancel', keepMs: 1e9, retry: {}, run };
    const handler = new WorkflowHandler(
      unchecked<never>(workflow),
      undefined,
      unchecked({ clock, log: { warn() {} } }),
    );
    const handling = unchecked<Parameters<typeof handler.handle>[1]>({
      key: 'k',
      state,
      attempt: 1,
      signal: new AbortController().signal,
      replyLater: () => null,
    });
    const result = await (next === undefined
      ? handler.onTimer({ key: 'k', atMs: nowMs, data: undefined }, handling)
      : handler.handle({ specversion: '1.0', id: '1', source: '/', type: next.type, data: next.atMs }, handling));
    if (random() < 0.2) continue;
    if (next !== undefined) later.shift();
    if (result.state !== undefined) stored = JSON.stringify(result.state);
    if (result.timers?.continue !== undefined)
      wakeMs = unchecked<{ at?: number } | null>(result.timers.continue)?.at ?? Infinity;
    effects = attempted;
    emitted.push(...(result.events ?? []).map(({ event }) => event));
  }
}

t('a run that is interrupted after every commit ends as an uninterrupted one does', async () => {
  const seeds = seedsToPlay(300);
  const statuses = new Set<string>();
  for (const seed of seeds) {
    const random = seededChance(seed);
    const script = scriptOf(random);
    const expected = await uninterrupted(script);
    statuses.add(expected.status);
    assert.equal(await interrupted(script, random), expected, `SEED=${seed}`);
  }
  if (seeds.length >= 100) assert.equal([...statuses].sort(), ['cancelled', 'done', 'failed']);
});

t.run();
