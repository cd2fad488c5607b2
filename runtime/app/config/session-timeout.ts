/** The session timeout of an app. It needs the client, which the rest of the configuration must not load before the replicas start. */

import { DEFAULTS as CLIENT_DEFAULTS } from '../../client/options.ts';
import type { EnsembleConfig } from '../../ensemble/settings.ts';

/** The timeout of an app's session: a client's default, within the configured bounds. */
export function sessionTimeoutOf({ minSessionTimeoutMs, maxSessionTimeoutMs }: EnsembleConfig): number {
  return Math.min(Math.max(CLIENT_DEFAULTS.sessionTimeoutMs, minSessionTimeoutMs), maxSessionTimeoutMs);
}
