/**
 * What each kind of step does with a row that leaves: it passes the deletion on, applies it, or takes events and so ends it.
 *
 * A deletion travels only towards a table or `to({ tombstones })`. Some rows leave with a last value: `null`, the zero of an empty group,
 * or a pair without sides. A step that does not apply the deletion gets that value instead, like any other. tables.ts refuses the chains
 * in which a step would lose a deletion, and linked-step.ts follows the routes that this file finds.
 */

import type { Call } from './builder.ts';
import type { Kind } from './kinds.ts';
import { OF_ONE_BRANCH, REASONS, type Reason, type Route, type Routes } from './routes.ts';

type Rule =
  /** It holds rows, and removes one for these reasons. */
  | { readonly type: 'applies'; readonly reasons: readonly Reason[] }
  /** Its values keep their keys. With `wrapsNull`, it would make a value of a null, or lose it, so that passes as a deletion too. */
  | { readonly type: 'passes'; readonly wrapsNull: boolean }
  /** It applies the deletion to one side, if a table follows. */
  | { readonly type: 'clears' }
  /** It can pass on only a row that has a last value. */
  | { readonly type: 'rekeys' }
  /** It cannot know which rows it has made of the one that leaves. */
  | { readonly type: 'loses' }
  /** It takes events. */
  | { readonly type: 'ends' };

const ENDS: Rule = { type: 'ends' };
const PASSES: Rule = { type: 'passes', wrapsNull: false };
const PASSES_NULL: Rule = { type: 'passes', wrapsNull: true };
/** It shows a group's zero, and has a `ttlMs` of its own. */
const KEEPS: Rule = { type: 'applies', reasons: ['deleted', 'dropped', 'withdrawn'] };
const GROUPS: Rule = { type: 'applies', reasons: REASONS };
/** A topic has each window's results, and not only the latest. */
const WRITES_TOMBSTONES: Rule = { type: 'applies', reasons: ['deleted', 'dropped', 'expired'] };

const RULES: Record<Kind, (step: Pick<Call, 'plan'>, side: number) => Rule> = {
  from: () => ENDS,
  filter: ({ plan }) => (plan.deletes ? PASSES_NULL : PASSES),
  map: () => PASSES_NULL,
  mapAsync: () => PASSES_NULL,
  tap: () => PASSES,
  dedupe: ({ plan }) => (plan.comparesIds ? PASSES : PASSES_NULL),
  merge: () => PASSES,
  expiry: () => PASSES,
  lookup: (_, side) => (side === 0 ? PASSES_NULL : KEEPS),
  combineLatest: () => ({ type: 'clears' }),
  keyBy: () => ({ type: 'rekeys' }),
  flatMap: () => ({ type: 'loses' }),
  scan: () => ENDS,
  window: () => ENDS,
  sliding: () => ENDS,
  join: () => ENDS,
  process: () => ENDS,
  operator: () => ENDS,
  groupBy: () => GROUPS,
  keep: () => KEEPS,
  to: ({ plan }) => (plan.writesTombstones ? WRITES_TOMBSTONES : ENDS),
};

export function ruleOf(step: Pick<Call, 'kind' | 'plan'>, side: number): Rule {
  return RULES[step.kind](step, side);
}

export interface Edge {
  readonly at: number;
  readonly side: number;
}

const ONLY_VALUE: Route = { takesDeletion: false, takesValue: true };
const ONLY_DELETION: Route = { takesDeletion: true, takesValue: false };

export function consumersOf(calls: readonly Pick<Call, 'inputs'>[], position: number): readonly Edge[] {
  return calls.flatMap(({ inputs }, at) => inputs.flatMap((input, side) => (input === position ? { at, side } : [])));
}

/** By step and input. */
export function routesOf(calls: readonly Call[]): readonly (readonly Routes[])[] {
  const routes: (readonly Routes[])[] = [];
  for (const [position, call] of [...calls.entries()].reverse()) {
    const later = consumersOf(calls, position).map(({ at, side }) => routes[at]?.[side] as Routes);
    const behind = (reason: Reason): Route => ({
      takesDeletion: later.some((one) => one[reason].takesDeletion),
      takesValue: later.some((one) => one[reason].takesValue),
    });
    // `from` has no input, but gets its items at the first.
    routes[position] = Array.from({ length: Math.max(1, call.inputs.length) }, (_, side) => {
      const rule = ruleOf(call, side);
      const own = Object.fromEntries(REASONS.map((reason) => [reason, routeOf(rule, reason, behind)]));
      const skipsNull = rule.type === 'passes' && rule.wrapsNull && behind('deleted').takesDeletion;
      return { ...own, ofNull: !skipsNull ? 'value' : takesSignals(call) ? 'unless-signal' : 'deletion' } as Routes;
    });
  }
  return routes;
}

function routeOf(rule: Rule, reason: Reason, behind: (reason: Reason) => Route): Route {
  switch (rule.type) {
    case 'applies':
      return rule.reasons.includes(reason) ? ONLY_DELETION : ONLY_VALUE;
    case 'passes':
      return behind(reason);
    case 'clears': {
      // A side has only its latest result, whatever the window. And a step that shows a zero has to get it in its pair.
      const { takesDeletion, takesValue } = behind(reason === 'withdrawn' ? 'dropped' : reason);
      return takesDeletion && !(reason === 'emptied' && takesValue) ? ONLY_DELETION : ONLY_VALUE;
    }
    case 'rekeys':
      return { takesDeletion: !OF_ONE_BRANCH.includes(reason) && behind(reason).takesDeletion, takesValue: true };
    case 'loses':
    case 'ends':
      return ONLY_VALUE;
  }
}

/**
 * An event without data may be a tombstone, or a *signal* such as a heartbeat. Only its context can tell, so a function that takes
 * nothing but the value cannot mean it as a signal.
 */
function takesSignals({ args: [first] }: Call): boolean {
  const given = typeof first === 'function' ? first : (first as { by?: unknown } | undefined)?.by;
  return typeof given === 'function' && given.length !== 1;
}

/** A step that a deletion reaches. */
export interface Stop<Step> {
  readonly step: Step;
  readonly side: number;
  /** The first step on the way that cannot pass it on. Null if it arrives. */
  readonly lostIn: Step | null;
}

/** The steps that a deletion from this step reaches, or would reach if no step lost it. @param reason  one without a last value */
export function stopsAfter<Step extends Call>(steps: readonly Step[], position: number, reason: Reason) {
  const stops: Stop<Step>[] = [];
  const follow = (from: number, lostIn: Step | null, why: Reason): void => {
    for (const { at, side } of consumersOf(steps, from)) {
      const step = steps[at] as Step;
      const rule = ruleOf(step, side);
      const isKnown = stops.some((one) => one.step === step && one.side === side && one.lostIn === lostIn);
      if (isKnown || rule.type === 'ends' || (rule.type === 'applies' && !rule.reasons.includes(why))) continue;
      stops.push({ step, side, lostIn });
      if (rule.type === 'passes') follow(at, lostIn, why);
      else if (rule.type === 'clears') follow(at, lostIn, why === 'withdrawn' ? 'dropped' : why);
      else if (rule.type !== 'applies') follow(at, lostIn ?? step, why);
    }
  };
  follow(position, null, reason);
  return stops;
}

/** Those of them that would apply it. */
export function tablesAfter<Step extends Call>(steps: readonly Step[], position: number, reason: Reason) {
  return stopsAfter(steps, position, reason).filter(({ step, side }) => ruleOf(step, side).type === 'applies');
}
