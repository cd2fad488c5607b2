/** The configuration without its secrets, and without the values of variables. */

import { type DeclaredSecrets, secretsIn } from '../../../core/events/plan/declared-secrets.ts';
import { shown } from '../../../core/events/plan/redaction.ts';
import { type Fields, HIDDEN } from '../../../core/kit/fields.ts';
import { ENSEMBLE_SETTINGS } from '../../ensemble/settings.ts';
import type { Config } from '../../pipelines/base/config/pipeline-config.ts';
import { type Placeholders, withPlaceholders } from './variables.ts';

export function shownConfig(filled: Config, placeholders: Placeholders, declared: DeclaredSecrets = new Map()) {
  const secrets = secretsIn(filled, declared);
  const config = withPlaceholders(filled, placeholders);
  return {
    ...config,
    ensemble: withoutSecrets(config.ensemble),
    znodes: shown(config.znodes),
    plugins: shown(config.plugins, ['plugins'], secrets),
    propagator: shown(config.propagator, ['propagator'], secrets),
    topics: shown(config.topics, ['topics'], secrets),
    pipelines: shown(config.pipelines, ['pipelines'], secrets),
  };
}

/** Hides secret values, but keeps the names of users. */
function withoutSecrets(config: Config['ensemble']): Readonly<Record<string, unknown>> {
  const settings: Fields = ENSEMBLE_SETTINGS;
  const entries = Object.entries(config).map(([key, value]: [string, unknown]) => {
    if (value === null || settings[key]?.isSecret !== true) return [key, shown(value)];
    const names = typeof value === 'object' ? Object.keys(value) : null;
    return [key, names === null ? HIDDEN : Object.fromEntries(names.map((name) => [name, HIDDEN]))];
  });
  return Object.fromEntries(entries);
}
