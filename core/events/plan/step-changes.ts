/** What a deploy does to the steps and tables of a stream, for `config plan`. */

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

export interface Deploy {
  /** The names of the steps and tables whose backfill it makes due. */
  readonly due: readonly string[];
  /** Whether the stream's module has changed. A constant in it may feed any function. */
  readonly isEdited: boolean;
}

export function stepChanges(
  before: readonly StepSummary[],
  after: readonly StepSummary[],
  { due, isEdited }: Deploy = { due: [], isEdited: false },
): StepChanges {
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
  const isDue = ({ name }: StepSummary): boolean => due.includes(name);
  const older = after.filter((step) => step.table !== null && !added.includes(step));
  const unkept = (steps: readonly StepSummary[]) => steps.filter((step) => step.table === null && !isDue(step));
  const edited = isEdited || changed.length > 0 ? older.filter((step) => !isDue(step)) : [];
  return {
    lines: [...lines('adds', added), ...lines('removes', removed), ...lines('changes', changed)],
    warnings: [
      ...warnings(
        added.filter(({ table }) => table !== null),
        () => 'gets the past by a backfill that starts by itself',
      ),
      ...warnings(
        older.filter(isDue),
        () => 'has changed, and is partial until a backfill that starts by itself is done',
      ),
      ...edited.map(({ table }) => editedText([table ?? ''])),
      ...warnings(unkept(added), () => `begins empty. To give it the past, run ${REPROCESS}`),
      ...warnings(removed, () => 'gets no more values, and emits nothing that it still holds'),
      ...warnings(
        unkept(changed),
        () => `continues with what it has stored. To compute that again, run ${commandFor(after)}`,
      ),
    ],
  };
}

/** For tables whose stream has other code. */
export function editedText(tables: readonly string[]): string {
  const commands = tables.map((table) => `threadkeeper events backfill ${table}`).join(' && ');
  return `the code of table ${tables.join(', ')} has changed, and applies only to later events. To apply it to the past, run "${commands}"`;
}

const REPROCESS = '"threadkeeper events reprocess"';

/** A backfill covers only the steps on the way to a table. */
function commandFor(steps: readonly StepSummary[]): string {
  if (steps.every((step) => step.table === null)) return REPROCESS;
  return `"threadkeeper events backfill" for a table after it, or else ${REPROCESS}`;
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
