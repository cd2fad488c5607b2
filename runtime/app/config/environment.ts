/**
 * The environment as a source of ensemble settings: `THREADKEEPER_CLIENT_PORT=2281` sets `ensemble.clientPort`.
 *
 * Every ensemble key has a variable, its name in capitals with underscores. An unknown variable with our prefix
 * is a problem, like an unknown key in a file. `THREADKEEPER_CONFIG` names the configuration file. `THREADKEEPER_CLI_…` are
 * settings of the shell `threadkeeper cli` (cli/shell/session.ts) and not of the ensemble. Kubernetes adds variables for each
 * of its services to every container; those of a service called `threadkeeper` are ignored.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isSame } from '../../../core/events/plan/differences.ts';
import { problemOf, type Report } from '../../../core/kit/config-problems.ts';
import type { ConfigProblem } from '../../../core/kit/errors.ts';
import { type Field, unknownKey } from '../../../core/kit/fields.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { kindOf } from '../../../core/kit/zoo-key.ts';
import { ENSEMBLE_SETTINGS } from '../../ensemble/settings.ts';

const PREFIX = 'THREADKEEPER_';
const CLI_PREFIX = `${PREFIX}CLI_`;
export const CONFIG_FILE_VARIABLE = `${PREFIX}CONFIG`;
const OF_SERVICE = /_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?$/;
const ADDRESS_OF_SERVICE = /^(?:tcp|udp|sctp):\/\//;

/** The variable for an ensemble key. */
export function variableOf(key: string): string {
  return PREFIX + key.replace(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase();
}

/** For a configuration that a program passes: it can name variables, but none of them overrides its settings. */
export function withoutSettings(env: NodeJS.ProcessEnv): Readonly<Record<string, string | undefined>> {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !name.toUpperCase().startsWith(PREFIX)));
}

/**
 * The names of our variables that are set, for a start that reads none of them.
 * @param ensembles  its settings, as written and as completed. A variable that agrees with them is left out: the program may pass it on
 */
export function unusedVariables(env: NodeJS.ProcessEnv, ensembles: readonly unknown[]): readonly string[] {
  const values = readEnvironment(env, { problems: [], originOf: () => 'environment' });
  const agreeing = Object.keys(values)
    .filter((key) => ensembles.some((ensemble) => isSame(propertiesOf(ensemble)[key], values[key])))
    .map(variableOf);
  const set = Object.entries(env).flatMap(([variable, text]) => (text && isOurs(variable, text) ? variable : []));
  return set.filter((variable) => !agreeing.includes(variable)).sort();
}

function isOurs(variable: string, text: string): boolean {
  if (!variable.startsWith(PREFIX) || variable.startsWith(CLI_PREFIX)) return false;
  return !OF_SERVICE.test(variable) && !ADDRESS_OF_SERVICE.test(text);
}

/** The unchecked values from the environment, by ensemble key. */
export function readEnvironment(
  env: Readonly<Record<string, string | undefined>>,
  report: Report,
): Readonly<Record<string, unknown>> {
  const settings = new Map(Object.entries(ENSEMBLE_SETTINGS).map(([key, field]) => [variableOf(key), { key, field }]));
  const values: Record<string, unknown> = {};
  for (const [variable, text] of Object.entries(env)) {
    if (text === undefined || !isOurs(variable, text) || variable === CONFIG_FILE_VARIABLE) continue;
    const setting = settings.get(variable);
    // Node.js puts this sign in place of bytes that are not UTF-8.
    if (text.includes('\ufffd')) {
      const message = 'expected text in UTF-8, found another encoding';
      report.problems.push({ origin: report.originOf(variable), ...problemOf({ message }, variable) });
    } else if (setting !== undefined) values[setting.key] = typedValue(setting, text);
    else {
      const message = unknownKey(variable, [...settings.keys()]);
      report.problems.push({ origin: report.originOf(variable), ...problemOf({ message }, variable) });
    }
  }
  return values;
}

/** `docker run --env-file` does not support comments after a value. With one in its name, a new folder would miss its volume. */
export function commentProblems(values: Readonly<Record<string, unknown>>, cwd: string): readonly ConfigProblem[] {
  const fields: Readonly<Record<string, Field<unknown>>> = ENSEMBLE_SETTINGS;
  return Object.entries(values).flatMap(([key, value]) => {
    const hasComment = typeof value === 'string' && /\s#/.test(value) && fields[key]?.isPath === true;
    if (!hasComment || existsSync(resolve(cwd, value))) return [];
    const expected = 'a path without a comment. If # is part of its name, create it first';
    return { origin: variableOf(key), key: `ensemble.${key}`, expected, found: value };
  });
}

const FLAG_WORDS = new Map([
  ['true', true],
  ['1', true],
  ['false', false],
  ['0', false],
]);

function typedValue({ key, field }: { readonly key: string; readonly field: Field<unknown> }, typed: string): unknown {
  const text = withoutLeftovers(key, typed);
  const kind = kindOf(field);
  if (kind === 'boolean') return FLAG_WORDS.get(text.toLowerCase()) ?? text;
  // A file or a password may really be called `null`.
  const isNull = text === 'null' && field.isPath !== true && field.isSecret !== true;
  if (isNull && field.read(null, [], []) === null) return null;
  if (kind === 'string') return text;
  if (text.startsWith('[') || text.startsWith('{')) return structureOf(text);
  return /^-?\d+(\.\d+)?$/.test(text) ? Number(text) : text;
}

/**
 * Removes leftovers of env files: a Windows line end, and the quotes and spaces that `docker run --env-file` keeps. They may be part
 * of a password.
 */
function withoutLeftovers(key: string, typed: string): string {
  return key === 'tlsKeyPassword' ? typed.replace(/\r$/, '') : typed.trim().replace(/^(["'])(.*)\1$/s, '$2');
}

/** Invalid JSON stays text, which the check of the setting refuses. */
function structureOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
