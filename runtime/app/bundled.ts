/**
 * What a bundler gets for `#packaging`, from which the entry points load their code. Only bundlers use the condition `module` of package.json.
 * For `/client`, `/plugin` and `/workflow`, it gives them the plain modules instead, which they may bundle.
 *
 * A bundle may import the main entry for its topics and errors. Only a start fails.
 */

import { EventFormatError } from '../../core/events/envelope/envelope.ts';
import { NonRetryableError, RetryLaterError, UnavailableError } from '../../core/events/results/failure.ts';
import { RequestError } from '../../core/events/results/reply.ts';
import { defineTopic, EventDataError } from '../../core/hooks/topic-definition.ts';
import { defineZnode } from '../../core/hooks/znode-definition.ts';
import { ConfigError, EnsembleError, PluginError } from '../../core/kit/errors.ts';
import { PublishRefusedError } from '../events/shared/publish-refused-error.ts';
import { DirectoryInUseError } from '../kit/files/storage-errors.ts';
import { RuntimeConnectionError } from './calls/link/http-link.ts';

const MAIN_ENTRY: Record<keyof typeof import('./index.ts'), unknown> = {
  ConfigError,
  DirectoryInUseError,
  EnsembleError,
  EventDataError,
  EventFormatError,
  NonRetryableError,
  PluginError,
  PublishRefusedError,
  RequestError,
  RetryLaterError,
  RuntimeConnectionError,
  UnavailableError,
  defineTopic,
  defineZnode,
  defineConfig: (config: unknown) => config,
  // Any call starts an app.
  defineApp: () =>
    new Proxy({}, { get: (_, name) => (typeof name === 'string' && name !== 'then' ? refuse : undefined) }),
  start: async () => refuse(),
  Runtime: refuse,
};

export function load(path: string): unknown {
  return path === 'runtime/app/index.js' ? MAIN_ENTRY : refuse();
}

function refuse(): never {
  throw new Error(
    [
      'threadkeeper was bundled, but it starts threads from its own files. Keep it out of the bundle:',
      "Next.js: add serverExternalPackages: ['threadkeeper'] to next.config",
      "Vite, SvelteKit: list it in dependencies, and add ssr: { external: ['threadkeeper'] } to vite.config",
      "Nitro: add externals: { external: ['threadkeeper'] } to nitro.config",
      "webpack: add externals: { threadkeeper: 'node-commonjs threadkeeper' }",
      'esbuild: add --external:threadkeeper',
    ].join('\n  '),
  );
}
