/** The options of `connect`: their defaults in one table, and the checks before anything is opened. */

import type { Acl } from '../../core/ensemble/jute/acl.ts';
import { JUTE_MAX_BUFFER } from '../../core/ensemble/jute/frame.ts';
import { ConfigError, type ConfigProblem } from '../../core/kit/errors.ts';
import { parseConnectString } from './connection/connect-string.ts';
import { HostAddresses, type LookUp } from './connection/host-addresses.ts';
import { type ClientTls, socketTransport } from './connection/socket-transport.ts';
import type { OpenTransport } from './connection/transport.ts';
import { Chroot } from './requests/path.ts';
import { type RetryPolicy, retryProblems } from './requests/retry-policy.ts';
import { type SessionClock, SYSTEM_CLOCK } from './session/clock.ts';
import type { Credential } from './session/credentials.ts';
import type { SaslCredentials } from './session/sasl-login.ts';
import type { SessionOptions } from './session/session.ts';
import type { SessionTicket } from './session/session-link.ts';

export interface ClientOptions {
  /** Requested session timeout in milliseconds; the server may change it to fit its own limits. Default 30 000. */
  readonly sessionTimeoutMs?: number | undefined;
  /**
   * Longest time for one attempt with one server, in milliseconds. Default: the session timeout divided by the number of
   * servers, at most 5000.
   */
  readonly attemptTimeoutMs?: number | undefined;
  /**
   * Longest request and, with 1024 bytes more, longest reply: `jute.maxbuffer` of the servers. Default 1 048 575 bytes.
   * Only the call that exceeds it fails, with BAD_ARGUMENTS or REPLY_TOO_LARGE. Threadkeeper's replicas send long lists
   * in parts, so those have no limit.
   */
  readonly frameBytesMax?: number | undefined;
  /** Most requests without an answer. Default 65 536. */
  readonly requestsMax?: number | undefined;
  /** Most bytes of requests without an answer; the request that exceeds it is still accepted. Default 64 MiB. */
  readonly bytesMax?: number | undefined;
  /** Identities, as for `addAuth`. Every server gets them before anything else. */
  readonly credentials?: readonly Credential[] | undefined;
  /** A user for SASL DIGEST-MD5, on every connection. If refused, the session ends, and calls fail with AUTH_FAILED. */
  readonly sasl?: SaslCredentials | undefined;
  /**
   * Returns the ACL for a znode that is created without one, also by a recipe, as Curator's `ACLProvider` does. Default, and for
   * undefined: every client may do everything.
   */
  readonly aclProvider?: ((path: string) => readonly Acl[] | undefined) | undefined;
  /** A session to take over, instead of a new one. The client that holds it now loses its connection. */
  readonly session?: SessionTicket | undefined;
  /**
   * Accept a server without a quorum if there is no better one. It answers reads from its own data and refuses writes
   * (`client.isReadOnly`). Once another server accepts writes, the client moves there with a new session. Default false.
   */
  readonly allowsReadOnly?: boolean | undefined;
  /** Connect with TLS, by these options of node:tls. Default: plain TCP. */
  readonly tls?: ClientTls | undefined;
  /**
   * Returns all IP addresses of a host name; called at each attempt to connect. Default: the resolver of this machine.
   * The client tries them one after the other until one answers.
   */
  readonly lookUp?: LookUp | undefined;
  /** What carries the bytes. Default TCP, or TLS over it. */
  readonly openTransport?: OpenTransport | undefined;
  /**
   * Repeats calls that failed but may succeed later. Each call documents when it is repeated, and `onRetry` reports each
   * retry. At most `requestsMax` calls are repeated at a time; others fail at once. Default: no retries.
   */
  readonly retry?: RetryPolicy | undefined;
  /**
   * Keep the list of servers up to date with the ensemble's configuration (/zookeeper/config), as `updateServers` does.
   * This client must be able to use the client addresses in it: with `tls`, they must be TLS ports. An address of the
   * connect string that the configuration does not name (a relay, the name of a service) stays on the list, and clients
   * connected to it stay there. Default false. Not needed over the bus, where all replicas are known.
   */
  readonly followsConfig?: boolean | undefined;
  /** Clock and random numbers; for tests. */
  readonly clock?: SessionClock | undefined;
}

/** What a client is made of. */
interface ResolvedOptions extends SessionOptions {
  readonly retry: RetryPolicy | null;
  readonly followsConfig: boolean;
}

const DEFAULTS = Object.freeze({
  sessionTimeoutMs: 30_000,
  frameBytesMax: JUTE_MAX_BUFFER,
  requestsMax: 65_536,
  bytesMax: 64 * 1024 * 1024,
});

const INT_MAX = 0x7fffffff;

/** @throws ConfigError that names every option that cannot be used */
export function resolveOptions(connectString: string, options: ClientOptions): ResolvedOptions {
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
