/**
 * The configured client options for an external ensemble: authentication and TLS.
 */

import type { ClientOptions } from '../../client/options.ts';
import type { EnsembleConfig } from '../../ensemble/settings.ts';

/** @throws ConfigError for an unusable TLS file */
export async function clientOptionsOf(config: EnsembleConfig): Promise<ClientOptions> {
  const { connectAuth, connectTls, maxFrameBytes: frameBytesMax } = config;
  const { sasl, ...others } = connectAuth ?? {};
  const credentials = Object.entries(others).map(([scheme, auth]) => ({ scheme, auth: Buffer.from(auth) }));
  const [user = '', ...password] = sasl?.split(':') ?? [];
  // Loaded only for TLS, because it takes a while.
  const tls = connectTls ? { tls: (await import('../../ensemble/files.ts')).readClientTls(config) } : {};
  return {
    frameBytesMax,
    credentials,
    ...tls,
    ...(sasl === undefined ? {} : { sasl: { user, password: password.join(':') } }),
  };
}
