/**
 * Names and finds the control sockets of running processes. Each runtime has its own, in a directory that only its user can open:
 *
 *     <temp folder>/threadkeeper-<uid>/<network>-<port>-<address>-<pid space>-<pid>-<serial>
 *
 * Containers may share a temp folder, and then the same port or process id means different processes. So the name also has the
 * namespaces in which these numbers are valid, and a command sees only the sockets of its own network.
 *
 * Unlike a port or a file in the data directory, this needs no configuration and works in memory too.
 */

import { hash } from 'node:crypto';
import { existsSync, lstatSync, mkdirSync, readdirSync, readlinkSync, realpathSync, unlinkSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from '../../../core/kit/crc32.ts';
import { hasCode } from '../../../core/kit/errors.ts';
import { userName } from '../user-name.ts';

/**
 * What a runtime is known by: the client port and host of its first replica, without that port its data directory and its project's
 * folder, or without replicas the ensemble that it connects to.
 */
export type ProcessAddress =
  | { readonly port: number; readonly host: string }
  | { readonly dataDir: string; readonly folder?: string }
  | { readonly connect: string };

/** The process that a command means. A number is a client port on any host. */
export type ProcessName =
  | number
  | ProcessAddress
  | { readonly pid: number }
  | { readonly project: string }
  // The default port, after no app was found in that folder.
  | { readonly port: number; readonly host: string; readonly appFolder: string };

export interface AdminSocket {
  readonly path: string;
  /** 0: the process has no client port. */
  readonly port: number;
  /** A checksum of its host or connect string, or those of its data directory and folder. */
  readonly address: string;
  /** null: the process is in another pid namespace. */
  readonly pid: number | null;
}

const IS_WINDOWS = process.platform === 'win32';
const PIPES = '\\\\.\\pipe\\';
/** The system cuts the path of a socket after about 104 bytes, which would give different processes the same name. */
const DIRECTORY_BYTES_MAX = 64;
const SOCKET_NAME = /^(\w+)-(\d+)-(\w+)-(\w+)-(\d+)-\d+$/;
const WILDCARDS = ['0.0.0.0', '::'];
/** Hosts that do not single out a process: the default one may have been overridden by a flag of `start`. */
const UNSPECIFIC = [...WILDCARDS, '127.0.0.1', 'localhost'];

/** @param serial  tells apart several runtimes of one process */
export function socketPathOf(address: ProcessAddress, serial: number): string {
  const port = 'port' in address ? address.port : 0;
  return pathOf([network(), port, checksumOf(address), pidSpace(), process.pid, serial].join('-'));
}

/** A name in this user's socket directory that stands for a longer path. On Windows, it names a pipe. */
export function shortPathOf(path: string): string {
  return pathOf(hash('sha256', path, 'base64url').slice(0, 16));
}

/** Creates the directory, and removes the sockets that killed processes have left. @throws Error if others can open the directory */
export function prepareSocketDirectory(): void {
  if (IS_WINDOWS) return;
  mkdirSync(directory(), { mode: 0o700, recursive: true });
  for (const { path, pid } of listSockets()) if (pid !== null && !isAlive(pid)) removeSocket(path);
}

/** Not with `rmSync`: after its `stat` of a socket, Node.js resolves imports without following links, which breaks pnpm's layout. */
export function removeSocket(path: string): void {
  try {
    unlinkSync(path);
  } catch (error) {
    // Another process may have removed it first.
    if (!hasCode(error, 'ENOENT')) throw error;
  }
}

/** This user's sockets in this network, including those of killed processes. @throws Error if others can open the directory */
export function listSockets(): readonly AdminSocket[] {
  const [ownNetwork, ownPidSpace] = [network(), pidSpace()];
  return socketNames().flatMap((name) => {
    const [, itsNetwork, port, address = '', itsPidSpace, pid] = SOCKET_NAME.exec(name) ?? [];
    if (itsNetwork !== ownNetwork) return [];
    return { path: pathOf(name), port: Number(port), address, pid: itsPidSpace === ownPidSpace ? Number(pid) : null };
  });
}

/** Whether its process is known to exist. */
export function isRunning({ pid }: AdminSocket): boolean {
  return pid !== null && isAlive(pid);
}

/** Whether a command with this name may mean the socket. */
export function mayMean(name: ProcessName, socket: AdminSocket): boolean {
  if (typeof name === 'number') return socket.port === name;
  if ('pid' in name) return socket.pid === name.pid;
  if (!('port' in name)) return socket.port === 0 && socket.pid !== null && isAddressOf(name, socket);
  return socket.port === name.port && (UNSPECIFIC.includes(name.host) || listensOn(name.host, socket));
}

/** Whether the process serves its client port on this host. */
export function listensOn(host: string, { address }: AdminSocket): boolean {
  return [host, ...WILDCARDS].some((one) => checksum(one) === address);
}

function isAddressOf(name: ProcessAddress | { readonly project: string }, { address }: AdminSocket): boolean {
  if ('project' in name) return address.endsWith(`_${pathChecksum(name.project)}`);
  return 'dataDir' in name ? address.startsWith(`${pathChecksum(name.dataDir)}_`) : address === checksumOf(name);
}

function checksumOf(address: ProcessAddress): string {
  if ('dataDir' in address) return `${pathChecksum(address.dataDir)}_${pathChecksum(address.folder ?? '')}`;
  return checksum('port' in address ? address.host : address.connect);
}

/** Short, so that two fit in a socket's name. Each release of a deploy may reach a directory through a link of its own. */
function pathChecksum(path: string): string {
  return checksum(existsSync(path) ? realpathSync(path) : path).slice(-5);
}

function socketNames(): readonly string[] {
  if (IS_WINDOWS) {
    const prefix = pathOf('').slice(PIPES.length);
    return readdirSync(PIPES).flatMap((pipe) => (pipe.startsWith(prefix) ? pipe.slice(prefix.length) : []));
  }
  const path = directory();
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return [];
  if (!stats.isDirectory() || stats.uid !== process.getuid?.() || (stats.mode & 0o077) !== 0) {
    throw new Error(`${path} must be a directory that only you can open: remove it, or set TMPDIR to another folder`);
  }
  return readdirSync(path);
}

function pathOf(name: string): string {
  return IS_WINDOWS ? `${PIPES}threadkeeper-${checksum(userName())}-${name}` : join(directory(), name);
}

function directory(): string {
  const name = `threadkeeper-${process.getuid?.()}`;
  const path = join(tmpdir(), name);
  return Buffer.byteLength(path) <= DIRECTORY_BYTES_MAX ? path : join('/tmp', `${name}-${checksum(path)}`);
}

function network(): string {
  return checksum(namespace('net'));
}

/** Every Linux machine has the same first namespace, and machines can share a folder too. */
function pidSpace(): string {
  return checksum(process.platform === 'linux' ? `${hostname()} ${namespace('pid')}` : '');
}

/** Empty on systems without namespaces. */
function namespace(kind: 'net' | 'pid'): string {
  try {
    return readlinkSync(`/proc/self/ns/${kind}`);
  } catch {
    return '';
  }
}

function checksum(text: string): string {
  const bytes = Buffer.from(text);
  return (crc32(bytes, 0, bytes.length, 0) >>> 0).toString(36);
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return !hasCode(error, 'ESRCH');
  }
}
