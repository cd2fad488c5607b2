/**
 * Reads YAML as people write it: with `<<`, with dates, with nothing but comments, and with a closing bracket below its key. js-yaml's
 * defaults follow YAML 1.2 to the letter, and refuse or misread each of those.
 */

import {
  binaryTag,
  CORE_SCHEMA,
  intCoreTag,
  loadAll,
  mergeTag,
  omapTag,
  pairsTag,
  timestampTag,
  YAMLException,
} from 'js-yaml';

/** As after `!!int`, so that `0b101` and `-0x1f` are numbers. */
const intTag: typeof intCoreTag = { ...intCoreTag, resolve: (text, _, name) => intCoreTag.resolve(text, true, name) };
const schema = CORE_SCHEMA.withTags(intTag, mergeTag, timestampTag, binaryTag, omapTag, pairsTag);

const INDENT = ' '.repeat(8);
const INDENT_MAX = 256;

/** @returns undefined for a text without a document. @throws Error with the line and the column */
export function parseYaml(text: string): unknown {
  const [document, ...others] = documentsIn(text);
  if (others.length > 0) throw new SyntaxError('expected one YAML document, found another after ---');
  return document;
}

function documentsIn(written: string): readonly unknown[] {
  let text = written;
  while (true) {
    try {
      return loadAll(text, { schema });
    } catch (error) {
      const mark = error instanceof YAMLException && error.reason === 'deficient indentation' ? error.mark : undefined;
      if (mark === undefined || mark.column > INDENT_MAX) throw error;
      // That line is inside brackets or quotes, where its indentation means nothing.
      const start = mark.position - mark.column;
      text = text.slice(0, start) + INDENT + text.slice(start);
    }
  }
}
