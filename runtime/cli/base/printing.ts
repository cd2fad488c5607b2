/** Printing for commands: tables, and lines at the reader's pace without control characters. */

import { once } from 'node:events';

/** Prints a line. Resolves once the reader can take more. If the reader has gone, the process ends quietly (main.ts). */
export async function printLine(line: string): Promise<void> {
  if (!process.stdout.write(`${line}\n`)) await once(process.stdout, 'drain');
}

/** Escapes control characters, also those that turn the direction of text, so that no text can control the terminal. */
export function printable(text: string): string {
  return text.replace(
    /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Columns as wide as their widest cell, below their heads. */
export function formatTable(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = heads.map((head, column) => Math.max(head.length, ...rows.map((row) => row[column]?.length ?? 0)));
  const formatRow = (row: readonly string[]): string =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd();
  return [heads, ...rows].map(formatRow).join('\n');
}

/** Says why a command has had no effect. It uses stderr, because scripts read the result from stdout. */
export function explainNoChange(why: string, { json }: { readonly json: boolean } = { json: false }): void {
  if (!json) console.error(`nothing has changed: ${printable(why)}`);
}
