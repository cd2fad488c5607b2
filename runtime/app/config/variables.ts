/**
 * Fills environment variables into a configuration: `${env:NAME}` in any string, and `${NAME}` in secrets, URLs and headers. Elsewhere
 * `${NAME}` stays as it is, because templates and SQL use it too. `$${` is a literal `${`.
 *
 * A placeholder that cannot be filled is a problem: taken literally, it would be a password that everyone knows.
 */

import { touches } from '../../../core/events/plan/declared-secrets.ts';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { keyOf } from '../../../core/events/plan/redaction.ts';
import { type Path, secretKindOf } from '../../../core/events/plan/secrets.ts';
import type { ConfigProblem } from '../../../core/kit/errors.ts';
import type { Fields } from '../../../core/kit/fields.ts';
import { ENSEMBLE_SETTINGS } from '../../ensemble/settings.ts';
import type { FillSecrets } from '../../pipelines/base/plugins/check-options.ts';

/** Maps each expanded string to its original form. */
export type Placeholders = ReadonlyMap<string, string>;

interface Filled {
  readonly content: unknown;
  readonly placeholders: Placeholders;
  readonly problems: readonly Omit<ConfigProblem, 'origin'>[];
  readonly warnings: readonly string[];
}

const ANY_PLACEHOLDER = /(\$?)\$\{([^{}]*)\}/g;
const ENV_PLACEHOLDER = /(\$?)\$\{(env:[^{}]*)\}/g;
const SHORT_PLACEHOLDER = /\$\{[A-Za-z_]\w*\}/;
/** The variable syntax of a shell or cmd.exe. Unless that variable is set, it could also be a real password. */
const OTHER_SYNTAX = /^(?:Bearer )?(?:\$([A-Z_][A-Z\d_]*)|%([A-Z_][A-Z\d_]*)%)$/;
/** Lists of hosts, which are URLs in all but form. */
const ADDRESS_KEYS = ['connect', 'brokers'];

export type Environment = Readonly<Record<string, string | undefined>>;

export function fillVariables(written: unknown, env: Environment): Filled {
  const placeholders = new Map<string, string>();
  const problems: Omit<ConfigProblem, 'origin'>[] = [];
  const warnings: string[] = [];
  const content = mapStrings(written, (text, path) => {
    const [, ofShell, name = ofShell] = OTHER_SYNTAX.exec(text) ?? [];
    if (name !== undefined && takesShortForm(path, text)) {
      const key = keyOf(path);
      if (env[name]) problems.push({ key, expected: `\${${name}}, to use that environment variable`, found: null });
      else warnings.push(`${key} looks like a variable, but is taken literally: write \${NAME}`);
    }
    if (!text.includes('${')) return text;
    const isSensitive = takesShortForm(path, text);
    const filled = fillText(text, { env, isSensitive, key: keyOf(path), problems });
    if (filled !== text && filled !== '') placeholders.set(filled, text);
    return filled;
  });
  return { content, placeholders, problems, warnings };
}

/** Fills `${NAME}` into the options that turn out to be secrets once their plugin is loaded. A string with a problem stays as it is. */
export function secretFiller(env: Environment, placeholders: Placeholders): FillSecrets {
  return (options, secrets, key) => {
    const problems: Omit<ConfigProblem, 'origin'>[] = [];
    const filled = mapStrings(options, (text, path) => {
      // `fillVariables` has seen the string too, and the value of a variable must not be filled in turn.
      const written = placeholders.get(text) ?? text;
      const isOpen = SHORT_PLACEHOLDER.test(written) && !takesShortForm(['options', ...path], written);
      if (!isOpen || !touches(secrets, path)) return text;
      const known = problems.length;
      const whole = fillText(written, { env, isSensitive: true, key: keyOf([key, ...path]), problems });
      return problems.length === known ? whole : text;
    });
    return { filled, problems };
  };
}

interface Filling {
  readonly env: Environment;
  readonly isSensitive: boolean;
  readonly key: string;
  readonly problems: Omit<ConfigProblem, 'origin'>[];
}

function fillText(text: string, { env, isSensitive, key, problems }: Filling): string {
  return text.replace(isSensitive ? ANY_PLACEHOLDER : ENV_PLACEHOLDER, (whole, escaped, inside: string) => {
    if (escaped !== '') return whole.slice(1);
    const name = /^(?:env:)?([A-Za-z_]\w*)$/.exec(inside)?.[1];
    const value: unknown = name === undefined ? undefined : env[name];
    if (typeof value === 'string' && (value !== '' || !isSensitive)) return value;
    problems.push({ key, ...problemOf(name, value) });
    return whole;
  });
}

/** Puts the placeholders back, so that the values of variables are not shown. */
export function withPlaceholders<Value>(value: Value, placeholders: Placeholders): Value {
  // Strings are replaced by strings, so the type stays.
  return placeholders.size === 0 ? value : (mapStrings(value, (text) => placeholders.get(text) ?? text) as Value);
}

function problemOf(name: string | undefined, value: unknown): Pick<ConfigProblem, 'expected' | 'found'> {
  if (name === undefined) {
    return { expected: `\${NAME} or \${env:NAME} (write $\${ for a literal \${)`, found: 'another placeholder' };
  }
  return {
    expected: `the environment variable ${name}`,
    found: value === '' ? 'that it is empty' : 'that it is not set',
  };
}

function takesShortForm(path: Path, text: string): boolean {
  const [section, key = ''] = path;
  const settings: Fields = ENSEMBLE_SETTINGS;
  if (section === 'ensemble' && settings[key]?.isSecret === true) return true;
  if (ADDRESS_KEYS.some((name) => path.slice(-2).includes(name))) return true;
  // In this list the options have no key: [use, options].
  return secretKindOf(section === 'plugins' ? ['options', ...path] : path, text) !== null;
}

/** Keeps the objects in which nothing changes: plugins and options of programs are compared by identity. Cycles are left alone. */
function mapStrings(root: unknown, map: (text: string, path: Path) => string): unknown {
  const above = new Set<object>();
  const unchanged = new Set<object>();
  const visit = (value: unknown, path: Path): unknown => {
    if (typeof value === 'string') return map(value, path);
    if (!(Array.isArray(value) || isPlain(value)) || above.has(value) || unchanged.has(value)) return value;
    above.add(value);
    const before = Object.entries(value);
    const after = before.map(([key, inner]) => [key, visit(inner, [...path, key])] as const);
    above.delete(value);
    if (after.some(([, inner], index) => !Object.is(inner, before[index]?.[1]))) {
      return Array.isArray(value) ? after.map(([, inner]) => inner) : { ...value, ...Object.fromEntries(after) };
    }
    unchanged.add(value);
    return value;
  };
  return visit(root, []);
}
