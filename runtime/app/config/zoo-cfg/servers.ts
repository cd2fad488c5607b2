/**
 * Turns the servers of one or more zoo.cfg files into the replicas of one process.
 *
 * - No server line, or one: one replica in `dataDir` itself, in ZooKeeper's layout. Its number is in `myid`, otherwise 1.
 * - One file with several server lines: a replica for each, in `<dataDir>/<number>`, even if the line names another machine. This is refused if
 *   `dataDir` has the data of a single server, because the others would start without theirs.
 * - Several files, one for each server line: each replica uses the `dataDir` whose `myid` has its number. If all files name the same
 *   `dataDir`, as on several machines, the first file belongs to the first server and so on, and each replica gets a folder in it.
 * - The client port follows the `;` of the server line; otherwise it is the file's `clientPort`. If one file has several servers, the
 *   i-th in order of their numbers listens on `clientPort` + i - 1. TLS ports are numbered in the same way, or come from the files. A port
 *   that is already used is replaced by the next free one. The ports for admin and metrics count up from those of the first file.
 */

import { existsSync, readdirSync } from 'node:fs';
import { hostname, networkInterfaces } from 'node:os';
import { join, resolve } from 'node:path';
import { myIdText, readMyId, SERVER_ID_MAX } from '../../../ensemble/replicas.ts';
import type { ServerValues } from '../../../ensemble/settings.ts';
import type { ZooEntry, ZooFile } from './zoo-file.ts';

const ANY_HOST = '0.0.0.0';
const OWN_HOST = '127.0.0.1';

interface ServerPlan extends ServerValues {
  readonly host: string;
  readonly clientPort: number;
  /** For TLS; 0: none, or any free port. */
  readonly secureClientPort: number;
}

interface NamedServer {
  readonly id: number;
  readonly line: ServerLine;
  readonly entry: ZooEntry;
}

interface PlannedServers {
  readonly servers: readonly ServerValues[];
  /** The directory of the process: that of the first file. */
  readonly dataDir: string;
  readonly dataLogDir: string | null;
  /** The files, and the rule that applies. */
  readonly origin: string;
}

/** @returns null if there are problems, which are reported */
export function planServers(files: readonly ZooFile[], cwd: string): PlannedServers | null {
  const [first] = files;
  if (first === undefined) return null;
  const named = serversOf(first);
  if (named === null) return null;
  if (files.length > 1) return planFromMany(files, named, cwd);
  return named.length > 1 ? planEnsemble(first, named, cwd) : planSingle(first, named[0], cwd);
}

function planSingle(file: ZooFile, named: NamedServer | undefined, cwd: string): PlannedServers | null {
  const place = directoriesOf(file, cwd);
  const client = clientOf(file, named?.line, 0);
  if (place === null || client === null) return null;
  const id = named?.id ?? readMyId(place.dataDir) ?? 1;
  const origin = `${file.path}: one server, its files in dataDir itself`;
  return { ...place, origin, servers: [{ id, role: 'participant', ...client, ...place }] };
}

function planEnsemble(file: ZooFile, named: readonly NamedServer[], cwd: string): PlannedServers | null {
  const place = directoriesOf(file, cwd);
  if (place === null || !isForEnsemble(file, named, place)) return null;
  for (const { line, entry: serverEntry } of named) {
    const foreign = line.addresses.find(({ host }) => !isThisMachine(host));
    if (foreign !== undefined) {
      file.warn(serverEntry, `names ${foreign.host}, which is another machine, but the replica runs here`);
    }
  }
  const plans = plansOf(named.map((server, index) => ({ ...server, file, index, place: foldersOf(place, server.id) })));
  if (plans === null) return null;
  const rule = 'a replica for each server line, files in dataDir/<number>, port after ; or clientPort + i - 1';
  return { ...place, origin: `${file.path}: ${rule}`, servers: withOwnPorts(plans) };
}

/** Several replicas cannot use the data of a single server. */
function isForEnsemble(file: ZooFile, named: readonly NamedServer[], { dataDir }: Directories): boolean {
  if (!holdsHistory(dataDir)) return true;
  const expected = `a directory with a folder for each of the servers ${idsOf(named)}, or the zoo.cfg of every server (start FILE FILE …)`;
  file.complain('dataDir', expected, `the data of one server, ${dataDir}/version-2`);
  return false;
}

function planFromMany(files: readonly ZooFile[], named: readonly NamedServer[], cwd: string): PlannedServers | null {
  const placed = files.flatMap((file) => {
    const place = directoriesOf(file, cwd);
    return place === null ? [] : [{ file, place }];
  });
  const first = placed[0]?.place;
  if (first === undefined || placed.length < files.length) return null;
  const isShared = placed.every(({ place }) => place.dataDir === first.dataDir);
  const located = isShared ? inOrder(files, named, first) : byMyId(placed, named);
  const plans = located === null ? null : plansOf(located);
  if (plans === null) return null;
  const rule = isShared ? 'the first for the first server, files in dataDir/<number>' : 'each server with its dataDir';
  const origin = `${files.map(({ path }) => path).join(', ')}: ${rule} and port of its file`;
  return { ...first, origin, servers: withOwnPorts(plans) };
}

/** A server line with its file and data directories. */
interface LocatedServer extends NamedServer {
  readonly file: ZooFile;
  /** Index among the servers of the file. */
  readonly index: number;
  readonly place: Directories;
}

function inOrder(files: readonly ZooFile[], named: readonly NamedServer[], place: Directories): LocatedServer[] | null {
  const [first] = files;
  if (first === undefined || !isForEnsemble(first, named, place)) return null;
  if (files.length > named.length) {
    const expected = `a dataDir for each of ${files.length} servers, or their server lines`;
    first.complain('dataDir', expected, `the servers ${idsOf(named)}, and one dataDir in all files`);
    return null;
  }
  complainOfMissing(first, named.slice(files.length));
  if (files.length < named.length) return null;
  return named.map((server, index) => ({
    ...server,
    file: files[index] ?? first,
    index: 0,
    place: foldersOf(place, server.id),
  }));
}

function byMyId(
  placed: readonly Pick<LocatedServer, 'file' | 'place'>[],
  named: readonly NamedServer[],
): LocatedServer[] | null {
  const located = new Map<number, LocatedServer>();
  for (const { file, place } of placed) {
    const id = readMyId(place.dataDir);
    const server = named.find((candidate) => candidate.id === id);
    if (server === undefined || located.has(server.id)) {
      const expected = `a directory whose myid names one of the servers ${idsOf(named)}, a different one in each file`;
      file.complain('dataDir', expected, foundMyId(place.dataDir));
      return null;
    }
    located.set(server.id, { ...server, file, index: 0, place });
  }
  const missing = named.filter(({ id }) => !located.has(id));
  complainOfMissing(placed[0]?.file, missing);
  return missing.length > 0 ? null : named.flatMap(({ id }) => located.get(id) ?? []);
}

function foundMyId(dataDir: string): string {
  const text = myIdText(dataDir);
  return text === null
    ? `no myid in ${dataDir}`
    : `${join(dataDir, 'myid')} with ${text.slice(0, 16) || 'nothing in it'}`;
}

function complainOfMissing(first: ZooFile | undefined, missing: readonly NamedServer[]): void {
  for (const { entry } of missing) {
    const expected = 'the zoo.cfg of every server';
    first?.findings.problems.push({ ...entry, expected, found: 'none with this myid' });
  }
}

function idsOf(named: readonly NamedServer[]): string {
  return named.map(({ id }) => id).join(', ');
}

/** @returns null if a port is missing or wrong, which is reported */
function plansOf(located: readonly LocatedServer[]): ServerPlan[] | null {
  const plans = located.flatMap(({ id, line, file, index, place }): ServerPlan[] => {
    const client = clientOf(file, line, index);
    if (client === null) return [];
    const secure = file.port('secureClientPort')?.port ?? 0;
    return [{ id, role: line.role, ...client, secureClientPort: secure === 0 ? 0 : secure + index, ...place }];
  });
  return plans.length === located.length ? plans : null;
}

/** The file's server lines in order of their numbers; null if one is wrong. */
function serversOf(file: ZooFile): NamedServer[] | null {
  const named: NamedServer[] = [];
  let isSound = true;
  for (const [key, entry] of file.entries) {
    if (!key.startsWith('server.')) continue;
    const id = key.slice('server.'.length);
    const line = parseServerLine(entry.value);
    if (!/^\d+$/.test(id) || Number(id) > SERVER_ID_MAX) {
      const expected = `a server number of 1 to ${SERVER_ID_MAX}, or 0`;
      file.findings.problems.push({ ...entry, expected, found: key });
      isSound = false;
    } else if (line === null) {
      file.refuse(entry, SERVER_LINE_FORM);
      isSound = false;
    } else named.push({ id: Number(id), line, entry });
  }
  return isSound ? named.sort((a, b) => a.id - b.id) : null;
}

interface Directories {
  readonly dataDir: string;
  readonly dataLogDir: string | null;
}

function directoriesOf(file: ZooFile, cwd: string): Directories | null {
  const data = file.get('dataDir');
  const log = file.get('dataLogDir');
  if (data === undefined || data.value === '') {
    file.complain('dataDir', 'the path of a directory');
    return null;
  }
  file.warnOfPath(data, cwd);
  if (log !== undefined) file.warnOfPath(log, cwd);
  const dataDir = resolve(cwd, data.value);
  const dataLogDir = log === undefined || log.value === '' ? null : resolve(cwd, log.value);
  return { dataDir, dataLogDir: dataLogDir === dataDir ? null : dataLogDir };
}

function foldersOf({ dataDir, dataLogDir }: Directories, id: number): Directories {
  const folder = String(id);
  return { dataDir: join(dataDir, folder), dataLogDir: dataLogDir === null ? null : join(dataLogDir, folder) };
}

function clientOf(
  file: ZooFile,
  line: ServerLine | undefined,
  index: number,
): Pick<ServerPlan, 'host' | 'clientPort' | 'advertised'> | null {
  const address = file.get('clientPortAddress')?.value;
  if (line?.client != null) {
    return { host: line.client.host ?? address ?? ANY_HOST, clientPort: line.client.port, advertised: true };
  }
  const plain = file.port('clientPort');
  const clientPort = plain === null || plain.port === 0 ? 0 : plain.port + index;
  if (plain !== null) return { host: address ?? ANY_HOST, clientPort, advertised: false };
  const secure = file.get('secureClientPort');
  if (!file.entries.has('clientPort') && secure !== undefined) {
    // Clients must use TLS, but `status` and other commands need a plain port, which is open only on this machine.
    if (index === 0) file.warn(secure, `comes without a clientPort: the plain port is a free one, on ${OWN_HOST} only`);
    return { host: OWN_HOST, clientPort: 0, advertised: false };
  }
  if (!file.entries.has('clientPort')) file.complain('clientPort', 'a port, or one after the ; of each server line');
  return null;
}

function holdsHistory(dataDir: string): boolean {
  const directory = join(dataDir, 'version-2');
  return existsSync(directory) && readdirSync(directory).some((name) => /^(log|snapshot)\./.test(name));
}

function isThisMachine(host: string): boolean {
  const name = host.toLowerCase();
  if (name === 'localhost' || name === '0.0.0.0' || name === '::' || name === '::1' || name.startsWith('127.')) {
    return true;
  }
  const own = hostname().toLowerCase();
  if (name === own || name === own.split('.')[0]) return true;
  return ownAddresses().includes(name);
}

/** Empty if the system does not list them, as in some containers. */
function ownAddresses(): readonly string[] {
  try {
    return Object.values(networkInterfaces()).flatMap((addresses) => addresses?.map(({ address }) => address) ?? []);
  } catch {
    return [];
  }
}

/** Only loopback addresses are certainly different: others may belong to another machine and be replaced (usable-parts.ts). */
function isOneAddress(host: string): boolean {
  return host.startsWith('127.');
}

interface HostAndPort {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
}

/**
 * Replaces ports that are used twice, because the servers ran on separate machines, by the next ports that no file names.
 * @param plans  in order of their numbers; the first one keeps its ports
 */
function withOwnPorts(plans: readonly ServerPlan[]): ServerValues[] {
  const plain = plans.map(({ host, clientPort }): HostAndPort => ({ host, port: clientPort }));
  const secure = plans.map(({ secureClientPort }): HostAndPort => ({ host: ANY_HOST, port: secureClientPort }));
  const named = new Set([...plain, ...secure].map(({ port }) => port));
  const given: HostAndPort[] = [];
  for (const { host, port: wanted } of [...plain, ...secure]) {
    let port = wanted;
    const isTaken = (): boolean => given.some((other) => overlap(other, { host, port }));
    if (isTaken()) while (named.has(port) || isTaken()) port += 1;
    given.push({ host, port });
  }
  return plans.map(({ secureClientPort: _, ...server }, index) => {
    const secureClientPort = given[index + plans.length]?.port ?? 0;
    const clientPort = given[index]?.port ?? server.clientPort;
    return { ...server, clientPort, ...(secureClientPort === 0 ? {} : { secureClientPort }) };
  });
}

function overlap(a: HostAndPort, b: HostAndPort): boolean {
  return a.port !== 0 && a.port === b.port && (a.host === b.host || !isOneAddress(a.host) || !isOneAddress(b.host));
}

interface ServerAddress {
  readonly host: string;
  readonly quorumPort: number;
  readonly electionPort: number;
}

interface ServerLine {
  readonly addresses: readonly ServerAddress[];
  readonly role: 'participant' | 'observer';
  /** The address for clients, if the line has one; without a host: all addresses. */
  readonly client: { readonly host: string | null; readonly port: number } | null;
}

const SERVER_LINE_FORM = 'host:quorumPort:electionPort[:participant|:observer][;[host:]clientPort]';

const PORT_MAX = 65_535;

/**
 * Parses a server line. IPv6 addresses are in brackets.
 *
 *     server.<id> = host:quorumPort:electionPort[|host:quorumPort:electionPort …][:participant|:observer][;[host:]clientPort]
 *
 * @param text  everything after `=`
 * @returns null if it is malformed
 */
export function parseServerLine(text: string): ServerLine | null {
  const [peer = '', client, ...more] = text.split(';');
  if (more.length > 0) return null;
  const role = /:(participant|observer)$/i.exec(peer.trim());
  const places = role === null ? peer : peer.trim().slice(0, -role[0].length);
  const addresses = places.split('|').map((place) => parseAddress(place.trim()));
  const clientPart = client === undefined ? null : parseClient(client.trim());
  if (clientPart === undefined || addresses.some((address) => address === null)) return null;
  return {
    addresses: addresses.filter((address) => address !== null),
    role: role?.[1]?.toLowerCase() === 'observer' ? 'observer' : 'participant',
    client: clientPart,
  };
}

function parseAddress(text: string): ServerAddress | null {
  const match = /^(?:\[([0-9a-fA-F:.%\w]+)\]|([^:[\]]+)):(\d+):(\d+)$/.exec(text);
  if (match === null) return null;
  const [, bracketed, plain, quorum, election] = match;
  const quorumPort = portOf(quorum);
  const electionPort = portOf(election);
  if (quorumPort === null || electionPort === null) return null;
  return { host: bracketed ?? plain ?? '', quorumPort, electionPort };
}

/** undefined: malformed. */
function parseClient(text: string): ServerLine['client'] | undefined {
  const match = /^(?:(?:\[([0-9a-fA-F:.%\w]+)\]|([^:[\]]*)):)?(\d+)$/.exec(text);
  const port = portOf(match?.[3]);
  if (match === null || port === null) return undefined;
  const host = match[1] ?? match[2] ?? '';
  return { host: host === '' ? null : host, port };
}

function portOf(text: string | undefined): number | null {
  const port = Number(text);
  return text !== undefined && port >= 1 && port <= PORT_MAX ? port : null;
}
