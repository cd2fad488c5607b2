/**
 * The session as a program sees it: its state, its end, its identities, and the list of servers. client.ts extends it
 * with the operations on znodes.
 */

import { ConfigError, EnsembleError } from '../../../core/kit/errors.ts';
import type { SessionId } from '../../../core/kit/ids.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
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
 * A session with an ensemble. It connects and reconnects automatically.
 *
 * | state | meaning |
 * |---|---|
 * | `connecting` | no server has responded yet |
 * | `connected` | the session is established on a server |
 * | `suspended` | the connection is lost; the session may still be alive, or may have expired |
 * | `reconnected` | the session is established again, with its ephemeral znodes and watches |
 * | `lost` | final: a server reported expiry, none was reachable for 4/3 of the timeout, or SASL login failed |
 * | `closed` | final: you called `close` or `detach` |
 */
export class SessionHandle {
  /** The session's source of time and randomness. Recipes use it too. */
  readonly clock: SessionClock;
  readonly #session: Session;
  readonly #retrier: Retrier | null;
  readonly #configFollower: ConfigFollower | null;
  protected readonly requester: Requester;

  /** @throws ConfigError for an invalid connect string or option */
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
   * The session timeout in milliseconds: the requested value until a server responds, then the negotiated one.
   * @example
   * await client.connected();
   * client.sessionTimeoutMs; // → 30_000
   */
  get sessionTimeoutMs(): number {
    return this.#session.link.timeoutMs;
  }

  /**
   * When the last acknowledged request was sent, in milliseconds on `clock`. The ensemble keeps the session for at
   * least `sessionTimeoutMs` after that, even if the connection drops. -Infinity before the first response.
   * @example
   * client.confirmedMs; // → -Infinity
   * await client.sync('/');
   * client.confirmedMs <= client.clock.nowMs(); // → true
   */
  get confirmedMs(): number {
    return this.#session.link.proof.confirmedMs;
  }

  /**
   * The highest zxid that this session has seen in a response, or 0 before the first one. Later reads are never older.
   * Pass it as `since` to follow changes from now on.
   * @example
   * const { stat } = await client.create2('/a');
   * client.lastZxid; // → stat.czxid
   */
  get lastZxid(): number {
    return this.#session.link.lastZxidSeen;
  }

  /**
   * Whether no requests are pending.
   * @example
   * await client.sync('/');
   * client.isIdle; // → true
   */
  get isIdle(): boolean {
    return this.#session.isIdle;
  }

  /**
   * The 64-bit session id in two halves, as in `ephemeralOwner`. Null until the session is established.
   * @example
   * await client.create('/mine', null, { mode: 'ephemeral' });
   * (await client.exists('/mine')).ephemeralOwner; // → client.sessionId
   */
  get sessionId(): SessionId | null {
    return this.#session.link.ticket?.id ?? null;
  }

  /**
   * A ticket that lets another client take over this session with the `session` option. Keep it secret: it gives full
   * access to the session. Null until the session is established.
   * @example
   * await client.connected();
   * client.session?.id; // → client.sessionId
   */
  get session(): SessionTicket | null {
    return this.#session.link.ticket;
  }

  /**
   * Whether the connected server has no quorum, so it serves reads but rejects writes (NOT_READ_ONLY). Possible only
   * with the `allowsReadOnly` option.
   * @example
   * client.isReadOnly; // → false
   */
  get isReadOnly(): boolean {
    return this.#session.link.isReadOnly;
  }

  /**
   * The connected server's `host:port`, or null while disconnected.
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
   * Calls the listener with each state change, in order, but not with the current state. An error in a listener becomes
   * an uncaught exception; other listeners are still called.
   * @returns a function that removes the listener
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
   * Calls the listener before each retry (see the `retry` option).
   * @returns a function that removes the listener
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
   * Resolves once the client is connected.
   * @throws EnsembleError SESSION_EXPIRED if the session has ended; the signal's reason on abort
   * @example
   * await client.connected({ signal: AbortSignal.timeout(10_000) });
   */
  async connected(options: CallOptions = {}): Promise<void> {
    checkOptionNames('connected', options, ['signal']);
    const { signal } = options;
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
   * Replaces the server list, for example after the ensemble has changed. To balance the load, the client may move to
   * another server, with the same probability as ZooKeeper's own clients (ZOOKEEPER-1355). It always moves if its
   * server is no longer listed. Pending requests complete first, and the session continues on the new server.
   * @param connectString  as for `connect`, with the same chroot or none
   * @throws ConfigError for an invalid connect string, or a different chroot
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
   * Adds credentials to this session, such as scheme `digest` with auth `user:password`. They are resent after each
   * reconnect. Servers accept any digest, so a wrong password only shows up later, as NO_AUTH. Waits for a connection.
   * @throws EnsembleError AUTH_FAILED if the server does not know the scheme. The server also closes the connection,
   * and the client reconnects without these credentials.
   * @example
   * await client.addAuth('digest', 'anna:secret');
   * const acl = [{ perms: Permission.all, scheme: 'auth', id: '' }];
   * await client.create('/private', 'for anna alone', { acl });
   */
  async addAuth(scheme: string, auth: Data, options: CallOptions = {}): Promise<void> {
    checkOptionNames('addAuth', options, ['signal']);
    const { signal } = options;
    return this.#session.addAuth({ scheme, auth: toBytes(auth) ?? new Uint8Array(0) }, signal);
  }

  /**
   * Ends the session after earlier requests have completed. If the client is connected, its ephemeral znodes are
   * removed before the promise resolves; otherwise they are removed when the session expires. Waits for an unresponsive
   * server for the session timeout, up to 5 s. Idempotent, and never rejects.
   * @example
   * await client.close();
   * client.state; // → 'closed'
   */
  close(): Promise<void> {
    return this.#session.close();
  }

  /**
   * Closes this client but keeps its session. The ephemeral znodes stay until the session expires, and until then
   * another client can take it over with the `session` option. Pending requests fail.
   * @returns the session's ticket, or null if it was never established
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

  /** Runs a call, and retries it as the retry policy allows. */
  protected run<Value>(call: RetriedCall, start: () => Promise<Value>): Promise<Value> {
    return this.#retrier === null ? start() : this.#retrier.run(call, start);
  }
}
