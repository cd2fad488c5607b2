/** The options of `connect`: their defaults in one table, and the checks before anything is opened. */

import type { Acl } from '../../core/ensemble/jute/acl.ts';
import { JUTE_MAX_BUFFER } from '../../core/ensemble/jute/frame.ts';
import { ConfigError, type ConfigProblem } from '../../core/kit/errors.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { parseConnectString } from './connection/connect-string.ts';
import { HostAddresses, type LookUp } from './connection/host-addresses.ts';
import { type ClientTls, socketTransport, TLS_OPTIONS } from './connection/socket-transport.ts';
import type { OpenTransport } from './connection/transport.ts';
import { Chroot } from './requests/path.ts';
import { type RetryPolicy, retryProblems } from './requests/retry-policy.ts';
import { type SessionClock, SYSTEM_CLOCK } from './session/clock.ts';
import type { Credential } from './session/credentials.ts';
import type { SaslCredentials } from './session/sasl-login.ts';
import type { SessionOptions } from './session/session.ts';
import type { SessionTicket } from './session/session-link.ts';

/** The options of `connect`. */
export interface ClientOptions {
  /** The requested session timeout in milliseconds. The server may adjust it to its own limits. Default 30,000. */
  readonly sessionTimeoutMs?: number | undefined;
  /**
   * The timeout for one connection attempt, in milliseconds. Default: the session timeout divided by the number of
   * servers, up to 5000.
   */
  readonly attemptTimeoutMs?: number | undefined;
  /**
   * The maximum request size, which should match the servers' `jute.maxbuffer`. Responses can be 1024 bytes larger.
   * Only the call that exceeds the limit fails, with BAD_ARGUMENTS or REPLY_TOO_LARGE. Threadkeeper sends long lists in
   * parts, so they are not limited. Default 1,048,575 bytes.
   */
  readonly frameBytesMax?: number | undefined;
  /** The maximum number of pending requests. Default 65,536. */
  readonly requestsMax?: number | undefined;
  /**
   * The maximum total size of pending requests. The request that crosses the limit is still accepted. Default 64 MiB.
   */
  readonly bytesMax?: number | undefined;
  /** Credentials, as for `addAuth`. They are sent first on every connection. */
  readonly credentials?: readonly Credential[] | undefined;
  /**
   * Credentials for SASL DIGEST-MD5, used on every connection. If they are rejected, the session ends and calls fail
   * with AUTH_FAILED.
   */
  readonly sasl?: SaslCredentials | undefined;
  /**
   * Returns the ACL for znodes that you or a recipe create without one, like Curator's `ACLProvider`. By default, or if
   * it returns undefined, the znode is open to everyone.
   */
  readonly aclProvider?: ((path: string) => readonly Acl[] | undefined) | undefined;
  /** An existing session to take over. The client that currently holds it is disconnected. */
  readonly session?: SessionTicket | undefined;
  /**
   * Accept a server without a quorum if no other is available. It serves reads from its own data and rejects writes
   * (`client.isReadOnly`). Once another server accepts writes, the client moves there with a new session. Default
   * false.
   */
  readonly allowsReadOnly?: boolean | undefined;
  /** Connect over TLS with these node:tls options. Default: plain TCP. */
  readonly tls?: ClientTls | undefined;
  /**
   * Resolves a host name to all of its IP addresses, which the client tries in turn. Called on each connection attempt.
   * Default: the system resolver.
   */
  readonly lookUp?: LookUp | undefined;
  /** A custom transport. Default: TCP, or TLS if `tls` is set. */
  readonly openTransport?: OpenTransport | undefined;
  /**
   * Retries calls after transient failures. Each method documents when it is retried, and `onRetry` reports each retry.
   * At most `requestsMax` calls are retried at a time; others fail immediately. Default: no retries.
   */
  readonly retry?: RetryPolicy | undefined;
  /**
   * Keeps the server list in sync with the ensemble's configuration (/zookeeper/config), as if by `updateServers`. The
   * client addresses there must be usable by this client: with `tls`, they must be TLS ports. An address in the connect
   * string that the configuration does not list (a proxy or a service name) stays on the list, and clients connected to
   * it don't move. Not needed over the bus, where all replicas are known. Default false.
   */
  readonly followsConfig?: boolean | undefined;
  /** @internal The server to try first. Default: a random one. */
  readonly firstServer?: SessionOptions['firstServer'];
  /** The source of time and randomness, for tests. */
  readonly clock?: SessionClock | undefined;
}

/** What a client is made of. */
interface ResolvedOptions extends SessionOptions {
  readonly retry: RetryPolicy | null;
  readonly followsConfig: boolean;
}

export const DEFAULTS = Object.freeze({
  sessionTimeoutMs: 30_000,
  frameBytesMax: JUTE_MAX_BUFFER,
  requestsMax: 65_536,
  bytesMax: 64 * 1024 * 1024,
});

export const CLIENT_OPTIONS = [
  ...[
    'sessionTimeoutMs',
    'attemptTimeoutMs',
    'frameBytesMax',
    'requestsMax',
    'bytesMax',
    'credentials',
    'sasl',
    'aclProvider',
  ],
  ...['session', 'allowsReadOnly', 'tls', 'lookUp', 'openTransport', 'retry', 'followsConfig', 'firstServer', 'clock'],
];

const INT_MAX = 0x7fffffff;

/** @throws ConfigError that names every option that cannot be used */
export function resolveOptions(connectString: string, options: ClientOptions): ResolvedOptions {
  checkOptionNames('a client', options, CLIENT_OPTIONS);
  checkOptionNames('the sasl of a client', options.sasl, ['user', 'password']);
  checkOptionNames('the tls of a client', options.tls, TLS_OPTIONS);
  checkOptionNames('the session of a client', options.session, ['id', 'password']);
  for (const one of options.credentials ?? []) checkOptionNames('a credential of a client', one, ['scheme', 'auth']);
  const { servers, chroot } = parseConnectString(connectString);
  const { attemptTimeoutMs } = options;
  const sessionTimeoutMs = options.sessionTimeoutMs ?? DEFAULTS.sessionTimeoutMs;
  const frameBytesMax = options.frameBytesMax ?? DEFAULTS.frameBytesMax;
  const requestsMax = options.requestsMax ?? DEFAULTS.requestsMax;
  const bytesMax = options.bytesMax ?? DEFAULTS.bytesMax;
  const problems = [
    ...positiveProblems({ sessionTimeoutMs, attemptTimeoutMs, frameBytesMax, requestsMax, bytesMax }),
    ...(options.retry === undefined ? [] : retryProblems(options.retry)),
  ];
  if (problems.length > 0) throw new ConfigError(problems);
  return {
    servers,
    firstServer: options.firstServer,
    chroot: new Chroot(chroot),
    sessionTimeoutMs,
    attemptTimeoutMs: attemptTimeoutMs ?? null,
    frameBytesMax,
    bounds: { requestsMax, bytesMax },
    credentials: options.credentials ?? [],
    sasl: options.sasl ?? null,
    ticket: options.session ?? null,
    allowsReadOnly: options.allowsReadOnly ?? false,
    openTransport: options.openTransport ?? socketTransport(new HostAddresses(options.lookUp), options.tls),
    retry: options.retry ?? null,
    followsConfig: options.followsConfig ?? false,
    clock: options.clock ?? SYSTEM_CLOCK,
  };
}

function positiveProblems(values: Readonly<Record<string, number | undefined>>): readonly ConfigProblem[] {
  return Object.entries(values).flatMap(([key, value]) => {
    if (value === undefined || (value > 0 && value <= INT_MAX)) return [];
    return [{ origin: 'client options', key, expected: `a number from 1 to ${INT_MAX}`, found: String(value) }];
  });
}
