/** The configuration without its secrets. */

import { redact } from '../../../core/events/plan/redaction.ts';
import { type Fields, HIDDEN } from '../../../core/kit/fields.ts';
import { ENSEMBLE_SETTINGS } from '../../ensemble/replica/ensemble-config.ts';
import type { Config } from '../../events/pipeline/config/pipeline-config.ts';

export function shownConfig(config: Config) {
  return {
    ...config,
    ensemble: withoutSecrets(config.ensemble),
    plugins: redact(config.plugins).value,
    pipelines: redact(config.pipelines).value,
  };
}

/** Hides secret values, but keeps the names of users. */
function withoutSecrets(config: Config['ensemble']): Readonly<Record<string, unknown>> {
  const settings: Fields = ENSEMBLE_SETTINGS;
  const entries = Object.entries(config).map(([key, value]: [string, unknown]) => {
    if (value === null || settings[key]?.isSecret !== true) return [key, redact(value).value];
    const names = typeof value === 'object' ? Object.keys(value) : null;
    return [key, names === null ? HIDDEN : Object.fromEntries(names.map((name) => [name, HIDDEN]))];
  });
  return Object.fromEntries(entries);
}
