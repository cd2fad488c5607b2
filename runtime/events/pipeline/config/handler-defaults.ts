/**
 * Completes the settings that both a handler's definition and the configuration can have. The configuration wins, value by value.
 *
 * A definition's wrong value is left out with a warning. It is no error, because earlier releases ran such handlers.
 */

import { isPlain, isSame } from '../../../../core/events/plan/differences.ts';
import type { HandlingLimits, Limits } from '../../../../core/events/scheduling/handling-limits.ts';
import { EVENT_RETRY_SETTINGS } from '../../../../core/events/scheduling/poison.ts';
import type { HandlerDefaults } from '../../../../core/hooks/handler-defaults.ts';
import { readSetting } from '../../../../core/kit/config-problems.ts';
import type { ConfigProblem } from '../../../../core/kit/errors.ts';
import { complete, type Written, written } from '../../../../core/kit/fields.ts';
import { HANDLER_SETTINGS, type HandlerConfig, type LIMIT_SETTINGS } from './pipeline-config.ts';

type Values = Pick<Written<typeof HANDLER_SETTINGS>, keyof HandlerDefaults>;
type Settings = Pick<HandlerConfig, keyof HandlerDefaults>;

/**
 * What the configuration has written. Definitions are loaded after it is completed, and must tell its values from its defaults.
 * A symbol survives copies, and is neither printed nor compared.
 */
const WRITTEN = Symbol('written');
type WithWritten = { readonly [WRITTEN]?: Values };

export function definableSettings(given: Values): Settings {
  const settings: Settings & WithWritten = {
    timeoutMs: complete(HANDLER_SETTINGS, given).timeoutMs,
    retry: complete(EVENT_RETRY_SETTINGS, given.retry),
    limits: limitsOf(given.limits),
    priorities: given.priorities === true,
    ...(typeof given.limiter === 'string' && { limiter: given.limiter }),
    [WRITTEN]: given,
  };
  return settings;
}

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
  if (Object.values(defaults).every((value) => value === undefined)) return { config, warnings: [] };
  const problems: ConfigProblem[] = [];
  const report = { problems, originOf: () => '' };
  const defined = readSetting(written(HANDLER_SETTINGS), { ...defaults, use: 'itself' }, { key: '', report }) ?? {};
  const warnings = problems.map(({ key, expected, found }) =>
    ignored(key, `expected ${expected}${found === null ? '' : `, found ${found}`}`),
  );
  let values = overlaid<Values>(defined, config[WRITTEN] ?? {});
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
  return { config: { ...config, ...definableSettings(values), ...Object.fromEntries(edited) }, warnings };
}

function ignored(key: string, why: string): string {
  return `${key} in the handler's definition is ignored: ${why}`;
}

function overlaid<Value>(below: Value, above: Value): Value {
  if (!isPlain(below) || !isPlain(above)) return above === undefined ? below : above;
  const both = Object.entries(above).map(([name, value]) => [name, overlaid(below[name], value)]);
  return { ...below, ...Object.fromEntries(both) };
}

type LimitValues = Written<typeof LIMIT_SETTINGS>;

function limitsOf(
  given: LimitValues & { readonly perKey?: LimitValues; readonly perTenant?: LimitValues } = {},
): HandlingLimits {
  return {
    ...limitOf(given),
    perKey: limitOf(given.perKey),
    ...(given.perTenant && { perTenant: limitOf(given.perTenant) }),
  };
}

/** The default burst is the number of events of one second. */
export function limitOf({ concurrent = null, perSecond = null, burst }: LimitValues = {}): Limits {
  const rate = perSecond === null ? null : { perSecond, burst: burst ?? Math.max(1, Math.floor(perSecond)) };
  return { concurrent, rate };
}
