/**
 * The sessions that end at the next start of a data directory. An ensemble that starts extends every session, so a dead leader would
 * keep its place for a whole timeout. That is right for other processes, which may reconnect, but not for the one that has died with
 * the ensemble.
 *
 *     .join/sessions/<session id>   its password, while the owner has that session connected, or after a guest has given it up
 *
 * The files only save time. If one cannot be written or is lost, its session expires as any other.
 */

import fs from 'node:fs';
import { join } from 'node:path';
import { formatSessionId, parseSessionId } from '../../../../core/kit/ids.ts';
import type { Client } from '../../../client/client.ts';
import type { SessionTicket } from '../../../client/session/session-link.ts';
import { ownPath } from '../../../kit/files/file-system.ts';
import { sessionsFolderOf } from '../../data/directory/join-folder.ts';

export class DeadSessions {
  readonly #folder: string;
  /** The latest `add` of each file. A session's new connection may open before its old one has closed. */
  readonly #added = new Map<string, SessionTicket>();

  constructor(dataDir: string) {
    this.#folder = sessionsFolderOf(dataDir);
  }

  /** @returns a function that takes it back */
  add({ id, password }: SessionTicket): () => void {
    const file = join(this.#folder, formatSessionId(id));
    const ticket = { id, password };
    this.#added.set(file, ticket);
    quietly(() => {
      fs.mkdirSync(ownPath(this.#folder), { recursive: true, mode: 0o700 });
      fs.writeFileSync(file, password, { mode: 0o600 });
    });
    return () => void (this.#added.get(file) === ticket && this.#remove(file));
  }

  /** Call it before the directory is released: this process lives on, and so may its sessions. */
  takeAllBack(): void {
    for (const file of this.#added.keys()) this.#remove(file);
  }

  /** Ends the sessions that earlier processes have left. Call it before `add`. */
  end(connect: (session: SessionTicket) => Client): void {
    quietly(() => {
      for (const name of fs.readdirSync(this.#folder))
        quietly(() => {
          const file = join(this.#folder, name);
          const ticket = { id: parseSessionId(name), password: fs.readFileSync(file) };
          void endSession(connect(ticket)).then((isOver) => isOver && this.#remove(file));
        });
    });
  }

  #remove(file: string): void {
    this.#added.delete(file);
    quietly(() => fs.unlinkSync(file));
    // A start loads this code only if the folder exists.
    quietly(() => fs.rmdirSync(this.#folder));
  }
}

/** Closes the session that this client takes over. @returns false if the client was closed first */
export async function endSession(client: Client): Promise<boolean> {
  await client.connected().catch(() => {});
  const isOver = client.state !== 'closed';
  await client.close();
  return isOver;
}

function quietly(act: () => void): void {
  try {
    act();
  } catch {
    // See the header.
  }
}
