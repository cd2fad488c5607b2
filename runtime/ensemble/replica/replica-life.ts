/**
 * Runs one replica in its worker thread, from the message `begin` until it is stopped or fails: storage first, then the
 * ports. However it ends, its ports to the other threads close; that is how the supervisor and the peers notice.
 */

import { readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { parentPort } from 'node:worker_threads';
import { invariant } from '../../../core/kit/assert.ts';
import { marked } from '../../kit/bus/own-messages.ts';
import { toPlainError } from '../../kit/bus/plain-error.ts';
import { openPortLink } from '../../kit/bus/port-link.ts';
import { createLog, describeError, type Log, setLogFormat } from '../../kit/logger.ts';
import { ReplicaAdmin } from '../admin/replica-admin.ts';
import { serveLink } from '../net/client-carrier.ts';
import { type ClientPorts, openClientPorts } from '../net/client-ports.ts';
import { HistoryService } from './history-service.ts';
import type { LinkService, LinkServiceModule, ServedLink } from './link-service.ts';
import { ReplicaHost, type ReplicaHostOptions } from './replica-host.ts';
import { ReplicaMeters } from './replica-meters.ts';
import { replicaOptions, treeOptions } from './replica-options.ts';
import { ThreadInbox } from './thread-inbox.ts';
import type { FromReplicaThread, ReplicaControl, ReplicaThreadData, ToReplicaThread } from './thread-messages.ts';

/** By kind of storage. A thread loads only the one that it uses, because every thread loads its own copy. */
export const loadStorage = {
  files: () => import('../storage/file-storage.ts'),
  memory: () => import('../storage/memory-storage.ts'),
};

/** Services whose code is in the same file as the replica's, by the end of their module's URL. */
export const ownServices = new Map<string, () => Promise<LinkServiceModule>>();

function loadService(module: string): Promise<LinkServiceModule> {
  for (const [end, load] of ownServices) if (module.endsWith(end)) return load();
  return import(module);
}

/** Call it once, in a worker thread. */
export function awaitBegin(): void {
  invariant(parentPort !== null, 'a replica runs in a worker thread');
  awaitNextBegin(new ThreadInbox(parentPort));
}

function awaitNextBegin(inbox: ThreadInbox): void {
  inbox.listen((message) => {
    if (message.type !== 'begin') {
      // It was sent to the replica that has just ended.
      if ('port' in message) message.port.close();
      return;
    }
    inbox.hold();
    setLogFormat(message.data.settings.logFormat);
    const source = `replica ${message.data.id}`;
    const forward: Log = (level, text, stack) => post({ type: 'log', line: { level, source, text, stack } });
    const log = message.data.settings.forwardsLog ? forward : createLog(source);
    const fail = failWith(log);
    run(message.data, { log, fail, inbox }).catch(fail);
  });
}

type Fail = (error: unknown) => void;

interface ThreadContext {
  readonly log: Log;
  /** Reports the error and ends the thread. */
  readonly fail: Fail;
  readonly inbox: ThreadInbox;
}

function failWith(log: Log): Fail {
  return (error) => {
    log('error', `stopping: ${describeError(error)}`);
    post({ type: 'failed', error: toPlainError(error) });
    // The exit code tells the supervisor that it did not order this.
    process.exit(1);
  };
}

async function run(data: ReplicaThreadData, context: ThreadContext): Promise<void> {
  post({ type: 'started', thread: systemThreadId() });
  const { memoryLimitMiB } = data.settings;
  if (memoryLimitMiB !== null) (await import('../../kit/thread-memory.ts')).limitMemory(memoryLimitMiB);
  const meters = new ReplicaMeters(
    data.storage.type === 'files' ? data.storage.settings.fsyncWarningThresholdMs : undefined,
  );
  const openStorage = await storageOpener(data, { log: context.log, meters });
  await new ReplicaLife(data, { ...context, meters, openStorage }).open();
}

type OpenStorage = ReplicaHostOptions['openStorage'];

async function storageOpener(
  { id, voters, settings, storage }: ReplicaThreadData,
  { log, meters }: { readonly log: Log; readonly meters: ReplicaMeters },
): Promise<OpenStorage> {
  const tree = treeOptions(settings);
  if (storage.type === 'memory') {
    const { openMemoryStorage } = await loadStorage.memory();
    return (listener) => {
      const opened = openMemoryStorage({ ...storage, listener, tree });
      return { storage: opened, recovered: opened.recover() };
    };
  }
  const { openReplicaFiles } = await loadStorage.files();
  const isAlone = voters.length === 1 && voters.includes(id);
  const onLogSynced = (durationMs: number): void => {
    if (!meters.onSynced(durationMs)) return;
    log('warn', `syncing the transaction log took ${Math.round(durationMs)} ms: writes wait for it`);
  };
  return (listener) => openReplicaFiles({ ...storage, isAlone, listener, tree, log, onLogSynced });
}

interface LifeOptions extends ThreadContext {
  readonly meters: ReplicaMeters;
  readonly openStorage: OpenStorage;
}

class ReplicaLife {
  readonly #data: ReplicaThreadData;
  readonly #options: LifeOptions;
  readonly #host: ReplicaHost;
  readonly #admin: ReplicaAdmin;
  readonly #pulse: NodeJS.Timeout;
  readonly #ports: Promise<ClientPorts>;
  #service: Promise<LinkService> | null = null;

  /** Reads the storage back, which blocks the thread, and starts to open the client ports. */
  constructor(data: ReplicaThreadData, options: LifeOptions) {
    const { log, meters } = options;
    this.#data = data;
    this.#options = options;
    this.#host = new ReplicaHost(this.#hostOptions());
    this.#pulse = setInterval(() => this.#beat(), data.settings.heartbeatMs);
    const host = this.#host;
    this.#admin = new ReplicaAdmin({ data, host, meters, log, askReport: () => post({ type: 'reportWanted' }) });
    this.#ports = openClientPorts(data, {
      log,
      accept: host.clients.accept,
      onAuthFailed: () => {
        host.replica.statistics.counts.authFailures += 1;
      },
    });
  }

  async open(): Promise<void> {
    this.#options.inbox.listen((message) => this.#onMessage(message));
    const ports = await this.#ports;
    await this.#takeCalls();
    const { adminPort, metricsPort } = await this.#admin.open(ports);
    post({ type: 'listening', port: ports.port, securePort: ports.securePort, adminPort, metricsPort });
  }

  #hostOptions(): ReplicaHostOptions {
    const data = this.#data;
    const { log, meters, fail, openStorage } = this.#options;
    const files = data.storage.type === 'files' ? data.storage.place : null;
    return {
      replica: { ...replicaOptions(data), keepsHistory: files !== null },
      log,
      meters,
      answerWord: (request) => this.#admin.answerWord(request),
      clientLimits: data.settings,
      time: { aheadMs: data.clockAheadMs, held: data.settings.held ?? null },
      openStorage: (listener) => {
        const opened = openStorage(listener);
        post({ type: 'recovered', mayVote: opened.storage.mayVote });
        return opened;
      },
      openHistory:
        files === null
          ? null
          : (onAnswer) => new HistoryService({ place: files, tree: treeOptions(data.settings), log, onAnswer }),
      onRole: (role, reason) => post({ type: 'role', role, reason }),
      onSlowLink: (peer) => post({ type: 'linkWanted', peer }),
      pulse: { beat: () => this.#beat(), hold: () => void Atomics.store(data.pulses, data.pulseIndex, -1) },
      onDiskSpace: (hasSpace) => post({ type: 'diskSpace', hasSpace }),
      onFatal: fail,
    };
  }

  #beat(): void {
    // Not atomic, because it runs for every txn: only this thread writes here, and the monitor only looks for a change.
    const { pulses, pulseIndex } = this.#data;
    pulses[pulseIndex] = (pulses[pulseIndex] as number) + 1;
  }

  #onMessage(message: ToReplicaThread): void {
    const host = this.#host;
    switch (message.type) {
      case 'members':
        return host.onMembers(message.members);
      case 'quorumDiskSpace':
        return host.onQuorumDiskSpace(message.hasSpace);
      case 'report':
        return this.#admin.onReport(message.report);
      case 'service':
        return this.#serve(message);
      case 'peer':
        return host.addPeer(message.peer, openPortLink(message.port, { autoFlush: false }));
      case 'client':
        return serveLink(openPortLink(message.port), host.clients.accept, message);
      default:
        invariant(false, 'a thread runs one replica at a time', { id: this.#data.id });
    }
  }

  #serve({ module, ...link }: ServedLink & { readonly module: string }): void {
    const { log, fail } = this.#options;
    this.#service ??= loadService(module).then((loaded) => loaded.openService(log, this.#data.id));
    this.#service.then((service) => service.serve(link)).catch(fail);
  }

  /** Before it serves: later, an install may have removed comlink, or no file descriptor may be left to read it. */
  async #takeCalls(): Promise<void> {
    const [{ exposeControl }, { replicaControl }] = await Promise.all([
      import('../../kit/bus/control.ts'),
      import('./replica-control.ts'),
    ]);
    const { inbox } = this.#options;
    const calls: ReplicaControl = {
      ...replicaControl(this.#host, () => this.#service),
      stop: async () => {
        await this.#close();
        // Not `process.exit`, so that the answer to this call still leaves. Nothing else keeps the thread alive.
        inbox.close();
      },
      park: async () => {
        await this.#close();
        awaitNextBegin(inbox);
      },
    };
    exposeControl(calls, this.#data.control);
  }

  async #close(): Promise<void> {
    await (await this.#service)?.close();
    await this.#host.close();
    await (await this.#ports).close();
    await this.#admin.close();
    clearInterval(this.#pulse);
    // Later, so that the answer to the call that ends this replica still leaves.
    setImmediate(() => this.#data.control.close());
  }
}

function post(message: FromReplicaThread): void {
  parentPort?.postMessage(marked(message));
}

/** The operating system's id of this thread; 0 if it is unknown. */
function systemThreadId(): number {
  try {
    return Number(basename(readlinkSync('/proc/thread-self')));
  } catch {
    return 0;
  }
}
