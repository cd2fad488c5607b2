/**
 * The session as a program sees it: its state, its end, its identities, and the list of servers. client.ts extends it
 * with the operations on znodes.
 */

import { ConfigError, EnsembleError } from '../../../core/kit/errors.ts';
import type { SessionId } from '../../../core/kit/ids.ts';
import { formatServer, parseConnectString } from '../connection/connect-string.ts';
import { ConfigFollower } from '../ensemble-config.ts';
import { type ClientOptions, resolveOptions } from '../options.ts';
import type { CallOptions } from '../requests/call-options.ts';
import { type Data, toBytes } from '../requests/data.ts';
import { Requester } from '../requests/requester.ts';
import { type RetriedCall, Retrier, type RetryListener } from '../requests/retrier.ts';
import type { SessionClock } from './clock.ts';
import { Session } from './session.ts';
import type { SessionTicket } from './session-link.ts';
import type { SessionState } from './session-states.ts';

/**
 * A session with an ensemble. It connects by itself, and again after a lost connection.
 *
 * | state | meaning |
 * |---|---|
 * | `connecting` | no server has answered yet |
 * | `connected` | the session exists, a server holds it |
 * | `suspended` | the connection is lost; the session may live on, so may others believe |
 * | `reconnected` | a server holds it again, with its ephemerals and watches |
 * | `lost` | it expired: a server said so, or no server could be reached for 4/3 of the timeout; or the user of option `sasl` was refused. Final |
 * | `closed` | `close` or `detach` was called. Final |
 */
export class SessionHandle {
  /** Time and chance as this session knows them: what builds on a session (the recipes) measures by its clock. */
  readonly clock: SessionClock;
  readonly #session: Session;
  readonly #retrier: Retrier | null;
  readonly #configFollower: ConfigFollower | null;
  protected readonly requester: Requester;

  /** @throws ConfigError for a connect string or an option that cannot be used */
  constructor(connectString: string, options: ClientOptions = {}) {
    const resolved = resolveOptions(connectString, options);
    const { retry: policy, clock, bounds } = resolved;
    const session = new Session(resolved);
    this.#session = session;
    this.clock = clock;
    this.requester = new Requester(session, resolved.chroot, options.aclProvider);
    const onEnd = (listener: () => void): (() => void) => session.onEnd(listener);
    const callsMax = bounds.requestsMax;
    this.#retrier = policy === null ? null : new Retrier({ policy, clock, callsMax, onEnd });
    this.#configFollower = resolved.followsConfig ? new ConfigFollower(this.requester, resolved.servers) : null;
  }

  /**
   * The current state of the session.
   * @example
   * client.state; // → 'connecting'
   * await client.connected();
   * client.state; // → 'connected'
   */
  get state(): SessionState {
    return this.#session.state;
  }

  /**
   * The session timeout in milliseconds: the requested one until a server has answered, then the one that it granted.
   * @example
   * await client.connected();
   * client.sessionTimeoutMs; // → 30_000
   */
  get sessionTimeoutMs(): number {
    return this.#session.link.timeoutMs;
  }

  /**
   * Milliseconds on `clock`: the time at which the last answered request was sent. The ensemble keeps the session for at
   * least `sessionTimeoutMs` from then on, even if this connection is lost. -Infinity before the first answer.
   * @example
   * client.confirmedMs; // → -Infinity
   * await client.sync('/');
   * client.confirmedMs <= client.clock.nowMs(); // → true
   */
  get confirmedMs(): number {
    return this.#session.link.proof.confirmedMs;
  }

  /**
   * The highest zxid that this session has seen in a reply; 0 before the first one. Later reads are never older. Use it
   * as `since` to follow what happens from now on.
   * @example
   * const { stat } = await client.create2('/a');
   * client.lastZxid; // → stat.czxid
   */
  get lastZxid(): number {
    return this.#session.link.lastZxidSeen;
  }

  /**
   * Whether all requests have been answered.
   * @example
   * await client.sync('/');
   * client.isIdle; // → true
   */
  get isIdle(): boolean {
    return this.#session.isIdle;
  }

  /**
   * The session id, as in `ephemeralOwner`: 64 bits in two halves. Null before there is a session.
   * @example
   * await client.create('/mine', null, { mode: 'ephemeral' });
   * (await client.exists('/mine')).ephemeralOwner; // → client.sessionId
   */
  get sessionId(): SessionId | null {
    return this.#session.link.ticket?.id ?? null;
  }

  /**
   * Another client can take over this session with it (option `session`). Keep it secret: it gives full access to the
   * session. Null before there is one.
   * @example
   * await client.connected();
   * client.session?.id; // → client.sessionId
   */
  get session(): SessionTicket | null {
    return this.#session.link.ticket;
  }

  /**
   * Whether the connected server has no quorum, so it answers reads but refuses writes (NOT_READ_ONLY). Only with the
   * option `allowsReadOnly`.
   * @example
   * client.isReadOnly; // → false
   */
  get isReadOnly(): boolean {
    return this.#session.link.isReadOnly;
  }

  /**
   * `host:port` of the connected server; null without a connection.
   * @example
   * await client.connected();
   * client.server?.split(':').length; // → 2
   */
  get server(): string | null {
    const { server } = this.#session.link;
    return server === null ? null : formatServer(server);
  }

  /**
   * Why each server could not be reached since the last connection, by `host:port`.
   * @example
   * await client.connected();
   * client.failures.size; // → 0
   */
  get failures(): ReadonlyMap<string, string> {
    return this.#session.link.failures;
  }

  /**
   * Calls the listener with every later state, in order, but not with the current one. If it throws, that is an uncaught
   * exception of the process; other listeners are still called.
   * @returns a function that ends it
   * @example
   * const states = [client.state];
   * const stop = client.onState((state) => states.push(state));
   * await client.connected();
   * stop();
   * states; // → ['connecting', 'connected']
   */
  onState(listener: (state: SessionState) => void): () => void {
    return this.#session.onState(listener);
  }

  /**
   * Calls the listener before each retry (option `retry`).
   * @returns a function that ends it
   * @example
   * const stop = client.onRetry(({ operation, path, attempt, delayMs, error }) => {
   *   console.log(`${operation} ${path} failed (${error.code}), retry ${attempt} in ${delayMs} ms`);
   * });
   * stop();
   */
  onRetry(listener: RetryListener): () => void {
    return this.#retrier?.onRetry(listener) ?? (() => undefined);
  }

  /**
   * Resolves once there is a connection.
   * @throws EnsembleError SESSION_EXPIRED when the session has ended; the signal's reason
   * @example
   * await client.connected({ signal: AbortSignal.timeout(10_000) });
   */
  connected({ signal }: CallOptions = {}): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (state: SessionState): void => {
        if (state === 'connecting' || state === 'suspended') return;
        stop();
        if (state === 'lost' || state === 'closed') reject(new EnsembleError('SESSION_EXPIRED', null, state));
        else resolve();
      };
      const onAbort = (): void => {
        stop();
        reject(signal?.reason);
      };
      const stopListening = this.onState(settle);
      const stop = (): void => {
        stopListening();
        signal?.removeEventListener('abort', onAbort);
      };
      signal?.addEventListener('abort', onAbort, { once: true });
      if (signal?.aborted === true) onAbort();
      else settle(this.state);
    });
  }

  /**
   * Replaces the list of servers, for example after the ensemble has changed. To keep clients spread evenly over all
   * servers, this one may move to another server, with the same probability as ZooKeeper's clients (ZOOKEEPER-1355). It
   * always moves if its server is no longer on the list. Open requests are answered first, and the session continues at
   * the next server.
   * @param connectString  as for `connect`; without a chroot, or with the same one
   * @throws ConfigError for a connect string that cannot be used, or another chroot
   * @example
   * client.updateServers('localhost:2181');
   * await client.getChildren('/');
   */
  updateServers(connectString: string): void {
    const { servers, chroot } = parseConnectString(connectString);
    const present = this.requester.chroot.toServer('/');
    if (chroot !== '' && chroot !== present) {
      const expected = `none, or ${present}, which cannot change`;
      throw new ConfigError([{ origin: 'connect string', key: 'chroot', expected, found: `"${chroot}"` }]);
    }
    if (this.#configFollower !== null) this.#configFollower.given = servers;
    this.#session.updateServers(servers);
  }

  /**
   * Adds an identity to this session, for instance scheme `digest` and auth `user:password`; later servers get it too.
   * Servers accept every digest, so a wrong password only shows later, as NO_AUTH. Waits for a connection.
   * @throws EnsembleError AUTH_FAILED if the server knows no such scheme (it then also closes the connection, which is
   *   opened again without this identity)
   * @example
   * await client.addAuth('digest', 'anna:secret');
   * const acl = [{ perms: Permission.all, scheme: 'auth', id: '' }];
   * await client.create('/private', 'for anna alone', { acl });
   */
  addAuth(scheme: string, auth: Data, { signal }: CallOptions = {}): Promise<void> {
    return this.#session.addAuth({ scheme, auth: toBytes(auth) ?? new Uint8Array(0) }, signal);
  }

  /**
   * Ends the session. With a connection, its ephemerals are removed before the promise resolves; without one, when the
   * session expires. Earlier requests are answered first. If the server does not answer, this waits for the session
   * timeout, but at most 5 s. Idempotent, never rejects.
   * @example
   * await client.close();
   * client.state; // → 'closed'
   */
  close(): Promise<void> {
    return this.#session.close();
  }

  /**
   * Closes this client but not its session. The ephemerals stay until the session expires; another client can take it
   * over before (option `session`). Requests without an answer fail.
   * @returns the session; null if there was none yet
   * @example
   * await client.create('/mine', null, { mode: 'ephemeral' });
   * const session = client.detach();
   * const successor = connect('localhost:2181', { session });
   * (await successor.exists('/mine')).ephemeralOwner; // → session.id
   * await successor.close();
   */
  detach(): SessionTicket | null {
    const ticket = this.session;
    this.#session.detach();
    return ticket;
  }

  /** Makes a call, and repeats it as the retry policy allows. */
  protected run<Value>(call: RetriedCall, start: () => Promise<Value>): Promise<Value> {
    return this.#retrier === null ? start() : this.#retrier.run(call, start);
  }
}
