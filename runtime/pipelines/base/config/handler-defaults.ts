/**
 * Applies the settings of a handler's definition. The configuration wins, value by value.
 *
 * A definition's wrong value is left out with a warning. It is no error, because earlier releases ran such handlers.
 */

import { isPlain, isSame } from '../../../../core/events/plan/differences.ts';
import type { HandlerDefaults } from '../../../../core/hooks/handler-defaults.ts';
import { readSetting } from '../../../../core/kit/config-problems.ts';
import type { ConfigProblem } from '../../../../core/kit/errors.ts';
import { written } from '../../../../core/kit/fields.ts';
import { isImportable } from './inline-plugin.ts';
import {
  type DefinableValues,
  definableSettings,
  HANDLER_SETTINGS,
  type HandlerConfig,
  type WithWritten,
  WRITTEN,
} from './pipeline-config.ts';

interface HandlerPlace {
  /** The names in the section `limiters`. */
  readonly limiters: readonly string[];
  readonly isAfterOperators: boolean;
}

export function withDefaults(
  config: HandlerConfig & WithWritten,
  defaults: HandlerDefaults = {},
  { limiters, isAfterOperators }: HandlerPlace,
): { readonly config: HandlerConfig; readonly warnings: readonly string[] } {
  const warnings = threadWarnings(config, defaults);
  if (Object.values(defaults).every((value) => value === undefined)) return { config, warnings };
  const problems: ConfigProblem[] = [];
  const report = { problems, originOf: () => '' };
  const defined = readSetting(written(HANDLER_SETTINGS), { ...defaults, use: 'itself' }, { key: '', report }) ?? {};
  for (const { key, expected, found } of problems)
    warnings.push(ignored(key, `expected ${expected}${found === null ? '' : `, found ${found}`}`));
  let values = overlaid<DefinableValues>(defined, config[WRITTEN] ?? {});
  // The configuration's own values have passed both checks.
  if (typeof values.limiter === 'string' && !limiters.includes(values.limiter)) {
    warnings.push(ignored('limiter', `add ${values.limiter} to the section "limiters" of the configuration`));
    values = { ...values, limiter: null };
  }
  const { perTenant, ...limits } = values.limits ?? {};
  if (isAfterOperators && (perTenant !== undefined || values.priorities === true)) {
    warnings.push(
      ignored(perTenant ? 'limits.perTenant' : 'priorities', 'after operators, set handler.order to "key"'),
    );
    values = { ...values, limits, priorities: false };
  }
  // A program may reload a copy of the running configuration with other values.
  const loaded = Object.entries({ limiter: undefined, ...definableSettings(config[WRITTEN] ?? {}) });
  const edited = Object.entries(config).filter(([name, now]) =>
    loaded.some(([one, was]) => one === name && !isSame(was, now)),
  );
  // The definition's `threads` replaces only the default of 1. A 0 must stay: a test topology sets it, and so does a handler without a
  // file.
  const threads = config.threads === 1 ? (values.threads ?? 1) : config.threads;
  return { config: { ...config, threads, ...definableSettings(values), ...Object.fromEntries(edited) }, warnings };
}

function threadWarnings(config: HandlerConfig, { threads = 0 }: HandlerDefaults): string[] {
  if (isImportable(config)) return [];
  const file = config.inline?.handlerFile;
  if (file !== undefined) return [ignored('file', `expected import.meta.url, found ${JSON.stringify(file)}`)];
  return threads > 0 ? [ignored('threads', 'add file: import.meta.url, or it runs on the main thread')] : [];
}

function ignored(key: string, why: string): string {
  return `${key} in the handler's definition is ignored: ${why}`;
}

function overlaid<Value>(below: Value, above: Value): Value {
  if (!isPlain(below) || !isPlain(above)) return above === undefined ? below : above;
  const both = Object.entries(above).map(([name, value]) => [name, overlaid(below[name], value)]);
  return { ...below, ...Object.fromEntries(both) };
}
