/**
 * Where in the sources a trace leads. Node.js can tell by itself, with `--enable-source-maps`, but reads the map of each module
 * then in each thread that loads it, which is a fifth of what starting an ensemble takes.
 */
import { existsSync, readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, resolve } from 'node:path';

const COMPILED = /(?:file:\/\/)?(\/[^\s():]+\.js):(\d+):(\d+)/g;

/** @returns the text, with places in compiled files as places in their sources, where there is a map */
export function toSourcePlaces(text: string): string {
  const maps = new Map<string, SourceMap | null>();
  return text.replace(COMPILED, (place: string, path: string, line: string, column: string) => {
    if (!maps.has(path)) maps.set(path, readMap(path));
    // A frame of the pack has the right line, but its column may lie in the plain module's indentation.
    const entry = [Number(column) - 1, Number.POSITIVE_INFINITY]
      .map((at) => maps.get(path)?.findEntry(Number(line) - 1, at))
      .find((found) => found !== undefined && 'generatedLine' in found && found.generatedLine === Number(line) - 1);
    if (entry === undefined || !('originalSource' in entry)) return place;
    const source = resolve(dirname(path), entry.originalSource);
    return `${source}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  });
}

function readMap(path: string): SourceMap | null {
  const file = `${path}.map`;
  return existsSync(file) ? new SourceMap(JSON.parse(readFileSync(file, 'utf8'))) : null;
}
