/**
 * Applies the settings of a handler's definition. The configuration wins, value by value.
 *
 * A wrong value in a definition is refused like one in the configuration. A setting that only changes where or how soon the work runs,
 * and cannot apply here, gets a warning.
 */

import { isSame } from '../../../../core/events/plan/differences.ts';
import type { EventRetryPolicy } from '../../../../core/events/scheduling/poison.ts';
import { QUICK_RETRY } from '../../../../core/events/scheduling/quick-retry.ts';
import type { AttemptSettings } from '../../../../core/events/tasks/task-record.ts';
import type { HandlerDefaults } from '../../../../core/hooks/handler-defaults.ts';
import { readSetting } from '../../../../core/kit/config-problems.ts';
import type { ConfigProblem } from '../../../../core/kit/errors.ts';
import { written } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { resolveSettings } from '../../../../core/kit/resolve-settings.ts';
import { isImportable } from './inline-plugin.ts';
import {
  type DefinableValues,
  definableSettings,
  HANDLER_SETTINGS,
  type HandlerConfig,
  type HandlingConfig,
  type WithWritten,
  WRITTEN,
} from './pipeline-config.ts';

interface HandlerPlace {
  /** Names the definition in a problem. */
  readonly origin: string;
  /** The names in the section `limiters`. */
  readonly limiters: readonly string[];
  readonly isAfterOperators: boolean;
  readonly hasRuns: boolean;
}

export function withDefaults(
  config: HandlerConfig & WithWritten,
  defaults: HandlerDefaults = {},
  { origin, limiters, isAfterOperators, hasRuns }: HandlerPlace,
): {
  readonly config: HandlerConfig;
  readonly warnings: readonly string[];
  readonly problems: readonly ConfigProblem[];
} {
  const warnings = [...threadWarnings(config, defaults), ...poolWarnings(config)];
  if (hasRuns && config[WRITTEN]?.batchMax !== undefined)
    warnings.push('batchMax forms no batches of jobs or steps: set concurrency to run several at once');
  if (Object.values(defaults).every((value) => value === undefined)) return { config, warnings, problems: [] };
  const problems: ConfigProblem[] = [];
  const report = { problems, originOf: () => origin };
  const defined = readSetting(written(HANDLER_SETTINGS), { ...defaults, use: 'itself' }, { key: '', report }) ?? {};
  let values = resolveSettings<DefinableValues>(defined, config[WRITTEN]);
  // The configuration's own values have passed both checks.
  if (typeof values.limiter === 'string' && !limiters.includes(values.limiter)) {
    const expected = 'a name from the section "limiters" of the configuration';
    problems.push({ origin, key: 'limiter', expected, found: values.limiter });
    values = { ...values, limiter: null };
  }
  const { perTenant, ...limits } = values.limits ?? {};
  if (isAfterOperators && (perTenant !== undefined || values.priorities === true)) {
    warnings.push(
      ignored(perTenant ? 'limits.perTenant' : 'priorities', 'after operators, set handler.order to "key"'),
    );
    values = { ...values, limits, priorities: false };
  }
  const edited = editsOf(config, { limiter: undefined, ...definableSettings(config[WRITTEN] ?? {}) });
  // The definition's `threads` replaces only the default of 1. A 0 must stay: a test topology sets it, and so does a handler without a
  // file.
  const threads = config.threads === 1 ? (values.threads ?? 1) : config.threads;
  return { config: { ...config, threads, ...definableSettings(values), ...edited }, warnings, problems };
}

/** The `retry` and `timeoutMs` that the configuration sets explicitly. A job or a workflow has its own defaults for the rest. */
export function configuredOf(config: HandlerConfig & WithWritten): AttemptSettings {
  const given = config[WRITTEN] ?? {};
  return {
    timeoutMs: editsOf(config, definableSettings(given)).timeoutMs ?? given.timeoutMs,
    retry: setRetryOf(config),
  };
}

/** `retry` with the defaults of quick-retry.ts. */
export function quickRetryOf(config: HandlingConfig & WithWritten): EventRetryPolicy {
  return resolveSettings<EventRetryPolicy>({ ...config.retry, ...QUICK_RETRY }, setRetryOf(config));
}

function setRetryOf(config: HandlingConfig & WithWritten) {
  const given = config[WRITTEN] ?? {};
  return { ...given.retry, ...editsOf(config.retry, definableSettings(given).retry) };
}

/** A program may reload a copy of the running configuration with other values. */
function editsOf<Values extends object>(present: Values, loaded: object): Partial<Values> {
  const edits: Partial<Values> = {};
  for (const name in present)
    if (name in loaded && !isSame(propertiesOf(loaded)[name], present[name])) edits[name] = present[name];
  return edits;
}

function poolWarnings(config: HandlerConfig & WithWritten): string[] {
  if (isImportable(config)) return [];
  const names = ['memoryMiB', 'idleMs'].filter((name) => propertiesOf(config[WRITTEN])[name] != null);
  return names.map((name) => `${name} has no effect on the main thread: add file: import.meta.url to the definition`);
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
