/** A key's labels: a few short strings by which keys are listed and counted. They are stored in the key's record. */

import { hasFields } from '../envelope/envelope.ts';

export const LABELS_MAX = 8;
const NAME_CHARS_MAX = 64;
const VALUE_CHARS_MAX = 256;
/** A key with this label needs attention. */
export const PROBLEM_LABEL = 'problem';
/** A key with this label has work that waits for a timer. */
export const DELAYED_LABEL = 'delayed';

/** A key's labels, by name. */
export type Labels = Readonly<Record<string, string>>;

/** The `labels` of a result replace all labels of its key. Null and undefined values are left out, and `null` removes all. */
export type LabelSettings = Readonly<Record<string, string | null | undefined>> | null;

/** Selects the keys that have all these labels. `true` matches any value. */
export type LabelFilter = Readonly<Record<string, string | true>>;

/** @returns undefined for no labels @throws TypeError or RangeError that names the label */
export function parseLabels(settings: unknown): Labels | undefined {
  if (settings === null) return undefined;
  if (!hasFields(settings)) throw new TypeError('labels: expected an object with a string for each name, or null');
  const labels: Record<string, string> = {};
  let count = 0;
  for (const name in settings) {
    if (!Object.hasOwn(settings, name) || settings[name] === undefined || settings[name] === null) continue;
    const value = checkLabel(name, settings[name]);
    // An assignment would ignore this name.
    if (name === '__proto__') Object.defineProperty(labels, name, { value, enumerable: true });
    else labels[name] = value;
    count += 1;
  }
  if (count > LABELS_MAX) throw new RangeError(`labels: a key may have ${LABELS_MAX}, found ${count}`);
  return count === 0 ? undefined : labels;
}

function checkLabel(name: string, value: unknown): string {
  if (name === '' || name.length > NAME_CHARS_MAX)
    throw new RangeError(`labels: a name has 1 to ${NAME_CHARS_MAX} characters, found ${name.length}`);
  if (typeof value !== 'string') throw new TypeError(`labels.${name}: expected a string, found ${typeof value}`);
  if (value.length > VALUE_CHARS_MAX)
    throw new RangeError(`labels.${name}: a label may have ${VALUE_CHARS_MAX} characters, found ${value.length}`);
  return value;
}

/** @throws TypeError */
export function parseLabelFilter(where: unknown): LabelFilter {
  const values = hasFields(where) ? Object.values(where) : [null];
  if (values.length <= LABELS_MAX && values.every((value) => value === true || typeof value === 'string'))
    return where as LabelFilter;
  throw new TypeError(`where: expected up to ${LABELS_MAX} labels, each with a string, or with true for any value`);
}
