/** A memory budget with plenty of room, whose sweeps the test runs. */

import { MemoryBudget } from '../../core/kit/memory-budget.ts';

export function sweptBudget() {
  const timers: (() => void)[] = [];
  const budget = new MemoryBudget(
    1 << 30,
    () => 0,
    (sweep) => void timers.push(sweep),
  );
  const rest = (sweeps: number): void => {
    for (let count = 0; count < sweeps; count++) timers.shift()?.();
  };
  return { budget, timers, rest };
}
