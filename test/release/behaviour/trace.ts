/**
 * What a user has seen of one program. Each subject, such as a key, has its own lines. The order between subjects is not recorded,
 * because no release promises it.
 */

import { propertiesOf } from '../../../core/kit/properties.ts';

export type Lines = readonly string[];
export type Subjects = Readonly<Record<string, Lines>>;

export class Trace {
  readonly subjects: Record<string, string[]> = {};
  readonly #ids = new Map<string, unknown[]>();
  readonly #latest = new Map<string, string>();

  note(subject: string, ...parts: readonly unknown[]): void {
    this.subjects[subject] ??= [];
    this.subjects[subject].push(parts.map(textOf).join(' '));
  }

  /** For a value that the program reads after each move. @returns whether it has changed */
  noteChange(subject: string, what: string, value: unknown): boolean {
    const [name, text] = [`${subject} ${what}`, textOf(value)];
    if (this.#latest.get(name) === text) return false;
    this.note(subject, what, text);
    this.#latest.set(name, text);
    return true;
  }

  async noteOutcome(subject: string, what: string, call: Promise<unknown>): Promise<void> {
    await call.then(
      (value) => this.note(subject, what, 'gives', value),
      (error) => this.note(subject, what, 'rejects', errorOf(error)),
    );
  }

  /** Generated ids are random. A user can only rely on which of them are equal. */
  alias(scope: string, id: unknown): string {
    const known = this.#ids.get(scope) ?? [];
    this.#ids.set(scope, known);
    if (!known.includes(id)) known.push(id);
    return `id#${known.indexOf(id) + 1}`;
  }
}

/** The message of an error that a program throws itself. */
export function ownMessage(text: string): string {
  return `<<${text}>>`;
}

/** What a program can act on. The product's own wording may change, but a user's message has to come through. */
export function errorOf(error: unknown): unknown {
  if (error === undefined || error === null) return error;
  const { name, code, reason, step, hook, cause, message = error } = propertiesOf(error);
  return { name, code, reason, step, hook, message: /<<.*?>>/.exec(String(message))?.[0], cause: errorOf(cause) };
}

function textOf(part: unknown): string {
  return typeof part === 'string' ? part : String(JSON.stringify(part, withSortedKeys));
}

function withSortedKeys(_: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
