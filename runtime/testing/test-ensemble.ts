/** A running test ensemble: its state, its clients, and the faults that a test can inject. `startTestEnsemble` starts it. */

import { lastValueFrom } from 'rxjs/internal/lastValueFrom';
import { formatSessionId, type PeerId, type SessionId, toPeerId } from '../../core/kit/ids.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import type { Ensemble, EnsembleState } from '../app/services/ensemble/ensemble.ts';
import { ObservableClient } from '../client/index.ts';
import type { LocalClient } from '../client/local/local-client.ts';
import { CLIENT_OPTIONS } from '../client/options.ts';
import type { ReplicaStatus } from '../ensemble/replicas.ts';
import type { EnsembleConfig } from '../ensemble/settings.ts';
import type { KafkaFaults } from './kafka-faults.ts';
import type {
  HeldRequest,
  KafkaFailure,
  KafkaRequestKind,
  TestClientOptions,
  TestLink,
  TestSnapshot,
} from './options.ts';
import { TestClients } from './test-clients.ts';
import { TestClock } from './test-clock.ts';
import type { TestBrokers, TestKafka } from './test-kafka.ts';
import type { VirtualClock } from './virtual-clock.ts';

const LINK = ['replicas', 'client', 'replica'];

/** What `startTestEnsemble` passes to the constructor. */
interface StartedWith {
  readonly removeDataDir: () => Promise<void>;
  readonly fork: (snapshot: TestSnapshot) => Promise<TestEnsemble>;
  readonly clock: VirtualClock | null;
  readonly heldAtMs: number | null;
  readonly brokers: TestBrokers | null;
}

/** How long a replica may take to drain. */
const RESTART_GRACE_MS = 10_000;
/**
 * The maximum number of polls until replicas have noticed a change. They notice it once they have read earlier input.
 */
const ATTEMPTS_MAX = 10_000;

/** A running test ensemble. In the examples, `ensemble` has three replicas in memory, and `client` is one of its clients. */
export class TestEnsemble {
  /** `host:port` of each replica, in order. */
  readonly servers: readonly string[];
  /** The TLS addresses (see `secureClientPort`). Empty without TLS. */
  readonly secureServers: readonly string[];
  /** The connect string with all servers, for any ZooKeeper client. */
  readonly connectString: string;
  /** An absolute path. An in-memory ensemble stores nothing there. */
  readonly dataDir: string;
  /** The clock for sessions and znodes. */
  readonly clock: TestClock;
  readonly #ensemble: Ensemble;
  readonly #isInMemory: boolean;
  readonly #startedWith: StartedWith;
  readonly #clients: TestClients;
  #closing: Promise<void> | null = null;

  /** @internal Use `startTestEnsemble`. */
  constructor(ensemble: Ensemble, { dataDir, inMemory }: EnsembleConfig, startedWith: StartedWith) {
    this.#ensemble = ensemble;
    this.#isInMemory = inMemory;
    this.#startedWith = startedWith;
    this.dataDir = dataDir;
    this.connectString = ensemble.connectString;
    this.servers = ensemble.connectString.split(',');
    this.secureServers = ensemble.secureClientPorts.map((port, index) => {
      return (this.servers[index] ?? '').replace(/\d+$/, String(port));
    });
    this.#clients = new TestClients(
      ensemble,
      { servers: this.servers, secureServers: this.secureServers },
      startedWith.clock,
    );
    const isCutOff = (session: SessionId): boolean => this.#clients.isCutOff(session);
    const { supervisor } = ensemble;
    this.clock = new TestClock({ supervisor, virtual: startedWith.clock, heldAtMs: startedWith.heldAtMs, isCutOff });
  }

  /**
   * The Kafka brokers, one per replica, for any Kafka client. Requires the option `kafka: true`.
   * @throws Error without that option
   *
   * @example
   * ensemble.kafka.brokers.length; // → 3
   */
  get kafka(): TestKafka {
    const { brokers } = this.#startedWith;
    if (brokers === null) throw new Error('this test ensemble has no Kafka brokers: start it with kafka: true');
    return brokers.addresses;
  }

  /**
   * Fails the next Kafka request of this kind, on whichever broker receives it. The request has no effect. `restore`
   * clears pending failures.
   * @throws RangeError for an unknown kind or error, or a kind whose response has no error code
   * @throws Error unless the ensemble is in memory and has brokers
   *
   * @example
   * ensemble.failKafkaRequest('produce', { error: 'notLeaderOrFollower', times: 2 });
   * ensemble.failKafkaRequest('offsetCommit'); // closes the connection
   */
  failKafkaRequest(kind: KafkaRequestKind, failure: KafkaFailure = {}): void {
    this.#kafkaFaults.fail(kind, failure);
  }

  /**
   * Holds the next Kafka request of this kind until you release it. Later responses on the same connection wait too.
   * @throws RangeError for an unknown kind
   * @throws Error unless the ensemble is in memory and has brokers
   *
   * @example
   * const held = ensemble.holdKafkaRequest('produce');
   * // Send a record, await held.arrived, and check what your program does meanwhile.
   * held.release();
   */
  holdKafkaRequest(kind: KafkaRequestKind): HeldRequest {
    return this.#kafkaFaults.hold(kind);
  }

  get #kafkaFaults(): KafkaFaults {
    const { brokers } = this.#startedWith;
    if (brokers !== null && this.#isInMemory) return brokers.faults;
    throw new Error('only a test ensemble in memory, started with kafka: true, can let Kafka requests fail or wait');
  }

  /**
   * The schema registry, for Confluent clients. Requires the option `registry: true`. Schemas are stored in znodes, so
   * snapshots include them.
   * @throws Error without that option
   *
   * @example
   * await (await fetch(`${ensemble.registry.url}/subjects`)).json(); // → []
   */
  get registry(): { readonly url: string } {
    const url = this.#startedWith.brokers?.registryUrl ?? null;
    if (url === null) throw new Error('this test ensemble has no schema registry: start it with registry: true');
    return { url };
  }

  /**
   * A snapshot of the replicas and their current roles.
   *
   * @example
   * ensemble.state.replicas.map(({ id, isAlive }) => [id, isAlive]); // → [[1, true], [2, true], [3, true]]
   */
  get state(): EnsembleState {
    return this.#ensemble.state;
  }

  /**
   * The leader's replica number, or null if there is no leader.
   *
   * @example
   * await ensemble.settled();
   * [1, 2, 3].includes(ensemble.leader); // → true
   */
  get leader(): number | null {
    return this.#ensemble.state.leader;
  }

  /**
   * Creates a client with its own session, which closes with the ensemble. It connects in the background; await
   * `connected()` if you need to. With the `tls` option, it uses the TLS ports. With `reads: 'local'`, it works as in
   * `Runtime.client`: it connects over the bus and serves reads in this thread, and the promise resolves once it has
   * the tree.
   * @throws RangeError for an unknown replica; Error if the ensemble is closed
   *
   * @example
   * const [one, two] = [ensemble.client({ replica: 1 }), ensemble.client({ carrier: 'bus' })];
   * await one.create('/app', 'v1');
   * await two.sync('/');
   * String((await two.getData('/app')).data); // → 'v1'
   * const local = await ensemble.client({ reads: 'local' });
   * await local.sync('/');
   * String(local.peek('/app')); // → 'v1'
   */
  client(options: TestClientOptions & { readonly reads: 'local' }): Promise<LocalClient>;
  client(options?: TestClientOptions & { readonly reads?: 'replica' | undefined }): ObservableClient;
  client(given: TestClientOptions = {}): ObservableClient | Promise<LocalClient> {
    checkOptionNames('client', given, [...CLIENT_OPTIONS, 'reads', 'replica', 'carrier', 'chroot']);
    const { reads, ...options } = given;
    // A client created now would retry forever and keep the test process alive.
    if (this.#closing !== null) throw new Error('the test ensemble is closed');
    return reads === 'local' ? this.#clients.connectLocal(options) : this.#clients.connect(options);
  }

  /**
   * The status of each running replica: role, zxid, and counts of znodes, sessions, connections and watches.
   *
   * @example
   * (await ensemble.inspect()).map(({ role }) => role.state).toSorted(); // → ['following', 'following', 'leading']
   */
  inspect(): Promise<ReplicaStatus[]> {
    return this.#ensemble.inspect();
  }

  /**
   * Kills a replica's thread to simulate a crash. A new thread replaces it automatically. An in-memory replica loses
   * its data and fetches the tree from the others, so don't kill a majority at once.
   * @returns the replica's number, once its thread has exited
   * @throws Error if you pass `leader` and there is no leader; RangeError for an unknown replica
   *
   * @example
   * await client.create('/lock', null, { mode: 'ephemeral' });
   * const killed = await ensemble.kill('leader');
   * await ensemble.settled();
   * ensemble.state.replicas[killed - 1].isAlive; // → true
   * (await client.exists('/lock')).version; // → 0
   */
  async kill(which: number | 'leader'): Promise<number> {
    const replica = this.#replicaOf(which);
    await this.#ensemble.kill(replica);
    return replica;
  }

  /**
   * Blocks a replica's thread to simulate an endless loop. It is replaced after `heartbeatTimeoutMs` if the others have
   * a quorum.
   * @param ms  milliseconds of real time
   * @returns the replica's number, once its thread resumes or has been replaced
   * @throws Error if you pass `leader` and there is no leader; RangeError for an unknown replica
   *
   * @example
   * await ensemble.freeze(2, 50); // → 2
   */
  async freeze(which: number | 'leader', ms: number): Promise<number> {
    const replica = this.#replicaOf(which);
    await this.#ensemble.freeze(replica, ms);
    return replica;
  }

  /**
   * Stops a replica cleanly and starts it again, as in a rolling upgrade. It syncs its data and disconnects its
   * clients. An in-memory replica restarts empty and fetches the tree from the others.
   * @returns the replica's number, once it is ready again
   * @throws Error if you pass `leader` and there is no leader; RangeError for an unknown replica
   *
   * @example
   * await client.create('/app', 'v1');
   * await ensemble.restart(1); // → 1
   * const there = ensemble.client({ replica: 1 });
   * await there.sync('/');
   * String((await there.getData('/app')).data); // → 'v1'
   */
  async restart(which: number | 'leader'): Promise<number> {
    const replica = this.#replicaOf(which);
    await this.#ensemble.supervisor.restart(replica, RESTART_GRACE_MS);
    await this.settled();
    return replica;
  }

  /**
   * Takes a snapshot of the leader's tree, with every acknowledged write, as plain data. For an in-memory ensemble, it
   * includes the records of Kafka topics.
   * @throws Error if there is no leader
   *
   * @example
   * await client.create('/app', 'v1');
   * const seeded = await ensemble.snapshot();
   * await client.setData('/app', 'v2');
   * await ensemble.restore(seeded);
   * String((await ensemble.client().getData('/app')).data); // → 'v1'
   */
  async snapshot(): Promise<TestSnapshot> {
    const leader = await this.#ensemble.supervisor.control(this.#replicaOf('leader'));
    const tree = await leader.call('snapshot');
    const { brokers } = this.#startedWith;
    // After the tree, so that no committed offset points beyond the records.
    return brokers === null || !this.#isInMemory ? tree : { ...tree, kafkaFiles: brokers.image() };
  }

  /**
   * Restores a snapshot of this or another ensemble within milliseconds, which suits `beforeEach`. The ports stay the
   * same. Stats, zxids, Kafka records and offsets all come from the snapshot, and Kafka consumers rejoin their groups.
   * Clients are disconnected: sessions in the snapshot continue, and newer ones expire.
   * @throws Error for an ensemble on disk
   *
   * @example
   * const empty = await ensemble.snapshot();
   * await client.create('/left-over');
   * await ensemble.restore(empty); // in beforeEach
   * await ensemble.client().exists('/left-over'); // → null
   */
  async restore(snapshot: TestSnapshot): Promise<void> {
    if (!this.#isInMemory) throw new Error('only an ensemble in memory can restore a snapshot');
    const { brokers } = this.#startedWith;
    await brokers?.close();
    await this.#ensemble.restore({ zxid: snapshot.zxid, bytes: snapshot.bytes });
    await brokers?.open(snapshot.kafkaFiles);
  }

  /**
   * Starts another in-memory ensemble with the same tree and settings. You must close it yourself. It has no clients
   * yet, but this ensemble's sessions and ephemeral znodes exist there until they expire. It shares the `VirtualClock`,
   * if there is one.
   * @throws Error if there is no leader
   *
   * @example
   * await client.create('/app', 'v1');
   * const other = await ensemble.fork();
   * await other.client().setData('/app', 'v2');
   * String((await client.getData('/app')).data); // → 'v1'
   * await other.close();
   */
  async fork(snapshot?: TestSnapshot): Promise<TestEnsemble> {
    return await this.#startedWith.fork(snapshot ?? (await this.snapshot()));
  }

  /**
   * Expires a session, whether or not its client is connected. Resolves once its ephemeral znodes are gone from every
   * serving replica and, if you passed a connected client, its state is `lost`.
   * @throws Error if there is no leader, or the leader does not know the session
   *
   * @example
   * const worker = ensemble.client();
   * await worker.create('/worker', null, { mode: 'ephemeral' });
   * await ensemble.expire(worker);
   * worker.state; // → 'lost'
   * await client.exists('/worker'); // → null
   */
  async expire(session: ObservableClient | SessionId): Promise<void> {
    const id = session instanceof ObservableClient ? session.sessionId : session;
    if (id === null) throw new Error('the client has no session yet: await client.connected() first');
    const isConnected = session instanceof ObservableClient && session.server !== null;
    const leader = await this.#ensemble.supervisor.control(this.#replicaOf('leader'));
    if (!(await leader.call('expire', id))) throw new Error(`the leader does not know session ${formatSessionId(id)}`);
    await this.#untilApplied((await leader.call('inspect')).zxid);
    // It is disconnected, and learns about the expiry when it reconnects.
    if (isConnected) await lastValueFrom(session.state$);
  }

  /**
   * Cuts a link until you call `heal`, like a connection reset. Resolves once both ends have noticed; nothing sent
   * earlier arrives after that. Works only for clients created with `client()`.
   * @throws RangeError for an unknown replica, or a client of another ensemble
   *
   * @example
   * await client.connected();
   * await ensemble.cut({ client });
   * client.state; // → 'suspended'
   * ensemble.heal();
   * await client.connected(); // with the same session
   */
  async cut(link: TestLink): Promise<void> {
    checkOptionNames('cut', link, LINK);
    if ('client' in link) return await this.#cutClient(link.client, link.replica);
    const [one, other] = this.#pairOf(link.replicas);
    await this.#ensemble.supervisor.cut(one, other);
  }

  /**
   * Restores one link, or all of them. Returns immediately; use `settled` to wait for the replicas. Does nothing if the
   * link is not cut.
   * @throws RangeError for an unknown replica, or a client of another ensemble
   *
   * @example
   * await ensemble.cut({ replicas: [1, 2] });
   * ensemble.heal({ replicas: [1, 2] });
   * await ensemble.settled();
   */
  heal(link?: TestLink): void {
    checkOptionNames('heal', link, LINK);
    if (link === undefined) {
      this.#clients.healAll();
      this.#ensemble.supervisor.healAll();
    } else if ('client' in link) {
      this.#clients.heal(link.client, link.replica);
    } else {
      this.#ensemble.supervisor.heal(...this.#pairOf(link.replicas));
    }
  }

  /**
   * Resolves once there is a leader and every replica is ready, for example after a kill. It may never resolve while
   * links between replicas are cut.
   *
   * @example
   * await ensemble.kill('leader');
   * await ensemble.settled();
   * ensemble.state.replicas.every(({ isAlive }) => isAlive); // → true
   */
  settled(): Promise<void> {
    return new Promise((resolve) => {
      const check = ({ replicas, leader }: EnsembleState): boolean => {
        const isSettled = leader !== null && replicas.every(({ isAlive, role }) => isAlive && role.active);
        if (isSettled) resolve();
        return isSettled;
      };
      if (check(this.state)) return;
      const stop = this.#ensemble.onChange((state) => {
        if (check(state)) stop();
      });
    });
  }

  /**
   * Closes its clients, stops all replicas, and removes a temporary data directory. Idempotent.
   *
   * @example
   * await ensemble.close();
   * client.state; // → 'closed'
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.clock.detach();
    await this.#startedWith.brokers?.close();
    await this.#clients.close();
    await this.#ensemble.close();
    await this.#startedWith.removeDataDir();
  }

  async #cutClient(client: ObservableClient, replica: number | undefined): Promise<void> {
    this.#clients.cut(client, replica);
    const { sessionId } = client;
    if (sessionId === null) return;
    const reached = replica === undefined ? this.state.replicas.map(({ id }) => id) : [toPeerId(replica)];
    await Promise.all(reached.map((id) => this.#untilDisconnected(id, sessionId)));
  }

  /** Resolves once every serving replica has applied this zxid (`0x…`). */
  async #untilApplied(zxid: string): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const serving = (await this.inspect()).filter(({ role }) => role.active);
      if (serving.every((replica) => Number(replica.zxid) >= Number(zxid))) return;
    }
    throw new Error(`a replica has not applied ${zxid}`);
  }

  /** Resolves once the replica has noticed the end of the session's connection, or has itself ended. */
  async #untilDisconnected(replica: PeerId, { hi, lo }: SessionId): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const sessions = await this.#sessionsAt(replica);
      if (!sessions.some((session) => session.hi === hi && session.lo === lo)) return;
    }
    throw new Error(`replica ${replica} still has the client's connection: is it frozen?`);
  }

  /** Sessions connected to the replica; none without a thread. */
  async #sessionsAt(replica: PeerId): Promise<readonly SessionId[]> {
    const { supervisor } = this.#ensemble;
    return await supervisor
      .control(replica)
      .then((link) => link.call('sessions'))
      .catch(() => []);
  }

  #pairOf([one, other]: readonly [number, number]): [PeerId, PeerId] {
    const known = this.state.replicas.map(({ id }) => id);
    if (one === other || !known.some((id) => id === one) || !known.some((id) => id === other)) {
      throw new RangeError(`expected two different replicas of ${known.join(', ')}, found ${one} and ${other}`);
    }
    return [toPeerId(one), toPeerId(other)];
  }

  #replicaOf(which: number | 'leader'): PeerId {
    if (which !== 'leader') return toPeerId(which);
    if (this.leader === null) throw new Error('there is no leader at the moment');
    return toPeerId(this.leader);
  }
}
