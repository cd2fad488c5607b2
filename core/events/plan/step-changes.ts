/** What a deploy does to the steps and tables of a definition, for `config plan`. */

export interface StepSummary {
  readonly name: string;
  readonly kind: string;
  readonly hasState: boolean;
  /** Of `keep`: the name under which you read it. */
  readonly table: string | null;
  /** Of its functions and options. */
  readonly checksum: number;
}

export interface StepChanges {
  /** Such as `adds table site/days`. */
  readonly lines: readonly string[];
  /** What that does to stored state. */
  readonly warnings: readonly string[];
}

export function stepChanges(before: readonly StepSummary[], after: readonly StepSummary[]): StepChanges {
  const removed = new Set(before);
  const takeTwin = (step: StepSummary, isTwin: typeof isSameStep) => {
    const twin = [...removed].find((one) => isTwin(one, step));
    return twin !== undefined && removed.delete(twin);
  };
  const differing = after.filter((step) => !takeTwin(step, isSameStep));
  const changed = differing.filter((step) => takeTwin(step, hasSameName));
  const added = differing.filter((step) => !changed.includes(step));
  const lines = (verb: string, steps: Iterable<StepSummary>) => Array.from(steps, (step) => `${verb} ${titleOf(step)}`);
  const warnings = (steps: Iterable<StepSummary>, effectOn: (step: StepSummary) => string) =>
    [...steps].filter(isStored).map((step) => `${titleOf(step)} ${effectOn(step)}`);
  return {
    lines: [...lines('adds', added), ...lines('removes', removed), ...lines('changes', changed)],
    warnings: [
      ...warnings(added, (step) =>
        step.table === null
          ? `begins empty. Unless it only leads to added tables, give it the past with ${commandFor(step, after)}`
          : 'gets the past by a backfill that starts by itself',
      ),
      ...warnings(removed, () => 'gets no more values, and emits nothing that it still holds'),
      ...warnings(
        changed,
        (step) => `continues with what it has stored. To compute that again, run ${commandFor(step, after)}`,
      ),
    ],
  };
}

/** A backfill covers only the steps on the way to a table. */
function commandFor({ table }: StepSummary, steps: readonly StepSummary[]): string {
  if (table !== null) return `"threadkeeper events backfill ${table}"`;
  const reprocess = '"threadkeeper events reprocess"';
  if (steps.every((step) => step.table === null)) return reprocess;
  return `"threadkeeper events backfill" for a table after it, or else ${reprocess}`;
}

/** A step without state has only a number in its name, which moves when you add another one before it. */
function isSameStep(one: StepSummary, other: StepSummary): boolean {
  return one.checksum === other.checksum && (isStored(one) ? hasSameName(one, other) : one.kind === other.kind);
}

function hasSameName(one: StepSummary, other: StepSummary): boolean {
  return one.kind === other.kind && titleOf(one) === titleOf(other);
}

export function isStored({ hasState, table }: StepSummary): boolean {
  return hasState || table !== null;
}

function titleOf({ name, table }: StepSummary): string {
  return table === null ? `step ${name}` : `table ${table}`;
}
