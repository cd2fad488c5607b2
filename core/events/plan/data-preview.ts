/** The beginning of a run's data, for a list. It hides what looks like a secret, and stops reading once it has enough. */

import { HIDDEN } from './redaction.ts';
import { isSecret } from './secrets.ts';

const CHARS_MAX = 160;

/** @param data  JSON */
export function previewOf(data: unknown): string {
  let text = '';
  for (const piece of piecesOf(data)) {
    text += piece;
    if (text.length > CHARS_MAX) return `${text.slice(0, CHARS_MAX)}…`;
  }
  return text;
}

function* piecesOf(value: unknown): Generator<string> {
  if (typeof value === 'string') yield JSON.stringify(isSecret('', value) ? HIDDEN : value.slice(0, CHARS_MAX));
  else if (Array.isArray(value)) yield* itemsOf(value);
  else if (typeof value === 'object' && value !== null) yield* fieldsOf(value);
  else yield String(value);
}

function* itemsOf(items: readonly unknown[]): Generator<string> {
  yield '[';
  for (const [at, item] of items.entries()) {
    if (at > 0) yield ',';
    yield* piecesOf(item);
  }
  yield ']';
}

function* fieldsOf(fields: object): Generator<string> {
  yield '{';
  for (const [at, [name, value]] of Object.entries(fields).entries()) {
    yield `${at > 0 ? ',' : ''}${JSON.stringify(name)}:`;
    // The name alone decides, so that an object under `credentials` is hidden too.
    yield* piecesOf(isSecret(name, HIDDEN) ? HIDDEN : value);
  }
  yield '}';
}
