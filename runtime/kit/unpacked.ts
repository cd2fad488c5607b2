/** A module runs from `dist` or from `dist/packed` (library.ts). Files that are not code exist only in `dist`. */

/** Turns each URL in `dist/packed` into the one in `dist`. The text may have one per line. */
export function unpacked(text: string): string {
  return text.replaceAll(/\/dist\/packed\/(?!.*\/dist\/)/g, '/dist/');
}
