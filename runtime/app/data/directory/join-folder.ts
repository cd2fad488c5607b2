/**
 * The folder in a data directory through which its processes find each other. Only their user can open it.
 *
 *     .join/owner                  the owner's socket, with the HTTP API
 *     .join/guest-<time>-<random>  a socket for each guest that wants to take over; the time orders them, and the last letter is the
 *                                  data format that it can open
 *     .join/guest--<time>-<random> the same for a guest that goes last
 *     .join/sessions/              see coordination/dead-sessions.ts
 *     .join/threadkeeper.lock.<n>  held during a takeover, and while a guest checks new ports
 *
 * The kernel accepts connections for a frozen process, and refuses them for a dead one, in any container. So a socket shows
 * whether its process exists, without a timeout.
 *
 * Some disks cannot hold a socket: /mnt/c in WSL 2, Docker Desktop's shared folders, and any disk on Windows. The sockets are then in
 * the user's socket directory, under a hash of these paths, and an empty file stands for each guest.
 */

import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { DATA_FORMAT } from '../../../../core/events/topics/data-format.ts';
import { isSystemError } from '../../../../core/kit/errors.ts';
import { listen } from '../../../ensemble/monitoring.ts';
import { makePrivateDirectory } from '../../../ensemble/replicas.ts';
import { prepareSocketDirectory, removeSocket, shortPathOf } from '../../../kit/admin/admin-sockets.ts';
import { sharedNs } from '../../../kit/clock.ts';
import { lacksSockets } from '../../../kit/disk-traits.ts';
import { DataDirectoryError, systemCodeOf } from '../../../kit/files/storage-errors.ts';
import { ownHandle } from '../../../kit/own-handles.ts';
import { JOIN_FOLDER } from './data-directories.ts';

const GUEST = 'guest-';
/** Ends the name of a ticket, which has no room for more. */
const FORMAT_LETTER = DATA_FORMAT.toString(36).toUpperCase();
const IS_WINDOWS = process.platform === 'win32';
/** The system cuts the path of a socket after about 104 bytes, and a guest's name takes 23. */
const FOLDER_BYTES_MAX = 80;

/** `last`: a guest that takes over only if no other does. */
export type Rank = 'newest' | 'last';

/** A name that sorts between the ordinary guests and those that go last. */
export const BEFORE_THE_LAST = { name: `${GUEST}0` };

/** A guest's place in the queue. */
export interface Ticket {
  readonly name: string;
  readonly rank: Rank;
  /** Idempotent. */
  close(): void;
}

export function sessionsFolderOf(dataDir: string): string {
  return join(dataDir, JOIN_FOLDER, 'sessions');
}

export class JoinFolder {
  readonly path: string;
  /** If not, only processes with the same temp folder find each other. */
  readonly holdsSockets: boolean;

  /** Creates the folder. @throws DataDirectoryError if it belongs to another user, or cannot be created */
  constructor(dataDir: string) {
    try {
      makePrivateDirectory(dataDir);
      // Volumes of containers belong to root.
      if (fs.statSync(dataDir).uid !== 0) requireOwn(dataDir, dataDir);
      this.path = join(fs.realpathSync(dataDir), JOIN_FOLDER);
      fs.mkdirSync(this.path, { recursive: true, mode: 0o700 });
      requireOwn(this.path, dataDir);
      // Kubernetes opens a volume's folders to its group.
      fs.chmodSync(this.path, 0o700);
      this.holdsSockets = holdsSockets(this.path);
    } catch (cause) {
      if (!isSystemError(cause)) throw cause;
      throw new DataDirectoryError(dataDir, `it cannot be joined (${cause.message})`, { cause });
    }
  }

  get ownerSocket(): string {
    return this.#socketOf('owner');
  }

  async takeTicket(rank: Rank = 'newest'): Promise<Ticket> {
    const time = sharedNs() / 1000n;
    const name = `${GUEST}${rank === 'last' ? '-' : ''}${time.toString(36).padStart(10, '0')}-${randomBytes(2).toString('hex').slice(1)}${FORMAT_LETTER}`;
    const server = net.createServer((socket) => socket.destroy());
    await listen(server, { path: this.#socketOf(name), exclusive: true });
    if (!this.holdsSockets) fs.writeFileSync(join(this.path, name), '');
    return { name, rank, close: () => void server.close() };
  }

  /** Counts the living guests that are newer than this one, or all of them. Removes the sockets of dead ones. */
  async countGuests(after: Pick<Ticket, 'name'> | null = null): Promise<number> {
    return (await this.guestsWhose((name) => name > (after?.name ?? ''))).length;
  }

  /** The tickets with such a name whose guests are living. */
  async guestsWhose(matches: (name: string) => boolean): Promise<readonly string[]> {
    const names = fs.readdirSync(this.path).filter((name) => name.startsWith(GUEST) && matches(name));
    const living = names.map(async (name) => {
      const connection = await connectTo(this.#socketOf(name));
      if (connection === 'nobody') this.#forget(name);
      else if (connection !== 'busy') connection.destroy();
      return connection === 'nobody' ? [] : name;
    });
    return (await Promise.all(living)).flat();
  }

  /** Restores what the sockets' paths need in the temp folder, which may get cleaned at any time. */
  ensureShortPath(): void {
    this.#socketOf('owner');
  }

  #socketOf(name: string): string {
    if (this.holdsSockets) return join(shortPathTo(this.path), name);
    prepareSocketDirectory();
    return shortPathOf(join(this.path, name));
  }

  #forget(name: string): void {
    removeSocket(join(this.path, name));
    if (!this.holdsSockets && !IS_WINDOWS) removeSocket(this.#socketOf(name));
  }
}

export function holdsSockets(folder: string): boolean {
  return !IS_WINDOWS && !lacksSockets(shortPathTo(folder));
}

/** A long path is reached through a link in the temp folder. */
function shortPathTo(folder: string): string {
  if (Buffer.byteLength(folder) <= FOLDER_BYTES_MAX) return folder;
  // Also if the link exists: it is ours only if no other user can open that folder.
  prepareSocketDirectory();
  const link = shortPathOf(folder);
  try {
    fs.symlinkSync(folder, link);
  } catch (error) {
    if (systemCodeOf(error) !== 'EEXIST') throw error;
  }
  return link;
}

/** `busy`: any other failure, such as the full backlog of a frozen process. */
export function connectTo(path: string): Promise<net.Socket | 'nobody' | 'busy'> {
  return new Promise((resolve) => {
    const socket = net.connect(path, () => resolve(ownHandle(socket)));
    socket.on('error', (error) =>
      resolve(['ENOENT', 'ECONNREFUSED'].includes(systemCodeOf(error)) ? 'nobody' : 'busy'),
    );
  });
}

function requireOwn(path: string, dataDir: string): void {
  const { uid } = fs.statSync(path);
  if (uid !== (process.getuid?.() ?? uid))
    throw new DataDirectoryError(dataDir, `it belongs to user ${uid}: run this process as that user to join it`);
}
