/** The top-level fields of a table's values that get a column. You read the others through `value`. */

import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { DECLARED_TYPES, foldedName, isLargeInteger, STRING_FIELD } from '../../../core/kit/sql/columns.ts';
import type { CopiedSource } from './names.ts';
import { COLUMNS } from './rows.ts';

const FIELDS_MAX = 200;
const OUR_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

interface Field {
  readonly name: string;
  /** Undefined while it has only been null. */
  declared: string | undefined;
}

export class Fields {
  /** By their names in SQL. Null if that name is taken, or would stand for several fields. */
  readonly #found: Map<string, Field | null>;

  constructor({ kind }: CopiedSource) {
    this.#found = new Map(Object.keys(COLUMNS[kind]).map((name) => [name, null]));
  }

  /** The declared type of each, by its name. */
  get columns(): ReadonlyMap<string, string> {
    const fields = this.#found.values().filter((field) => field !== null);
    // A JSON path of older versions of SQLite cannot have these characters, and they may open the file of `--into`.
    const readable = fields.filter(({ name }) => /^[^"\\\p{Cc}]+$/u.test(name));
    return new Map(readable.map(({ name, declared = '' }) => [name, declared]));
  }

  add(value: unknown): void {
    if (!isRecord(value)) return;
    for (const name in value) {
      const field = this.#named(name);
      if (field !== null && field.declared !== '' && value[name] !== null)
        field.declared = declaredWith(value[name], field.declared);
    }
  }

  #named(name: string): Field | null {
    const same = this.#found.get(name);
    if (same?.name === name) return same;
    const folded = foldedName(name);
    const known = this.#found.get(folded);
    if (known === undefined && this.#found.size >= FIELDS_MAX) return null;
    const field = known === undefined ? { name, declared: undefined } : known?.name === name ? known : null;
    this.#found.set(folded, field);
    return field;
  }
}

/** A column of times or of strings stays one as long as its values allow. Any other has no declared type. */
function declaredWith(value: unknown, before: string = DECLARED_TYPES.time): string {
  if (typeof value !== 'string' || isLargeInteger(value)) return '';
  return before === DECLARED_TYPES.time && OUR_TIME.test(value) ? before : STRING_FIELD;
}
