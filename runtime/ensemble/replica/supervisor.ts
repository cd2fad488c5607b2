/**
 * Starts the replicas' threads, links them with each other, and replaces those that end (main thread).
 *
 * When a thread ends, its peers notice at once because their ports close, and a new thread takes its place
 * (restarts.ts). A thread that hangs is found by its pulse, and terminated if the others can do without it
 * (pulse-monitor.ts).
 */

import type { MessagePort, Worker } from 'node:worker_threads';
import type { RoleReport } from '../../../core/ensemble/zab/effects.ts';
import { quorumSize } from '../../../core/ensemble/zab/quorum.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import type { ControlLink } from '../../kit/bus/control.ts';
import { makeLinkPorts } from '../../kit/bus/link-ports.ts';
import { Switchboard } from '../../kit/bus/switchboard.ts';
import { HistoryLostError } from '../../kit/files/storage-errors.ts';
import { describeError, forwardLog } from '../../kit/logger.ts';
import type { RuntimeReport } from '../admin/metrics/runtime-report.ts';
import type { MemoryHistory } from '../storage/memory-storage.ts';
import { QuorumDiskSpace } from './disk-space.ts';
import { DynamicObservers, endpointOf, peerOf } from './dynamic-observers.ts';
import { ensembleMembers } from './ensemble-ports.ts';
import { HungThreadError, isExpendable, PulseMonitor, type ReplicaHealth } from './pulse-monitor.ts';
import { type ReplicaMessage, ReplicaWorker } from './replica-worker.ts';
import { RestartPolicy, Restarts } from './restarts.ts';
import type { ReplicaSlot, StartingReplica, SupervisedReplica, SupervisorOptions } from './supervised-replica.ts';
import type { FromReplicaThread, ReplicaControl, ReplicaThreadData, WantedLink } from './thread-messages.ts';

/** A terminated thread ends within milliseconds, unless it is stuck in a system call. */
const STUCK_AFTER_MS = 10_000;
const ABSENT: RoleReport = { state: 'looking', active: false, leader: null, epoch: null, syncedBy: null };

export class Supervisor {
  /** For tests: how far the clock for sessions and znodes has been advanced. New threads start with this offset. */
  clockAheadMs = 0;
  readonly observers: DynamicObservers;
  readonly #options: SupervisorOptions;
  readonly #slots: ReplicaSlot[];
  readonly #switchboard = new Switchboard();
  /** Links that tests have cut, by `pairKey`. */
  readonly #cuts = new Map<string, readonly [PeerId, PeerId]>();
  /** Idle threads that can run another replica. */
  readonly #parked: Worker[] = [];
  /** Replicas whose first thread waits for one of a quorum. */
  #later: ReplicaSlot[] = [];
  readonly #pulse: PulseMonitor;
  readonly #restarts = new Restarts();
  readonly #diskSpace = new QuorumDiskSpace(() => this.#slots);
  /** The snapshot that an ensemble in memory starts from; null: an empty tree. */
  #history: MemoryHistory | null;
  /** The latest epoch in which a replica was active. */
  #epoch = 0;
  #isStopping = false;
  #wasReady = false;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.observers = new DynamicObservers(this.#switchboard, options);
    this.#history = options.history;
    this.#pulse = new PulseMonitor({
      count: options.replicas.length,
      timeoutMs: options.settings.heartbeatTimeoutMs,
      mayEnd: (index) => this.#mayEnd(index),
      onHanging: (index) => this.#onHanging(index),
    });
    this.#slots = options.replicas.map(({ clientPort, secureClientPort, ...replica }, index) => ({
      ...replica,
      index,
      wantedPort: clientPort,
      wantedSecurePort: secureClientPort,
      restarts: new RestartPolicy(),
      worker: null,
      step: 'load',
      thread: 0,
      isHangingLogged: false,
      role: ABSENT,
      port: null,
      securePort: null,
      hasLostHistory: false,
      threadCount: 0,
      isFirstThread: true,
    }));
    this.#spawnAll();
  }

  get replicas(): SupervisedReplica[] {
    return this.#slots.map(({ id, role, port, securePort, admin, worker }) => ({
      id,
      role,
      clientPort: port || null,
      secureClientPort: securePort,
      adminPort: port === null ? null : admin.adminPort,
      metricsPort: port === null ? null : admin.metricsPort,
      isAlive: worker !== null,
    }));
  }

  /** The replicas whose threads hang, and are still needed or cannot be ended. Their last roles mean nothing. */
  get hanging(): PeerId[] {
    return this.#slots
      .filter(({ index, worker }) => this.#pulse.hangs(index) || worker?.failure instanceof HungThreadError)
      .map(({ id }) => id);
  }

  /** Whether every replica is listening and active. */
  get isReady(): boolean {
    return this.#slots.every((slot) => slot.port !== null && slot.role.active);
  }

  /** What each replica still has to do before it serves. */
  get progress(): StartingReplica[] {
    return this.#slots.map(({ id, role, step }) => ({ id, step: role.active && step === 'join' ? null : step }));
  }

  /** Rejects if the replica's thread is not running. */
  async control(id: PeerId): Promise<ControlLink<ReplicaControl>> {
    const { worker } = this.#slot(id);
    if (worker === null) throw new Error(`replica ${id} has no thread at the moment`);
    return await worker.control();
  }

  /** Opens a link to a replica's client endpoint or one of its services. Returns null if its thread is not running. */
  openPort(id: PeerId, wanted: WantedLink): MessagePort | null {
    const { worker } = this.#slot(id);
    if (worker === null) return null;
    const { port1, port2 } = makeLinkPorts();
    worker.send({ ...wanted, port: port2 });
    return port1;
  }

  /** Terminates a replica's thread without warning, to simulate a crash. A new thread replaces it. */
  async kill(id: PeerId): Promise<void> {
    await this.#slot(id).worker?.terminate();
  }

  /** Cuts the link between two replicas until `heal`. */
  async cut(one: PeerId, other: PeerId): Promise<void> {
    const ends = [this.#slot(one), this.#slot(other)] as const;
    this.#cuts.set(pairKey(one, other), [one, other]);
    const calls = ends.map(async ({ id, worker }) => (await worker?.control())?.call('cut', id === one ? other : one));
    // One of them may end at this moment, which takes its links down as well.
    await Promise.allSettled(calls);
  }

  /** Links two replicas again. Does nothing if their link was not cut. */
  heal(one: PeerId, other: PeerId): void {
    if (this.#cuts.delete(pairKey(one, other))) this.#connect(one, other);
  }

  healAll(): void {
    for (const [one, other] of [...this.#cuts.values()]) this.heal(one, other);
  }

  /** Shuts a replica down gracefully. A new thread replaces it. */
  async restart(id: PeerId, graceMs: number): Promise<void> {
    await this.#slot(id).worker?.stop(graceMs);
  }

  /** Stops all replicas but keeps their threads, for the next ensemble or, in memory, for `begin`. */
  async park(graceMs: number): Promise<void> {
    this.#isStopping = true;
    this.#restarts.close();
    const threads = await Promise.all(this.#slots.map((slot) => this.#parkReplica(slot, graceMs)));
    for (const thread of threads) if (thread !== null) this.#parked.push(thread);
  }

  /** After `park`: starts all replicas as a new ensemble. */
  begin(history: MemoryHistory | null): void {
    this.#isStopping = false;
    this.#history = history;
    for (const slot of this.#slots) slot.isFirstThread = true;
    this.#spawnAll();
  }

  /** Returns the parked threads. Call it after the last `park` or `stop`. */
  close(): void {
    this.#pulse.close();
    for (const thread of this.#parked.splice(0)) this.#options.threads.giveBack(thread);
  }

  /** Shuts all replicas down gracefully, and terminates those that take longer than `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    this.#restarts.close();
    await Promise.all(this.#slots.map(({ worker }) => worker?.stop(graceMs)));
  }

  /** Gives two replicas a new link, if both have a thread and no test has cut them off. */
  #connect(one: PeerId, other: PeerId): void {
    const areAlive =
      this.#slots.filter(({ id, worker }) => worker !== null && (id === one || id === other)).length === 2;
    if (areAlive && !this.#cuts.has(pairKey(one, other))) {
      this.#switchboard.connect(endpointOf(one), endpointOf(other));
    }
  }

  get #voters(): ReplicaSlot[] {
    return this.#slots.filter(({ isVoter }) => isVoter);
  }

  #slot(id: PeerId): ReplicaSlot {
    const slot = this.#slots.find((candidate) => candidate.id === id);
    if (slot === undefined) throw new RangeError(`there is no replica ${id}`);
    return slot;
  }

  /**
   * Starts a quorum, and the others once one of it runs: it serves sooner when it has the processors for itself. Threads that run
   * already are used at once.
   */
  #spawnAll(): void {
    const inOrder = [...this.#voters, ...this.#slots.filter(({ isVoter }) => !isVoter)];
    const running = this.#parked.length + this.#options.threads.count;
    const first = inOrder.splice(0, Math.max(quorumSize(this.#voters.length), running));
    this.#later = inOrder;
    for (const slot of first) this.#spawn(slot);
  }

  /** Starts a thread for a replica, and links it with the others. */
  #spawn(slot: ReplicaSlot): void {
    const worker = new ReplicaWorker(this.#parked.pop() ?? this.#options.threads.take(), this.#threadDataOf(slot), {
      onMessage: (message) => this.#onMessage(slot, worker, message),
      onExit: () => this.#onExit(slot, worker),
    });
    slot.worker = worker;
    slot.step = 'load';
    slot.isHangingLogged = false;
    slot.threadCount += 1;
    slot.isFirstThread = false;
    const name = endpointOf(slot.id);
    this.#switchboard.attach(name, (peer, port) => worker.send({ type: 'peer', peer: peerOf(peer), port }));
    this.#switchboard.connectToAll(name, (other) => !this.#cuts.has(pairKey(slot.id, peerOf(other))));
    this.#sendMembers([worker]);
    this.#diskSpace.onStart(slot);
  }

  #threadDataOf(slot: ReplicaSlot): Omit<ReplicaThreadData, 'control'> {
    const { settings, sessionSecret, storage } = this.#options;
    return {
      id: slot.id,
      voters: this.#voters.map(({ id }) => id),
      observers: this.#slots.filter(({ isVoter }) => !isVoter).map(({ id }) => id),
      settings,
      host: slot.host,
      sessionSecret,
      clientPort: slot.port || slot.wantedPort,
      secureClientPort: slot.securePort ?? slot.wantedSecurePort,
      admin: slot.admin,
      reportsProcess: slot.index === 0,
      storage: slot.place === null ? this.#memoryOf(slot) : { type: 'files', place: slot.place, settings: storage },
      pulses: this.#pulse.pulses,
      pulseIndex: slot.index,
      clockAheadMs: this.clockAheadMs,
    };
  }

  #memoryOf(slot: ReplicaSlot): ReplicaThreadData['storage'] {
    if (!slot.isFirstThread) return { type: 'memory', start: 'restart', history: null, epoch: 0 };
    // Continue the epochs: a zxid that clients have seen must never name another txn.
    return { type: 'memory', start: 'first', history: this.#history, epoch: this.#epoch };
  }

  async #parkReplica(slot: ReplicaSlot, graceMs: number): Promise<Worker | null> {
    const { worker } = slot;
    if (worker === null) return null;
    this.#pulse.forget(slot.index);
    const thread = await worker.park(graceMs);
    if (thread !== null) this.#clear(slot);
    return thread;
  }

  /** The replica has no thread any more. */
  #clear(slot: ReplicaSlot): void {
    this.#switchboard.detach(endpointOf(slot.id));
    this.#pulse.forget(slot.index);
    slot.worker = null;
    slot.role = ABSENT;
    this.#options.onChange();
  }

  /** Does nothing until all ports are known. */
  #sendMembers(workers: readonly (ReplicaWorker | null)[]): void {
    const addresses = this.#slots.map(({ isVoter, port, wantedPort, ...slot }) => {
      return { ...slot, role: isVoter ? 'participant' : 'observer', port: port ?? (wantedPort || null) } as const;
    });
    const members = ensembleMembers(addresses);
    if (members !== null) for (const worker of workers) worker?.send({ type: 'members', members });
  }

  #onMessage(slot: ReplicaSlot, worker: ReplicaWorker, message: ReplicaMessage): void {
    if (message.type === 'log') return forwardLog(this.#options.log, message.line);
    if (message.type === 'reportWanted') return worker.send({ type: 'report', report: this.#report() });
    if (message.type === 'linkWanted') return this.#connect(slot.id, message.peer);
    if (message.type === 'started') this.#onStarted(slot, message.thread);
    else if (message.type === 'role') this.#onRole(slot, message);
    else if (message.type === 'listening') this.#onListening(slot, message);
    else if (message.type === 'diskSpace') this.#diskSpace.onDiskSpace(slot.id, message.hasSpace);
    else this.#onRecovered(slot, message.mayVote);
    if (this.isReady) this.#wasReady = true;
    this.#options.onChange();
  }

  #onExit(slot: ReplicaSlot, worker: ReplicaWorker): void {
    const wasLeading = slot.role.state === 'leading';
    this.#clear(slot);
    if (this.#isStopping) return;
    const { failure, ageMs } = worker;
    const isFatal = failure !== null && !(failure instanceof HungThreadError);
    if (!this.#wasReady && isFatal) return this.#options.onStartFailure(failure);
    const cause = failure === null ? 'its thread ended' : describeError(failure);
    const delayMs = slot.restarts.delayAfter(ageMs);
    this.#options.log('warn', `replica ${slot.id} is down (${cause}); restarting in ${delayMs} ms`);
    const alive = this.#voters.filter((voter) => voter.worker !== null);
    const electsFirst = wasLeading && alive.length >= quorumSize(this.#voters.length);
    this.#restarts.schedule(() => this.#restart(slot), { delayMs, electsFirst });
  }

  /** Tries again when the process has too few descriptors or too little memory for a thread. */
  #restart(slot: ReplicaSlot): void {
    try {
      this.#spawn(slot);
    } catch (error) {
      const delayMs = slot.restarts.delayAfter(0);
      const reason = describeError(error);
      this.#options.log('warn', `cannot start a thread for replica ${slot.id} (${reason}); retrying in ${delayMs} ms`);
      this.#restarts.schedule(() => this.#restart(slot), { delayMs, electsFirst: false });
    }
  }

  #onStarted(slot: ReplicaSlot, thread: number): void {
    slot.thread = thread;
    slot.step = 'recover';
    if (!this.#isStopping) for (const later of this.#later.splice(0)) this.#restart(later);
  }

  #onRole(slot: ReplicaSlot, { role, reason }: FromReplicaThread & { type: 'role' }): void {
    slot.role = role;
    // The line `ready` stands for the first election. During a shutdown, losing the leader is expected.
    const change = this.#wasReady && !this.#isStopping ? describeRole(role, reason) : null;
    if (change !== null) this.#options.log('info', `replica ${slot.id} ${change}`);
    this.#epoch = Math.max(this.#epoch, role.epoch ?? 0);
    if (role.active) slot.hasLostHistory = false;
    if (role.active && role.state === 'leading') this.#restarts.onLeader();
  }

  // A replica that lost acknowledged writes has no vote. Without a majority of others there can be no leader.
  #onRecovered(slot: ReplicaSlot, mayVote: boolean): void {
    slot.step = 'open';
    slot.hasLostHistory = !mayVote;
    const voters = this.#voters;
    const lost = voters.filter(({ hasLostHistory }) => hasLostHistory);
    if (mayVote || voters.length - lost.length >= quorumSize(voters.length)) return;
    const places = lost.map(({ id, place }) => ({ id, path: place?.replicaPath ?? `the memory of replica ${id}` }));
    const error = new HistoryLostError(places, voters.length);
    if (this.#wasReady) this.#options.log('error', error.message);
    else this.#options.onStartFailure(error);
  }

  // The pulse counts from here on: before, a thread may be busy reading a long log back.
  #onListening(slot: ReplicaSlot, message: Extract<FromReplicaThread, { type: 'listening' }>): void {
    const { port, securePort, adminPort, metricsPort } = message;
    slot.admin = { ...slot.admin, adminPort, metricsPort };
    const isNewPort = slot.port !== port && slot.wantedPort !== port;
    slot.port = port;
    slot.securePort = securePort;
    slot.step = 'join';
    this.#pulse.watch(slot.index, slot.thread);
    if (isNewPort) this.#sendMembers(this.#slots.map(({ worker }) => worker));
  }

  #report(): RuntimeReport {
    const replicas = this.#slots.map(({ id, worker, threadCount }) => {
      return { id, isAlive: worker !== null, restarts: Math.max(0, threadCount - 1) };
    });
    return { replicas, ...this.#options.describePipelines() };
  }

  /** Whether a hanging replica can be terminated now. Logs once when it has to stay. */
  #mayEnd(index: number): boolean {
    const slot = this.#slots[index];
    if (slot === undefined) return false;
    const others = this.#slots.filter((other) => other !== slot).map((other) => this.#healthOf(other));
    if (isExpendable(this.#healthOf(slot), others)) return true;
    const text = `replica ${slot.id} hangs; it is not restarted until the others have a quorum without it`;
    if (!slot.isHangingLogged) this.#options.log('warn', text);
    slot.isHangingLogged = true;
    return false;
  }

  #healthOf({ isVoter, place, index, role }: ReplicaSlot): ReplicaHealth {
    const pulse = this.#pulse.pulseOf(index);
    const state = pulse === 'stopped' ? 'hanging' : pulse === 'beating' && role.active ? 'serving' : 'absent';
    return { isVoter, isOnDisk: place !== null, state };
  }

  #onHanging(index: number): void {
    const slot = this.#slots[index];
    if (slot === undefined || slot.worker === null) return;
    const { id, worker } = slot;
    worker.setFailure(new HungThreadError(this.#options.settings.heartbeatTimeoutMs));
    // A system call that never returns keeps the thread alive, and with it the ports and files that a new thread needs.
    const stuck = setTimeout(() => {
      this.#options.log('error', `replica ${id} hangs in a system call and cannot be stopped: restart the process`);
    }, STUCK_AFTER_MS).unref();
    void worker.terminate().finally(() => clearTimeout(stuck));
  }
}

function pairKey(one: PeerId, other: PeerId): string {
  return `${Math.min(one, other)}-${Math.max(one, other)}`;
}

/** For the log: the replica's new role, and why. null for a step on the way there. */
function describeRole({ state, active, leader, epoch }: RoleReport, reason: string): string | null {
  if (state === 'looking') return `looks for a leader: ${reason}`;
  if (!active) return null;
  const role = state === 'leading' ? `leads epoch ${epoch}` : `follows replica ${leader} in epoch ${epoch}`;
  return `${role}: ${reason}`;
}
