/**
 * The running process's part of a backup: takes one moment of the tree and all partitions, and keeps its files by hard links until the
 * command has copied them (copy.ts).
 *
 *     open all topics ─▶ the replicas' threads stop together (rendezvous.ts): each notes its zxid and the ends of its partitions
 *       ─▶ they continue, and pin the files of their partitions (partition-pins.ts) ─▶ pin the history of one replica
 *
 * The result is what a crash at that moment would have left, so the usual recovery completes or aborts the transactions
 * that were in progress. If a replica is late, a partition moves or a topic is deleted meanwhile, the attempt is
 * dropped and repeated.
 */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { quorumSize } from '../../../../core/ensemble/index.ts';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { type PeerId, toPeerId } from '../../../../core/kit/ids.ts';
import { counterOf, epochOf, firstZxidOf, toZxid, type Zxid } from '../../../../core/kit/zxid.ts';
import type { Client } from '../../../client/client.ts';
import { listFiles, logsAfter, type NamedFile } from '../../../ensemble/files.ts';
import type { PinnedPartition, PinnedReplica, ReplicaPosition, Supervisor } from '../../../ensemble/replicas.ts';
import {
  historyOf,
  makeRendezvous,
  type ReplicaDirectories,
  readSessionSecret,
  SESSION_SECRET_FILE,
  VERSION_DIRECTORY,
} from '../../../ensemble/replicas.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import type { EventLog, TopicLog } from '../../../events/topics.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { nodeFileSystem, ownPath, readSmallFile, replaceFile } from '../../../kit/files/file-system.ts';
import { lacksHardLinks, systemCodeOf } from '../../../kit/files/storage-errors.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { EVENTS_FOLDER } from '../directory/data-directories.ts';
import { BackupError, LINKS_PREFIX, ORIGIN_FILE } from '../directory/folder.ts';

/** The longest that writers wait for a late replica. */
const RENDEZVOUS_MS_MAX = 250;
const ATTEMPTS_FOR_MS = 60_000;
const BETWEEN_ATTEMPTS_MS = 500;
const POLL_MS = 5;
const DAMAGED_MAX = 100;

export interface MomentFile {
  /** Its path in the backup. */
  readonly path: string;
  /** Its path in the data directory, if that may differ. */
  readonly source?: string;
  /** The path of a hard link to its content. */
  readonly link: string;
  /** Where to cut it: at a byte offset, after the backup's last txn, or nowhere (null). */
  readonly end: number | 'zxid' | null;
}

/** The files of a partition cannot show that their end is missing. */
export interface PartitionEnd {
  /** Its path in the backup. */
  readonly folder: string;
  readonly topicId: string;
  readonly endOffset: number;
}

export interface BackupPoint {
  /** Identifies the data directory, and directories that were restored from it. */
  readonly origin: string;
  readonly dataDir: string;
  readonly timeMs: number;
  readonly zxid: Zxid;
  readonly topics: number;
  readonly partitions: number;
  /** The longest pause of any replica, including failed attempts. */
  readonly pauseMs: number;
  /** The first partitions in which the process has found damage, as `topic/number`. */
  readonly damaged: readonly string[];
  readonly files: readonly MomentFile[];
  readonly ends: readonly PartitionEnd[];
}

export interface MomentSource {
  readonly config: EnsembleConfig;
  readonly supervisor: Supervisor;
  readonly eventLog: EventLog;
  /** Creates a client with a new session. */
  readonly connect: () => Pick<Client, 'exists' | 'close'>;
}

/** Its message says what the backup waits for. */
class TryAgain extends Error {}

export class MomentKeeper {
  readonly #source: MomentSource;
  /** The directories with links. */
  readonly #folders = new Set<string>();
  #id = '';
  #pauseMs = 0;

  /** @throws BackupError */
  constructor(source: MomentSource) {
    if (source.config.inMemory) throw new BackupError('this process keeps its data in memory: it has no files to copy');
    this.#source = source;
  }

  /**
   * Yields the reason for each failed attempt, and then the backup point. Always call `release` afterwards.
   * @throws BackupError
   */
  async *take(signal: AbortSignal): AsyncGenerator<string | BackupPoint> {
    const startMs = monotonicMs();
    const deadline = AbortSignal.timeout(ATTEMPTS_FOR_MS);
    let reason = 'the topics are not open yet, or a replica does not respond';
    while (monotonicMs() - startMs < ATTEMPTS_FOR_MS) {
      const ending = new AbortController();
      try {
        yield await raceAbort(raceAbort(this.#attempt(ending.signal), deadline), signal);
        return;
      } catch (error) {
        if (error === deadline.reason) break;
        reason = reasonToRetry(error);
      } finally {
        ending.abort();
      }
      await this.release();
      yield reason;
      await pause(BETWEEN_ATTEMPTS_MS, undefined, { signal });
    }
    throw new BackupError(`no backup within ${ATTEMPTS_FOR_MS / 1000} s: ${reason} (see threadkeeper status)`);
  }

  /** The folders that hold the links. */
  get folders(): readonly string[] {
    return [...this.#folders];
  }

  /** Removes the links. Idempotent. */
  async release(): Promise<void> {
    const folders = [...this.#folders];
    this.#folders.clear();
    // A replica of a dropped attempt may still add links.
    for (const folder of folders) await fs.promises.rm(folder, { recursive: true, force: true, maxRetries: 10 });
  }

  /** @param signal  once it is aborted, the attempt creates no more folders */
  async #attempt(signal: AbortSignal): Promise<BackupPoint> {
    const { config, eventLog } = this.#source;
    const { topics, revision } = await openTopics(eventLog, signal);
    const wanted = topics.flatMap(({ partitions }) => partitions);
    for (const { topic, index, stoppedFor } of wanted) {
      if (stoppedFor !== null) throw new TryAgain(`partition ${topic}/${index} is stopped: ${stoppedFor}`);
    }
    const serving = await this.#serving();
    // Always the same replica if possible: another one has other files, which a repeated backup would have to copy.
    const [keeper] = serving;
    if (keeper === undefined) throw new TryAgain(NO_QUORUM);
    signal.throwIfAborted();
    this.#id = randomUUID();
    // A snapshot contains txns up to the time at which it was completed, so only earlier ones are safe.
    const snapshots = listFiles(nodeFileSystem, historyOf(placeOf(config, keeper)).snapshots, 'snapshot');
    const [oldest] = snapshots;
    if (oldest === undefined) throw new TryAgain(`replica ${keeper} has no snapshot`);
    const eventsFolder = join(config.dataDir, EVENTS_FOLDER);
    if (!fs.existsSync(eventsFolder)) nodeFileSystem.makeDirectory(eventsFolder);
    const links = this.#folderIn(eventsFolder);
    const timeMs = wallMs();
    const replicas = await this.#meet(serving, links);
    if (eventLog.topicsRevision !== revision) throw new TryAgain('topics are being created or deleted');
    const pinned = pinnedPartitions(wanted, replicas);
    const events = pinned.flatMap((one) => one.files);
    const zxid = await this.#zxidOf(replicas, serving);
    const history = await this.#pinHistory(keeper, { snapshots, oldest, zxid, signal });
    const { origin, files } = this.#pinOwnFiles();
    const lossy = wanted.filter(({ losses }) => losses.length > 0).slice(0, DAMAGED_MAX);
    const damaged = lossy.map(({ topic, index }) => `${topic}/${index}`);
    const facts = {
      topics: topics.length,
      partitions: wanted.length,
      pauseMs: this.#pauseMs,
      damaged,
      ends: pinned.map(({ end }) => end),
    };
    return { origin, dataDir: config.dataDir, timeMs, zxid, ...facts, files: [...files, ...history, ...events] };
  }

  /** Asks them first, so that no writer waits for a replica that hangs. */
  async #serving(): Promise<readonly PeerId[]> {
    const { replicas } = this.#source.supervisor;
    const ids = replicas.filter(({ isAlive, role }) => isAlive && role.active).map(({ id }) => id);
    await Promise.all(ids.map((id) => this.#positionOf(id)));
    return ids;
  }

  async #meet(ids: readonly PeerId[], links: string): Promise<readonly PinnedReplica[]> {
    const waitMsMax = Math.min(RENDEZVOUS_MS_MAX, this.#source.config.heartbeatTimeoutMs / 4);
    const rendezvous = makeRendezvous({ threads: ids.length, waitMsMax });
    const controls = await Promise.all(ids.map((id) => this.#controlOf(id)));
    const attended = await Promise.all(controls.map((one, index) => one.call('pin', rendezvous, `${links}/${index}.`)));
    this.#pauseMs = Math.max(this.#pauseMs, ...attended.map(({ pauseMs }) => pauseMs));
    return attended.map(({ notes }, index) => {
      if (notes === null) throw new TryAgain(`replica ${ids[index]} or one that it waited for was too busy to pause`);
      return notes;
    });
  }

  async #zxidOf(replicas: readonly PinnedReplica[], ids: readonly PeerId[]): Promise<Zxid> {
    const voters = this.#source.config.servers.filter(({ role }) => role === 'participant');
    const present = replicas.filter((_, index) => voters.some(({ id }) => id === ids[index]));
    const zxid = committedZxid(present, voters.length);
    if (zxid === null) throw new TryAgain(NO_QUORUM);
    if (counterOf(zxid) > 0) return zxid;
    // The first zxid of an epoch has no txn at which a log could end. A new session is one.
    const client = this.#source.connect();
    await Promise.allSettled([client.exists('/')]);
    await client.close();
    throw new TryAgain('a new leader was elected');
  }

  /** One replica's snapshots and logs, for the directory of each replica: all of them start with the same history. */
  async #pinHistory(
    keeper: PeerId,
    {
      snapshots,
      oldest,
      zxid,
      signal,
    }: { snapshots: readonly NamedFile[]; oldest: NamedFile; zxid: Zxid; signal: AbortSignal },
  ): Promise<readonly MomentFile[]> {
    const { config } = this.#source;
    const place = placeOf(config, keeper);
    while ((await this.#positionIn(keeper, zxid)).durableZxid < zxid) await pause(POLL_MS, undefined, { signal });
    signal.throwIfAborted();
    const listed = listFiles(nodeFileSystem, historyOf(place).logs, 'log').filter((log) => log.zxid <= zxid);
    const logs = logsAfter(listed, oldest.zxid);
    const pinned = [
      ...logs.map((log) => this.#pinHistoryFile(log, place.logPath, log === logs.at(-1) ? 'zxid' : null)),
      ...snapshots.map((snapshot) => this.#pinHistoryFile(snapshot, place.replicaPath, null)),
      ...['acceptedEpoch', 'currentEpoch'].map((name) =>
        this.#write(`${VERSION_DIRECTORY}/${name}`, `${epochOf(zxid)}`),
      ),
    ];
    // A purge or a snapshot from the leader may have removed logs before they were listed. Either one removes this snapshot too, in
    // the same turn of the replica's thread.
    await this.#positionIn(keeper, zxid);
    if (!fs.existsSync(oldest.path)) throw new TryAgain('old snapshots are being purged');
    signal.throwIfAborted();
    return config.servers.flatMap(({ id }) => {
      const folder = config.servers.length === 1 ? '' : `${id}/`;
      return [...pinned, this.#write('myid', `${id}\n`)].map((file) => ({ ...file, path: folder + file.path }));
    });
  }

  #pinHistoryFile({ name, path }: NamedFile, root: string, end: MomentFile['end']): MomentFile {
    const link = join(this.#folderIn(root), name);
    try {
      fs.linkSync(path, link);
    } catch (error) {
      throw systemCodeOf(error) === 'ENOENT' ? new TryAgain('old snapshots are being purged') : error;
    }
    return { path: `${VERSION_DIRECTORY}/${name}`, source: path, link, end };
  }

  #pinOwnFiles(): { readonly origin: string; readonly files: readonly MomentFile[] } {
    const { dataDir } = this.#source.config;
    // Throws if it is damaged.
    readSessionSecret(dataDir);
    const read = (name: string): string => readSmallFile(nodeFileSystem, join(dataDir, name))?.toString() ?? '';
    if (read(ORIGIN_FILE) === '')
      replaceFile(nodeFileSystem, join(dataDir, ORIGIN_FILE), Buffer.from(`${randomUUID()}\n`));
    const names = [ORIGIN_FILE, SESSION_SECRET_FILE].filter((name) => read(name) !== '');
    return { origin: read(ORIGIN_FILE).trim(), files: names.map((name) => this.#write(name, read(name))) };
  }

  #write(path: string, content: string): MomentFile {
    const link = join(this.#folderIn(this.#source.config.dataDir), randomUUID());
    fs.writeFileSync(link, content, { mode: 0o600 });
    return { path, link, end: null };
  }

  /** Links cannot leave a file system, so each directory that may have its own gets a folder for them. */
  #folderIn(directory: string): string {
    const folder = join(directory, LINKS_PREFIX + this.#id);
    if (this.#folders.has(folder)) return folder;
    fs.mkdirSync(ownPath(folder), { mode: 0o700 });
    this.#folders.add(folder);
    checkHardLinks(directory, join(folder, 'probe'));
    return folder;
  }

  /** While a replica serves the epoch of a zxid, its log up to that zxid is the committed history. */
  async #positionIn(id: PeerId, zxid: Zxid): Promise<ReplicaPosition> {
    const position = await this.#positionOf(id);
    if (position.role.epoch !== epochOf(zxid)) throw new TryAgain(`replica ${id} has lost its leader`);
    return position;
  }

  async #positionOf(id: PeerId): Promise<ReplicaPosition> {
    return await (await this.#controlOf(id)).call('position');
  }

  #controlOf(id: PeerId): ReturnType<Supervisor['control']> {
    return this.#source.supervisor.control(id).catch(() => {
      throw new TryAgain(RESTARTING);
    });
  }
}

/** @param probe  a new file in the directory's file system @throws BackupError */
function checkHardLinks(directory: string, probe: string): void {
  fs.writeFileSync(probe, '');
  try {
    fs.linkSync(probe, `${probe}.link`);
  } catch (cause) {
    if (!lacksHardLinks(cause)) throw cause;
    const problem = `the file system of ${directory} has no hard links, which keep the files of a running process while they are copied`;
    throw new BackupError(
      `${problem}: stop the process and copy the data directory, or move it to another file system`,
      { cause },
    );
  }
}

const NO_QUORUM = 'the ensemble has no leader with a quorum';
const RESTARTING = 'a replica is restarting';

/** Opens all topics, so that their journals are replayed and their files are at rest or with an owner. */
async function openTopics(
  eventLog: EventLog,
  signal: AbortSignal,
): Promise<{ readonly topics: readonly TopicLog[]; readonly revision: number }> {
  for (;;) {
    signal.throwIfAborted();
    const revision = eventLog.topicsRevision;
    try {
      const topics = await Promise.all((await eventLog.topics()).map(({ topic }) => eventLog.openTopic(topic)));
      // Opening a topic changes it too.
      if (eventLog.topicsRevision === revision) return { topics, revision };
    } catch (error) {
      throw new TryAgain(`a topic cannot be opened: ${messageOf(error)}`);
    }
  }
}

/** @throws the error, unless another attempt may help */
function reasonToRetry(error: unknown): string {
  if (error instanceof TryAgain) return error.message;
  if (hasCode(error, 'CONTROL_DOWN')) return RESTARTING;
  throw error;
}

/**
 * The last txn that anybody can have seen; null if that is unknown. Only the leader knows it, and only while a quorum follows it: a
 * leader that has just ended may have committed more than its followers know. Until a new leader commits a txn, it is the first zxid
 * of its epoch.
 * @param present  the voters that were at the rendezvous
 */
export function committedZxid(present: readonly ReplicaPosition[], voterCount: number): Zxid | null {
  for (const { role } of present) {
    if (role.state !== 'leading' || !role.active || role.epoch === null) continue;
    const applied = present.filter((one) => one.role.epoch === role.epoch).map((one) => one.appliedZxid);
    if (applied.length >= quorumSize(voterCount)) return toZxid(Math.max(firstZxidOf(role.epoch), ...applied));
  }
  return null;
}

interface WantedPartition {
  readonly topic: string;
  readonly topicId: string;
  readonly index: number;
  readonly owned: { readonly epoch: number };
}

/** Only the pins of a partition's present owner count: a later owner may have changed files before they were pinned. */
function pinnedPartitions(
  wanted: readonly WantedPartition[],
  replicas: readonly PinnedReplica[],
): readonly { readonly end: PartitionEnd; readonly files: readonly MomentFile[] }[] {
  const pinned = new Map<string, PinnedPartition>();
  for (const one of replicas.flatMap(({ partitions }) => partitions)) {
    pinned.set(`${one.topic}/${one.partition}/${one.epoch}`, one);
  }
  return wanted.map(({ topic, topicId, index, owned }) => {
    const found = pinned.get(`${topic}/${index}/${owned.epoch}`);
    if (found === undefined) throw new TryAgain(`partition ${topic}/${index} is moving to another replica`);
    if (found.problem !== null) throw new TryAgain(`partition ${topic}/${index}: ${found.problem}`);
    const folder = `${EVENTS_FOLDER}/${topic}/${index}`;
    const files = found.files.map(({ name, link, bytes }) => ({ path: `${folder}/${name}`, link, end: bytes }));
    return { end: { folder, topicId, endOffset: found.endOffset }, files };
  });
}

function placeOf({ servers }: EnsembleConfig, replica: PeerId): ReplicaDirectories {
  const server = servers.find(({ id }) => toPeerId(id) === replica);
  if (server === undefined) throw new RangeError(`there is no replica ${replica}`);
  return { replicaPath: server.dataDir, logPath: server.dataLogDir ?? server.dataDir };
}
