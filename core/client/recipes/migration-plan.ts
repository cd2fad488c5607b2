/**
 * Decides the next step of a list of migrations, which run once each, in order, one step at a time. Takes the list and
 * the marks of completed work. Returns the next step, that nothing is left, or why the list and the marks don't match.
 *
 * M1: a step is carried out only when all before it have been, in this migration and in earlier ones.
 * M2: the marks are a prefix of the list: a program that knows less than what has been done, or knows it in another order, does
 *     nothing. (It is an older release, or the list was changed.)
 */

interface PlannedMigration {
  readonly id: string;
  readonly stepCount: number;
}

/** What the ensemble stores about a migration. */
export interface MigrationMark {
  readonly id: string;
  /** The number of steps that are done. */
  readonly stepsDone: number;
  /** Whether all steps are done. */
  readonly isDone: boolean;
}

export type MigrationVerdict =
  | { readonly type: 'step'; readonly migration: number; readonly step: number }
  | { readonly type: 'done' }
  | { readonly type: 'refused'; readonly reason: string };

export function nextStep(planned: readonly PlannedMigration[], marks: readonly MigrationMark[]): MigrationVerdict {
  const byId = new Map(marks.map((mark) => [mark.id, mark]));
  const unknown = marks.find(({ id }) => !planned.some((each) => each.id === id));
  if (unknown !== undefined)
    return refused(`${unknown.id} was carried out, and is not in the list: is this release older?`);
  const twice = planned.find(({ id }, index) => planned.findIndex((other) => other.id === id) !== index);
  if (twice !== undefined) return refused(`${twice.id} is in the list twice`);
  const next = planned.findIndex(({ id }) => byId.get(id)?.isDone !== true);
  if (next < 0) return { type: 'done' };
  const later = planned.slice(next + 1).find(({ id }) => byId.has(id));
  const current = planned[next];
  if (current === undefined) return { type: 'done' };
  if (later !== undefined) {
    return refused(`${later.id} was carried out before ${current.id}, which comes first: put new ones at the end`);
  }
  const step = byId.get(current.id)?.stepsDone ?? 0;
  if (step >= current.stepCount && current.stepCount > 0) {
    return refused(`${current.id} has ${current.stepCount} steps, of which ${step} were carried out: it was changed`);
  }
  return { type: 'step', migration: next, step };
}

function refused(reason: string): MigrationVerdict {
  return { type: 'refused', reason };
}
