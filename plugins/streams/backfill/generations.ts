/** Moves the steps of a branch to their next generation, in one partition's list of steps (E753). */

import type { StepMove, SwitchPlan, WantedSwitch } from '../../../core/hooks/backfill-access.ts';
import { makesIds } from '../ids.ts';
import { type Layout, prefixOf, type StoredStep } from '../step-state.ts';

export function planSwitch(list: Layout, { branch, cutoff, round, options }: WantedSwitch): SwitchPlan {
  const names = branch.stored.map(({ name }) => name);
  const isReplaced = ({ name, isRemoved }: StoredStep): boolean => !isRemoved && names.includes(name);
  // A table still has to expire the values that stay.
  const unproven = branch.stored.flatMap(({ name, table }) =>
    table !== null && cutoff?.tables.has(table) ? name : [],
  );
  const staysAsItIs = (step: StoredStep): boolean => !isReplaced(step) || unproven.includes(step.name);
  const next = (step: StoredStep): StoredStep =>
    staysAsItIs(step) ? step : { ...step, generation: step.generation + 1, ...(makesIds(step.kind) && { round }) };
  const others = (list.switching ?? []).filter((name) => !names.includes(name));
  const begun: Layout = options ? { ...list, switching: [...others, ...names], switchOptions: options } : list;
  const switched: Layout = { ...begun, steps: list.steps.map(next) };
  const moves = list.steps.filter(isReplaced).map((step) => moveTo(next(step), staysAsItIs(step)));
  return { lists: { begun, switched }, moves };
}

function moveTo(step: StoredStep, isAdded: boolean): StepMove {
  const [to, stem] = [prefixOf(step), `${step.kind}:${step.name}`];
  const own = { from: to, below: `${to.slice(0, -1)}\u0001` };
  const others = [
    { from: `${stem}:`, below: to },
    { from: own.below, below: `${stem};` },
  ];
  return { from: prefixOf({ ...step, generation: 0 }), to, isAdded, own, others };
}
