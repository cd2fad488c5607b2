/**
 * Decides which strings of a configuration may hold a secret, and what is harmless in them.
 *
 * | kind | is | harmless |
 * |---|---|---|
 * | `secret` | a string whose key says so (`password`, `apiKey` …, but not `passwordFile`), or an address with a password | variables |
 * | `header` | any other value below `headers` | variables, and a few standard headers |
 * | `connection` | any other value in or below `connection`, which only a driver understands | variables, and keys such as `host` |
 * | `url` | any other URL in the options of a plugin | scheme, host, port, variables |
 */

/** The keys and array indexes that lead from the root to a value. */
export type Path = readonly string[];

export type SecretKind = 'secret' | 'header' | 'connection' | 'url';

const SECRET_NAME =
  /(?:^|[-_./ ])(?:pass(?:word|wd|phrase)?|pwd|secret|token|(?:api|access|private|secret|signing)[-_ ]?key|authorization|cookie|credential)s?$/;
const URL_NAME = /(?:^|[-_])(?:url|uri|endpoint|dsn)s?$/;
/** These URLs name something; nobody logs in with them. */
const IDENTIFIER_NAME = /^(?:source|dataschema|\$schema|\$id|\$ref)$/;
const HARMLESS_HEADER = /^(?:accept(?:-encoding|-language)?|cache-control|content-(?:type|encoding)|user-agent)$/;
/** `scheme://user:password@host` */
const SECRET_ADDRESS = /^\s*[a-z][\w+.:-]*:\/\/[^/?#\s:@]*:[^/?#\s@]+@/i;
/** `Server=db;Password=…`, or `host=db password=…` */
const SECRET_PAIR = /(?:^|[\s;&?])(?:password|pwd)\s*=\s*(?!\$\{)[^\s;&?$:@]/i;
const HARMLESS_CONNECTION = /^(?:host(?:name)?|server|port|database|schema|user(?:name)?|file(?:name)?|path)$/i;
const URL_PARTS = /^\s*([a-z][\w+.:-]*:\/\/)(?:([^/?#]*)@)?([^/?#;\\]*)(.*)$/is;
/** As variables.ts fills them in. */
const VARIABLE = /(?<!\$)\$\{(?:env:)?[A-Za-z_]\w*\}/g;
/** Stands for a variable while the rest of a string is judged. */
const SLOT = '\uffff';
const ONLY_VARIABLES = /^(?:(?:bearer|basic|token) )?\uffff[:\uffff]*$/i;
const NO_LITERAL_PATH = /^(?:[/\uffff]|[?&][\w-]+=\uffff)*$/;

/** Whether a value with this key is a secret. */
export function isSecret(name: string, value: unknown): boolean {
  if (typeof value !== 'string' || value === '') return false;
  return SECRET_NAME.test(wordsOf(name)) || SECRET_ADDRESS.test(value) || SECRET_PAIR.test(value);
}

/** @returns null for an ordinary string */
export function secretKindOf(path: Path, text: string): SecretKind | null {
  const name = nameOf(path);
  if (isSecret(name, text)) return 'secret';
  const start = path.indexOf('options');
  if (start < 0 || text === '') return null;
  if (path.slice(start).some((key) => /(?:^|[-_])headers$/.test(wordsOf(key)))) return 'header';
  const isUrl = URL_PARTS.test(text) && !IDENTIFIER_NAME.test(name) && !text.startsWith('file:');
  if (isUrl || URL_NAME.test(wordsOf(name))) return 'url';
  return path.includes('connection', start) ? 'connection' : null;
}

/** Whether a string of this kind is known to reveal nothing. */
export function isHarmless(kind: SecretKind, path: Path, text: string): boolean {
  if (isOnlyVariables(text)) return true;
  const rest = text.replace(VARIABLE, SLOT);
  const name = nameOf(path);
  if (kind === 'header') return HARMLESS_HEADER.test(name.toLowerCase());
  if (kind === 'connection') return HARMLESS_CONNECTION.test(name);
  if (SECRET_NAME.test(wordsOf(name))) return false;
  const [, scheme, login = SLOT, , tail = ''] = URL_PARTS.exec(rest) ?? [];
  if (scheme === undefined) return !/[/?@=]/.test(rest) || NO_LITERAL_PATH.test(rest);
  return /^(?:[^:]*:)?\uffff$/.test(login) && NO_LITERAL_PATH.test(tail);
}

/** Whether the string has nothing but variables, as in `Bearer ${TOKEN}`. */
export function isOnlyVariables(text: string): boolean {
  return ONLY_VARIABLES.test(text.replace(VARIABLE, SLOT));
}

/** `https://host:port` of a URL; null for any other string. */
export function originOf(text: string): string | null {
  const [, scheme, , host = '', tail = ''] = URL_PARTS.exec(text) ?? [];
  // An unescaped `/` or `#` in a password makes its beginning look like the host.
  return scheme === undefined || tail.includes('@') ? null : scheme + host;
}

/** The items of a list have the name of the list. */
function nameOf(path: Path): string {
  return path.findLast((key) => !/^\d+$/.test(key)) ?? '';
}

function wordsOf(name: string): string {
  return name.replace(/([a-z0-9])([A-Z])/g, '$1-$2').toLowerCase();
}
