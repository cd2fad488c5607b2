/** Draws tables, and changes to them. Each has one right result: a step that depends on order never gets two values of one key and time. */

import type { Prng } from '../../simulation/prng.ts';
import { isFixed, type Kind, type Rule, type Step, type Table, type WindowStep } from './story.ts';

const RULES: readonly Rule[] = ['count', 'large', 'max', 'mean', 'distinct', 'top'];
const FIXED: readonly Kind[] = [
  { tumbling: { sizeMs: 10_000 } },
  { tumbling: { sizeMs: 10_000 } },
  { tumbling: { sizeMs: 30_000 } },
  { hopping: { sizeMs: 20_000, everyMs: 10_000 } },
  { hopping: { sizeMs: 25_000, everyMs: 10_000 } },
  { days: { timezone: 'Europe/Berlin' } },
];
const SESSION: Kind = { session: { gapMs: 9000 } };
const DAY_MS = 86_400_000;
const BY_GROUP: Step = { type: 'keyBy', by: 'group' };
const SAME: Step = { type: 'map', factor: 1 };
const WRAP: Step = { type: 'wrap' };
const WHERE: Step = { type: 'filter', deletes: true, isDefault: false };
/** Its default is to delete. */
const HAVING: Step = { type: 'filter', deletes: true, isDefault: true };

function fits(inner: Kind, outer: Kind): boolean {
  if ('days' in inner) return 'days' in outer;
  const spans = 'tumbling' in outer ? outer.tumbling : 'hopping' in outer ? outer.hopping : {};
  return !('tumbling' in inner) || Object.values(spans).every((spanMs) => Number(spanMs) % inner.tumbling.sizeMs === 0);
}

/** Such a table is refused. */
export function splitsWindow({ steps }: Table): boolean {
  const [inner, outer] = steps.filter((step) => step.type === 'window');
  return inner !== undefined && outer !== undefined && !fits(inner.kind, outer.kind);
}

/** The parts of a table. Steps with state get names that no other table has. */
class Parts {
  readonly chance: Prng;
  readonly #table: string;
  #count = 0;

  constructor(chance: Prng, table: string) {
    this.chance = chance;
    this.#table = table;
  }

  name(): string {
    return `${this.#table}-${++this.#count}`;
  }

  maybe(...steps: readonly Step[]): readonly Step[] {
    return this.chance.chance(0.25) ? steps : [];
  }

  named(type: Exclude<Extract<Step, { name: string }>['type'], 'window' | 'groupBy'>): Step {
    return { type, name: this.name() };
  }

  rules(more: readonly Rule[] = []): readonly Rule[] {
    return [...RULES, ...more].filter(() => this.chance.chance(0.25));
  }

  /** Steps without state, on facts. */
  head(map: Step = { type: 'map', factor: 2 }): readonly Step[] {
    const filter = this.maybe({ type: 'filter', deletes: false, isDefault: true });
    return [...filter, ...this.maybe(map), ...this.maybe(BY_GROUP)];
  }

  having(): readonly Step[] {
    return this.maybe(HAVING);
  }

  where(): readonly Step[] {
    return this.chance.chance(0.5) ? [{ type: 'filter', deletes: this.chance.chance(0.7), isDefault: false }] : [];
  }

  /** Steps that a deletion has to pass. Only `lookup` needs the times of the rows, so it comes before those that change them. */
  between(lookups: readonly Step[]): readonly Step[] {
    const often = (step: Step): readonly Step[] => (this.chance.chance(0.4) ? [step] : []);
    const first = [...this.maybe(WRAP), ...this.maybe(this.named('dedupe')), ...lookups, ...this.maybe(WHERE)];
    return [
      ...first,
      ...often(this.named('merge')),
      ...often(this.named('combineLatest')),
      ...this.maybe(WHERE),
      ...this.maybe(WRAP),
    ];
  }

  groupBy(more: readonly Rule[] = []): Step {
    return { type: 'groupBy', name: this.name(), rules: this.rules(more) };
  }

  /** Its results may go to another step with state. */
  inner(kind = this.chance.pick(FIXED)): WindowStep {
    return { type: 'window', name: this.name(), kind, early: false, rules: this.rules() };
  }

  /** One that splits no result of this window. */
  after({ kind: inner }: WindowStep): WindowStep {
    return this.last(this.chance.pick(FIXED.filter((outer) => fits(inner, outer))));
  }

  last(kind = this.chance.pick(FIXED)): WindowStep {
    return { ...this.inner(kind), early: this.chance.chance(0.5) };
  }
}

const ORDERED: readonly Rule[] = ['first', 'last'];

/** The rc file cannot compute, and its windows have neither `top` nor `where`. */
const RC_SHAPES = {
  rcKeep: (parts) => parts.head(SAME),
  rcRows: (parts) => [...parts.maybe(SAME), ...parts.where(), ...parts.maybe(SAME)],
  rcGroups: (parts) => [...parts.where(), ...parts.maybe(SAME), parts.groupBy(ORDERED), ...parts.having()],
  rcWindow(parts) {
    const rules = parts.rules(ORDERED).filter((rule) => rule !== 'top' && rule !== 'large');
    return [...parts.head(SAME), { ...parts.last(parts.chance.pick([SESSION, ...FIXED])), rules }, ...parts.having()];
  },
} satisfies Record<string, (parts: Parts) => readonly Step[]>;

const SHAPES = {
  keep: (parts) => parts.head(),
  rows: (parts) => [...parts.where(), ...parts.maybe({ type: 'map', factor: 2 })],
  groups: (parts) => [
    ...parts.where(),
    parts.groupBy(ORDERED),
    ...parts.having(),
    ...parts.maybe(...parts.maybe(WRAP), ...parts.maybe(parts.named('dedupe')), parts.groupBy()),
  ],
  deletions: (parts) => [...parts.where(), ...parts.between([]), ...parts.maybe(parts.groupBy())],
  lookedUp: (parts) => [...parts.where(), ...parts.between([parts.named('lookup')]), ...parts.maybe(parts.groupBy())],
  expiring: (parts) => [
    ...parts.where(),
    parts.named('expire'),
    ...parts.maybe(WRAP),
    ...parts.maybe(parts.named('lookup')),
    parts.groupBy(),
  ],
  window: (parts) => [...parts.head(), { ...parts.last(), rules: parts.rules(ORDERED) }, ...parts.having()],
  copies: (parts) => [{ type: 'flatMap' }, parts.last(), ...parts.maybe({ type: 'map', factor: 2 })],
  sliding: (parts) => [
    ...parts.head(),
    { ...parts.inner({ sliding: { sizeMs: 25_000 } }), rules: parts.rules(ORDERED) },
    ...parts.having(),
    ...parts.maybe(parts.groupBy()),
  ],
  reduce: (parts) => [...parts.head(), { ...parts.last(), rules: ['reduce'] }],
  scan: (parts) => [...parts.head(), parts.named('scan')],
  session: (parts) => [...parts.head(), parts.last(SESSION)],
  emitted: (parts) => [...parts.head(), parts.last(), { type: 'to' }],
  windows(parts) {
    const inner = parts.inner(parts.chance.pick([SESSION, ...FIXED]));
    return [inner, ...parts.maybe(BY_GROUP), parts.after(inner)];
  },
  windowGroups: (parts) => [parts.inner(), { type: 'keyBy', by: 'window' }, parts.groupBy()],
  join: (parts) => [parts.named('join'), parts.last()],
  lookup: (parts) => [parts.named('lookup'), ...(parts.chance.chance(0.7) ? [parts.last()] : [])],
  process: (parts) => [...parts.head(), parts.named('process'), ...parts.maybe(parts.last())],
  latest: (parts) => [...parts.maybe(parts.inner()), parts.named('combineLatest')],
  limits: (parts) => [parts.inner(), parts.named('combineLatest'), parts.named('scan')],
  ...RC_SHAPES,
} satisfies Record<string, (parts: Parts) => readonly Step[]>;

export type Shape = keyof typeof SHAPES;

/** Right in any order of arrival. */
export const PROMPT_SHAPES: readonly Shape[] = [
  'keep',
  'rows',
  'groups',
  'deletions',
  'window',
  'window',
  'copies',
  'sliding',
];
/** They read `rows`, and a row may leave at each of their steps. */
export const ROW_SHAPES: readonly Shape[] = ['rows', 'groups', 'deletions', 'lookedUp', 'expiring'];
export const ALL_SHAPES = (Object.keys(SHAPES) as readonly Shape[]).filter(
  (shape) => shape !== 'limits' && !(shape in RC_SHAPES),
);
export const CONFIGURED_SHAPES: readonly Shape[] = ['rcKeep', 'rcRows', 'rcGroups', 'rcWindow', 'rcWindow'];
/** They need a hit before each row: see `hasOneOrder` in judge.ts. */
export const LIMIT_SHAPES: readonly Shape[] = ['limits', 'limits', 'latest', 'window'];

function withHistory(chance: Prng, table: Table): Table {
  const last = table.steps.findLast(({ type }) => type !== 'map' && type !== 'filter');
  if (last?.type !== 'window' || 'sliding' in last.kind) return table;
  const isRequired = last.early && 'hopping' in last.kind;
  return { ...table, historyMs: chance.pick([DAY_MS, DAY_MS, DAY_MS, 45_000, isRequired ? DAY_MS : undefined]) };
}

export function drawTable(chance: Prng, name: string, shapes: readonly Shape[]): Table {
  const shape = chance.pick(shapes);
  const parts = new Parts(chance, name);
  const steps: readonly Step[] = SHAPES[shape](parts);
  // `keep` takes no history behind `to`, and an early hopping window needs one.
  const fitted = steps.map((step) =>
    shape === 'emitted' && isFixed(step) && 'hopping' in step.kind ? { ...step, early: false } : step,
  );
  return withHistory(chance, {
    name,
    from: [...ROW_SHAPES, 'rcRows', 'rcGroups'].includes(shape) ? 'rows' : 'hits',
    steps: fitted,
  });
}

/** A table that shares the first step with state of `other`. Null if it has no such step. */
export function drawBranch(chance: Prng, name: string, other: Table, mayWindow: boolean): Table | null {
  const at = other.steps.findIndex((step) => 'name' in step);
  const shared = other.steps[at];
  if (shared === undefined) return null;
  const hasWindow = mayWindow && isFixed(shared) && !shared.early && chance.chance(0.5);
  const tail: Step = hasWindow ? new Parts(chance, name).after(shared) : { type: 'map', factor: 5 };
  // A later `keep` does not forget, and a `merge` has the name of its first table.
  if (['join', 'expire', 'merge'].includes(shared.type)) return null;
  return withHistory(chance, { name, from: other.from, steps: [...other.steps.slice(0, at + 1), tail] });
}

/** The step as a deploy changes it, or null. */
export function drawChange(chance: Prng, step: Step): Step | null {
  if (step.type === 'map') return { ...step, factor: step.factor + 5 };
  if (!('rules' in step) || step.rules.includes('reduce')) return null;
  if (isFixed(step) && 'tumbling' in step.kind && chance.chance(0.4))
    return { ...step, kind: { tumbling: { sizeMs: step.kind.tumbling.sizeMs === 20_000 ? 10_000 : 20_000 } } };
  const missing = RULES.filter((rule) => !step.rules.includes(rule));
  return missing.length === 0 ? null : { ...step, rules: [...step.rules, chance.pick(missing)] };
}
