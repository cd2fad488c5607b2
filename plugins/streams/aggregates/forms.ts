/**
 * Tells which members of a group have joined under today's *form* of a rule: with or without `where`, `weight` and `take` (E695).
 *
 * State: `o` has the original form of each rule that a deploy has changed or removed. A member that joins under another form has a
 * *marker* in its share, which its group counts like a rule that leaves every value out. So an unchanged rule stores nothing.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { opened, pinned } from '../../../core/events/operators/cells.ts';
import type { MovedEntry } from '../../../core/events/operators/moved-entries.ts';
import type { AggregateRule } from '../windows/aggregates.ts';

/** By the id of a rule. */
export type Forms = Readonly<Record<string, string>>;

export const ORIGINAL_FORMS = 'o';
const ORIGINALS = pinned<Forms>(ORIGINAL_FORMS);
/** No rule has this form. */
const MIXED = 'mixed';
const NONE: Forms = {};

/** Such as `.where.weight.of`. The name of a rule's part says which functions it has (rules.ts). */
export function formOf(name: string, { of, take }: Pick<AggregateRule, 'of' | 'take'>): string {
  return (of?.slice(`data.${name}`.length) ?? '') + (take === null ? '' : '.take');
}

export function markerOf(ruleId: string, form: string): string {
  return `${form}:${ruleId}`;
}

export function originalFormsIn(state: StateStore): Forms {
  return opened(state, ORIGINALS).value ?? NONE;
}

/** The original forms after a deploy. */
export function withChange(originals: Forms, { before, after }: Record<'before' | 'after', Forms>): Forms {
  const changed = Object.entries(before).filter(([id, form]) => form !== after[id] && !(id in originals));
  return changed.length === 0 ? originals : { ...originals, ...Object.fromEntries(changed) };
}

/** @param members  how many of a group's members have each rule and each marker */
export function countInForm(
  members: Readonly<Record<string, readonly [count: number, state: unknown]>>,
  { id, form }: { readonly id: string; readonly form: string },
  original: string | undefined,
): number {
  const all = members[id]?.[0] ?? 0;
  if (original === undefined) return all;
  const marked = Object.entries(members).filter(([name]) => name === markerOf(id, name.slice(0, name.indexOf(':'))));
  const unmarked = marked.reduce((left, [, [count]]) => left - count, all);
  return (members[markerOf(id, form)]?.[0] ?? 0) + (form === original ? unmarked : 0);
}

/** A growth may join partitions that have begun under different forms. */
export function adoptForms({ value }: MovedEntry, state: StateStore): void {
  const own = originalFormsIn(state);
  const others = Object.entries(value as Forms).map(([id, form]) => [id, (own[id] ?? form) === form ? form : MIXED]);
  state.put(ORIGINAL_FORMS, { ...own, ...Object.fromEntries(others) });
}
