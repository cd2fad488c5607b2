/**
 * Parses Java properties, the syntax of a zoo.cfg, into pairs with their line numbers. Source: the documentation of
 * java.util.Properties.load.
 *
 * A line that ends with an odd number of backslashes continues on the next line, whose leading white space is ignored. The key ends at
 * the first `=`, `:` or white space without a backslash before it.
 */

interface Property {
  readonly key: string;
  readonly value: string;
  /** Starts at 1. */
  readonly line: number;
}

/** `\\u` without four hexadecimal digits: the only thing that Java refuses. */
export class PropertySyntaxError extends Error {
  readonly line: number;

  constructor(line: number, found: string) {
    super(`\\u is followed by ${JSON.stringify(found)} instead of four hexadecimal digits`);
    this.line = line;
  }
}

/** In the order of the file. If a key occurs more than once, the last one counts. @throws PropertySyntaxError */
export function parseProperties(text: string): Property[] {
  const properties: Property[] = [];
  for (const { content, line } of logicalLines(text)) {
    const { key, value } = split(content);
    properties.push({ key: unescapeText(key, line), value: unescapeText(value, line), line });
  }
  return properties;
}

interface LogicalLine {
  readonly content: string;
  readonly line: number;
}

function logicalLines(text: string): LogicalLine[] {
  const lines: LogicalLine[] = [];
  const natural = text.split(/\r\n|\r|\n/);
  for (let index = 0; index < natural.length; index++) {
    const line = index + 1;
    let content = withoutIndent(natural[index]);
    if (content === '' || content.startsWith('#') || content.startsWith('!')) continue;
    while (continuesOnNextLine(content) && index < natural.length - 1) {
      index += 1;
      content = content.slice(0, -1) + withoutIndent(natural[index]);
    }
    lines.push({ content: continuesOnNextLine(content) ? content.slice(0, -1) : content, line });
  }
  return lines;
}

function withoutIndent(line = ''): string {
  return line.replace(/^[ \t\f]+/, '');
}

function continuesOnNextLine(content: string): boolean {
  const backslashes = /\\+$/.exec(content)?.[0].length ?? 0;
  return backslashes % 2 === 1;
}

function split(content: string): { readonly key: string; readonly value: string } {
  const key = /^(?:\\.|[^\\=: \t\f])*/s.exec(content)?.[0] ?? '';
  const value = content.slice(key.length).replace(/^[ \t\f]*[=:]?[ \t\f]*/, '');
  return { key, value };
}

const CONTROLS: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

function unescapeText(text: string, line: number): string {
  return text.replace(/\\(?:u(.{0,4})|(.))/gs, (_, unicode: string | undefined, letter: string | undefined) => {
    if (unicode === undefined) return CONTROLS[letter ?? ''] ?? letter ?? '';
    if (!/^[0-9a-fA-F]{4}$/.test(unicode)) throw new PropertySyntaxError(line, unicode);
    return String.fromCharCode(Number.parseInt(unicode, 16));
  });
}
