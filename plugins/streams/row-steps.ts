/**
 * Gives a stream the state that its deletions need. Other streams get none:
 * - A step `expiry` goes between a `keep` with `ttlMs` and the steps that are chained to it, if a later one has to learn of the expiry.
 * - A `merge` remembers which branch has written each row, if a branch can take its own rows back.
 */

import type { Call } from './builder.ts';
import { consumersOf, routesOf, ruleOf, tablesAfter } from './deletions.ts';
import { expiry } from './steps/expiry.ts';
import { mergeOfRows } from './steps/merge.ts';

export function withRowSteps(calls: readonly Call[]): readonly Call[] {
  return withMergesOfRows(withExpiries(calls));
}

function withExpiries(calls: readonly Call[]): readonly Call[] {
  const all: Call[] = [];
  /** By a call's old position: its new one, and that of its step `expiry`. */
  const [moved, expiries] = [new Map<number, number>(), new Map<number, number>()];
  for (const [at, call] of calls.entries()) {
    const inputs = call.inputs.map((input, side) => {
      const [position, keepAt = -1] = [moved.get(input) as number, call.keptBy?.[side]];
      const keep = calls[keepAt]?.plan;
      const ttlMs = keep?.keeps?.ttlMs ?? null;
      if (ttlMs === null || !needsExpiry(calls, at, side)) return position;
      const plan = expiry.plan(`${keep?.name ?? 'keep'}-expiry`, ttlMs);
      const add = () => all.push({ kind: 'expiry', plan, inputs: [position], args: [], options: [{ ttlMs }] }) - 1;
      return expiries.getOrInsertComputed(keepAt, add);
    });
    moved.set(at, all.push({ ...call, inputs }) - 1);
  }
  return all;
}

/** Also if a step on the way would lose it, so that tables.ts finds that. */
function needsExpiry(calls: readonly Call[], at: number, side: number): boolean {
  const rule = ruleOf(calls[at] as Call, side);
  if (rule.type === 'applies') return rule.reasons.includes('expired');
  return rule.type !== 'ends' && tablesAfter(calls, at, 'expired').length > 0;
}

function withMergesOfRows(calls: readonly Call[]): readonly Call[] {
  const routes = routesOf(calls);
  const merges = new Set<number>();
  for (const [position, { plan }] of calls.entries()) {
    const reason = plan.removesFor;
    if (reason === undefined) continue;
    const reached = new Set([position]);
    for (const from of reached)
      for (const { at, side } of consumersOf(calls, from)) {
        const call = calls[at] as Call;
        if (ruleOf(call, side).type !== 'passes' || !routes[at]?.[side]?.[reason].takesDeletion) continue;
        if (call.kind === 'merge') merges.add(at);
        reached.add(at);
      }
  }
  const names = new Set<string>();
  return calls.map((call, at) => {
    if (!merges.has(at)) return call;
    // You cannot name a merge, so it finds its state after a deploy by the name of its table.
    const { kind, plan } = tablesAfter(calls, at, 'dropped')[0]?.step ?? call;
    let name = `${plan.name ?? kind}-merge`;
    for (let count = 2; names.has(name); count += 1) name = `${plan.name ?? kind}-merge-${count}`;
    names.add(name);
    return { ...call, plan: mergeOfRows(name) };
  });
}
