/**
 * The regular expression of a `pattern`. JSON Schema asks for JavaScript's syntax in Unicode mode, but most schemas were tested
 * only with Java or Python. A pattern that JavaScript refuses is translated from their syntax. Leaving Unicode mode would not
 * do: it reads `\A` as an A, and `\p{L}` as four letters.
 * Sources: the documentation of java.util.regex.Pattern, and of Python's `re`.
 */

const ESCAPE = /\\(?:[pPu]\{[^}]*\}|k<\w+>|u[\da-fA-F]{4}|x[\da-fA-F]{2}|0[0-7]{0,2}|.)/su.source;
/** An escape, a class, a quantifier, the start of a group, or one character. */
const TOKEN = new RegExp(
  String.raw`${ESCAPE}|\[\^?\]?(?:\\.|[^\]\\])*\]|(?:[*+?]|\{\d+(?:,\d*)?\})[+?]?|\((?:\?(?:P<|>|[ims]*-?[ims]*:)?)?|.`,
  'gsu',
);
const CLASS_TOKEN = new RegExp(`${ESCAPE}|.`, 'gsu');
const SHORTHAND = /^\\[dDsSwWpP]/;

const TRANSLATIONS: Readonly<Record<string, string>> = {
  '\\A': '(?<![^])',
  '\\Z': '(?![^])',
  '\\z': '(?![^])',
  '\\a': '\\x07',
  '\\e': '\\x1b',
  '(?P<': '(?<',
  // JavaScript has no atomic groups. A plain group matches all that they match.
  '(?>': '(?:',
  '{': '\\{',
  '}': '\\}',
  ']': '\\]',
};

/** @throws SyntaxError for a pattern that is invalid in either syntax */
export function patternOf(pattern: string): RegExp {
  try {
    return new RegExp(pattern, 'u');
  } catch (error) {
    const [head = '', flags = ''] = /^\^?\(\?([aimsux]+)\)/.exec(pattern) ?? [];
    const body = (head.startsWith('^') ? '^' : '') + pattern.slice(head.length);
    try {
      return new RegExp(translate(flags.includes('x') ? withoutSpaces(body) : body), `u${flags.replace(/[aux]/g, '')}`);
    } catch {
      throw error;
    }
  }
}

function withoutSpaces(verbose: string): string {
  return verbose.replace(/(\\.|\[\^?\]?(?:\\.|[^\]\\])*\])|\s|#[^\n]*/gs, '$1');
}

function translate(pattern: string): string {
  return pattern.replace(TOKEN, (token) => {
    if (token.length > 1 && token.startsWith('[')) return translateClass(token);
    // A possessive quantifier becomes a plain one.
    if (/^[*+?{].*\+$/.test(token)) return token.slice(0, -1);
    return translateToken(token);
  });
}

function translateClass(text: string): string {
  const head = text.startsWith('[^') ? '[^' : '[';
  const tokens = text.slice(head.length, -1).match(CLASS_TOKEN) ?? [];
  const members = tokens.map((token, at) => {
    const isBesideShorthand = [tokens[at - 1], tokens[at + 1]].some((one) => SHORTHAND.test(one ?? ''));
    return token === '-' && isBesideShorthand ? '\\-' : translateToken(token);
  });
  return `${head}${members.join('').replace(/(?<!\\)-$/, '\\-')}]`;
}

function translateToken(token: string): string {
  const codeOf = (code: number | undefined): string => `\\u{${code?.toString(16)}}`;
  if (/^\\0/.test(token)) return codeOf(Number.parseInt(token.slice(1), 8));
  // Both languages let you escape anything but a letter or a digit.
  return /^\\[^A-Za-z0-9]/.test(token) ? codeOf(token.codePointAt(1)) : (TRANSLATIONS[token] ?? token);
}
