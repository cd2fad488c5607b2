/** The answers to ZooKeeper's four-letter words (FourLetterCommands). */

import type { SizeStatistics } from '../../../../core/ensemble/server/statistics.ts';
import { formatSessionId, type SessionId } from '../../../../core/kit/ids.ts';
import { formatZxid } from '../../../../core/kit/zxid.ts';
import {
  briefLine,
  connectionExpiries,
  type Expiry,
  fullLine,
  pathsBySession,
  sessionExpiries,
  sessionsByPath,
  watchSummary,
} from '../client-facts.ts';
import { configurationText } from '../configuration.ts';
import { formatDate, formatDouble, JsonDouble, signedLong } from '../java-text.ts';
import { directorySizes, environmentFacts } from '../machine-facts.ts';
import { monitorEntries } from '../metrics/zookeeper-metrics.ts';
import { NOT_SERVING, type ReplicaView, serverState } from '../replica-view.ts';
import { serverVersion } from '../server-version.ts';
import { EVERY_WORD, type FourLetterWord, type WordRequest } from './word-detector.ts';

type WordResponder = (view: ReplicaView, argument: bigint) => Iterable<string>;

const WORDS: Readonly<Record<FourLetterWord, WordResponder>> = {
  conf: configurationText,
  cons,
  crst,
  dirs,
  dump,
  envi,
  gtmk,
  hash,
  isro,
  mntr,
  ruok: () => ['imok'],
  srst,
  srvr,
  stat,
  stmk,
  wchc,
  wchp,
  wchs,
};

/** These are answered even while no clients are served. */
const ANSWERED_ALWAYS: ReadonlySet<FourLetterWord> = new Set(['ruok', 'envi', 'gtmk', 'stmk', 'isro']);

/** Like ZooKeeper, we always answer the words that its own scripts and clients need. */
function isAllowed(
  word: FourLetterWord,
  whitelist: readonly string[],
  { readOnlyMode }: ReplicaView['settings'],
): boolean {
  if (word === 'srvr' || (word === 'isro' && readOnlyMode)) return true;
  return whitelist.includes(word) || whitelist.includes(EVERY_WORD);
}

/** @param whitelist  see the setting `fourLetterWords` @returns the answer in pieces */
export function answerWord(
  view: ReplicaView,
  { word, argument }: WordRequest,
  whitelist: readonly string[],
): Iterable<string> {
  if (!isAllowed(word, whitelist, view.settings)) {
    return [`${word} is not executed because it is not in the whitelist.\n`];
  }
  if (serverState(view) === null && !ANSWERED_ALWAYS.has(word)) return [`${NOT_SERVING}\n`];
  return WORDS[word](view, argument);
}

function* srvr(view: ReplicaView): Generator<string, void, undefined> {
  yield* headLines(view);
  yield* statisticsLines(view);
}

function* headLines(view: ReplicaView): Generator<string, void, undefined> {
  yield `Zookeeper version: ${serverVersion()}\n`;
  if (serverState(view) === 'read-only') yield 'READ-ONLY mode; serving only read-only clients\n';
}

function* statisticsLines(view: ReplicaView): Generator<string, void, undefined> {
  const { replica } = view;
  const { latency, counts, proposalSizes } = replica.statistics;
  const state = serverState(view);
  yield `Latency min/avg/max: ${latency.min}/${formatDouble(latency.average)}/${latency.max}\n`;
  yield `Received: ${counts.packetsReceived}\n`;
  yield `Sent: ${counts.packetsSent}\n`;
  yield `Connections: ${replica.connectionCount}\n`;
  yield `Outstanding: ${replica.outstandingCount}\n`;
  yield `Zxid: ${formatZxid(replica.tree.lastProcessedZxid)}\n`;
  yield `Mode: ${state}\n`;
  yield `Node count: ${replica.tree.znodeCount}\n`;
  if (state === 'leader') yield `Proposal sizes last/min/max: ${formatSizes(proposalSizes)}\n`;
}

function* mntr(view: ReplicaView): Generator<string, void, undefined> {
  for (const [name, value] of monitorEntries(view)) {
    yield `zk_${name}\t${value instanceof JsonDouble ? formatDouble(value.value) : value}\n`;
  }
}

function* envi(): Generator<string, void, undefined> {
  yield 'Environment:\n';
  for (const [name, value] of environmentFacts(serverVersion())) yield `${name}=${value}\n`;
}

function* dirs({ history }: ReplicaView): Generator<string, void, undefined> {
  const { snapshots, logs } = directorySizes(history);
  yield `datadir_size: ${snapshots}\n`;
  yield `logdir_size: ${logs}\n`;
}

function* hash({ replica }: ReplicaView): Generator<string, void, undefined> {
  for (const { zxid, digest } of replica.digests.log.entries) yield `${zxid.toString(16)}: ${signedLong(digest)}\n`;
}

function isro(view: ReplicaView): string[] {
  const state = serverState(view);
  return [state === null ? 'null' : state === 'read-only' ? 'ro' : 'rw'];
}

function srst(view: ReplicaView): string[] {
  view.replica.statistics.reset();
  view.meters.reset();
  return ['Server stats reset.\n'];
}

function gtmk({ meters }: ReplicaView): string[] {
  return [String(meters.traceMask)];
}

function stmk({ meters }: ReplicaView, mask: bigint): string[] {
  meters.traceMask = mask;
  return [String(mask)];
}

function formatSizes({ last, min, max }: SizeStatistics): string {
  return `${last}/${min}/${max}`;
}

function* stat(view: ReplicaView): Generator<string, void, undefined> {
  yield* headLines(view);
  yield 'Clients:\n';
  for (const served of view.connections()) yield briefLine(served);
  yield '\n';
  yield* statisticsLines(view);
}

function* cons(view: ReplicaView): Generator<string, void, undefined> {
  for (const served of view.connections()) yield fullLine(served);
  yield '\n';
}

function crst(view: ReplicaView): string[] {
  for (const { connection } of view.connections()) connection.statistics.reset();
  return ['Connection stats reset.\n'];
}

function* dump(view: ReplicaView): Generator<string, void, undefined> {
  const { tree } = view.replica;
  yield 'SessionTracker dump:\n';
  yield* sessionLines(view);
  yield 'ephemeral nodes dump:\n';
  const owners = [...tree.ephemeralOwners()];
  yield `Sessions with Ephemerals (${owners.length}):\n`;
  for (const owner of owners) {
    yield `${formatSessionId(owner)}:\n`;
    for (const path of tree.ephemeralsOf(owner)) yield `\t${path}\n`;
  }
  yield 'Connections dump:\n';
  const sets = connectionExpiries(view);
  yield `Connections Sets (${sets.length})/(${countAll(sets)}):\n`;
  yield* expiryLines(sets, ({ peer, connection }) => `ip: /${peer} sessionId: ${formatSessionId(connection.session)}`);
}

function* wchs(view: ReplicaView): Generator<string, void, undefined> {
  const { connections, paths, watches } = watchSummary(view);
  yield `${connections} connections watching ${paths} paths\n`;
  yield `Total watches:${watches}\n`;
}

function* wchc(view: ReplicaView): Generator<string, void, undefined> {
  for (const [session, paths] of pathsBySession(view)) {
    yield `${formatSessionId(session)}\n`;
    for (const path of paths) yield `\t${path}\n`;
  }
  yield '\n';
}

function* wchp(view: ReplicaView): Generator<string, void, undefined> {
  for (const [path, sessions] of sessionsByPath(view)) {
    yield `${path}\n`;
    for (const session of sessions) yield `\t${formatSessionId(session)}\n`;
  }
  yield '\n';
}

/** The leader knows when sessions expire; a learner only knows their timeouts. */
function* sessionLines(view: ReplicaView): Generator<string, void, undefined> {
  const sets = sessionExpiries(view);
  if (sets !== null) {
    yield `Session Sets (${sets.length})/(${countAll(sets)}):\n`;
    yield* expiryLines(sets, (session) => formatSessionId(session));
    return;
  }
  const sessions = [...view.replica.tree.sessions.entries()].sort(([one], [other]) => compareIds(one, other));
  yield `Global Sessions(${sessions.length}):\n`;
  for (const [session, timeoutMs] of sessions) yield `${formatSessionId(session)}\t${timeoutMs}ms\n`;
}

function* expiryLines<Item>(
  sets: readonly Expiry<Item>[],
  format: (item: Item) => string,
): Generator<string, void, undefined> {
  for (const { wallMs, items } of sets) {
    yield `${items.length} expire at ${formatDate(wallMs)}:\n`;
    for (const item of items) yield `\t${format(item)}\n`;
  }
}

function countAll(sets: readonly Expiry<unknown>[]): number {
  return sets.reduce((total, { items }) => total + items.length, 0);
}

function compareIds(one: SessionId, other: SessionId): number {
  return one.hi - other.hi || (one.lo >>> 0) - (other.lo >>> 0);
}
