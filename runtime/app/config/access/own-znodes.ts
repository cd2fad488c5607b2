/**
 * Keeps `/threadkeeper` for the runtime and the super user.
 *
 * | authentication | closed | stored configurations |
 * |---|---|---|
 * | configured | always | trusted after the seal |
 * | none | where the ensemble's own process runs pipelines, except for the last good values | all trusted |
 *
 * New znodes get the trusted ACL from the client. `claim` gives it to the existing ones, parents first, so that nobody can add a child
 * behind its back. An ACL does not tell who wrote the data before, and a stored configuration names code to load. So `claim` leaves a
 * seal once all is closed, and only a configuration that was written after the seal is trusted. Others cannot forge the seal: its parent
 * has had the trusted ACL since its creation (aversion 0), so only a trusted client can have created it.
 * So each start reads these ACLs, and a rollback cannot go back beyond the seal.
 */

import { type Acl, OPEN_ACL, Permission } from '../../../../core/ensemble/index.ts';
import { ConfigError, isOutcome, messageOf } from '../../../../core/kit/errors.ts';
import type { Client } from '../../../client/client.ts';
import { deleteSubtree, listPaths, readSubtree } from '../../../client/requests/subtree.ts';
import { unlessAbsent, unlessExists } from '../../../client/requests/unless-absent.ts';
import { SYSTEM_SEAMS } from '../../../events/shared/seams.ts';
import { RECORDS_PATH } from '../../../events/shared/values/kept-texts.ts';
import { removeLeftRecords } from '../../../events/shared/values/left-records.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { isRetryable, retry } from '../../../kit/retry.ts';
import { OPEN_CONNECTION, type TrustedClients } from './exposure.ts';

const ROOT = '/threadkeeper';
const CONFIG_ROOT = `${ROOT}/config`;
const SEAL_PARENT = `${ROOT}/access`;
const SEAL = `${SEAL_PARENT}/seal`;
/** The server replaces this by the identities of the client. */
const CREATOR: Acl = { perms: Permission.all, scheme: 'auth', id: '' };
/** How many znodes are closed at once. */
const WINDOW = 256;

interface OwnZnodesOptions {
  /** If null, the znodes are open to everyone. */
  readonly trusted: TrustedClients | null;
  readonly client: () => Client;
  readonly signal: AbortSignal;
  readonly log: Log;
}

export class OwnZnodes {
  readonly #options: OwnZnodesOptions;
  /** Null: open to all. */
  #acl: readonly Acl[] | null;
  #claim: Promise<void> | null = null;

  constructor(options: OwnZnodesOptions) {
    const { trusted } = options;
    this.#options = options;
    this.#acl = trusted?.isAuthenticated ? [...(trusted.own === null ? [] : [CREATOR]), ...trusted.acl] : null;
  }

  /** The ACL for a new znode, or undefined for the default. */
  aclOf(path: string): readonly Acl[] | undefined {
    return this.#acl !== null && this.#covers(path) ? this.#acl : undefined;
  }

  /**
   * Call it before running pipelines. It runs once, and waits through outages.
   * @throws ConfigError if another identity owns one of them
   */
  claim(): Promise<void> {
    this.#claim ??= this.#patiently((client) => this.#close(client)).catch((error: unknown) => {
      this.#claim = null;
      throw explained(error);
    });
    return this.#claim;
  }

  /** Call it before any other use of the znodes, as by the event log. */
  async prepare(): Promise<void> {
    await (this.#options.trusted?.isAuthenticated ? this.claim() : this.#claim);
  }

  /** For a plain ensemble, which creates no znodes of its own and must start even if other clients use those paths. */
  async serveOthers(): Promise<void> {
    const { trusted } = this.#options;
    if (trusted === null) return await this.claim();
    if ((await this.#patiently((client) => client.exists(ROOT))) === null) return;
    if (!trusted.isAuthenticated) return await this.#patiently((client) => openTree(client, trusted.acl));
    await this.claim().catch((error: unknown) => {
      if (!(error instanceof ConfigError)) throw error;
      this.#options.log('error', error.message);
    });
  }

  /** Call it after `claim`. It continues until the close. */
  forgetDeletedValues(): void {
    const { log, signal } = this.#options;
    const follow = async (): Promise<void> => {
      while (!signal.aborted) await this.#patiently(removeLeftRecords);
    };
    follow().catch((error: unknown) => {
      if (!signal.aborted) log('warn', `${RECORDS_PATH} may keep the values of deleted znodes: ${messageOf(error)}`);
    });
  }

  /** The data of a stored configuration, or null if it is missing or another identity could have written it. */
  async readTrusted(path: string): Promise<Uint8Array | null> {
    return await this.#patiently(async (client) => {
      const found = await unlessAbsent(client.getData(path));
      const trusted = this.#acl;
      if (found === null || trusted === null || !this.#options.trusted?.isAuthenticated) return found?.data ?? null;
      const [now, seal] = await Promise.all([unlessAbsent(client.getAcl(path)), client.exists(SEAL)]);
      const isClosed = now !== null && isSubset(now.acl, trusted);
      return this.#claim !== null && isClosed && seal !== null && found.stat.mzxid > seal.czxid ? found.data : null;
    });
  }

  /** Every client that writes a znode keeps its last good value, and without authentication none of them could log in. */
  #covers(path: string): boolean {
    return isWithin(ROOT, path) && (this.#options.trusted?.isAuthenticated === true || !isWithin(RECORDS_PATH, path));
  }

  async #close(client: Client): Promise<void> {
    const acl = await this.#closeRoot(client);
    this.#acl = acl;
    if (acl === null) return;
    const changed = await closeTree(client, acl, (path) => this.#covers(path));
    if (changed > 0) this.#options.log('info', `closed ${changed} znodes of ${ROOT} to all but the runtime`);
    if (!this.#covers(RECORDS_PATH)) return await createIfAbsent(client, RECORDS_PATH, OPEN_ACL);
    const parent = await unlessAbsent(client.getAcl(SEAL_PARENT));
    if (parent !== null && parent.stat.aversion !== 0) await removeSeal(client);
    for (const path of [SEAL_PARENT, SEAL]) await createIfAbsent(client, path, acl);
  }

  /** @returns the trusted ACL as the servers store it; null if they give this process no identity */
  async #closeRoot(client: Client): Promise<readonly Acl[] | null> {
    const { trusted, log } = this.#options;
    // Without a login, a process can only find out whether the znodes are closed to it.
    if (trusted === null) return await unlessAbsent(client.getAcl(ROOT)).then(() => null);
    if (trusted.own === null) return await createIfAbsent(client, ROOT, trusted.acl).then(() => trusted.acl);
    const asked = [CREATOR, ...trusted.acl];
    try {
      await createIfAbsent(client, ROOT, asked);
      await client.setAcl(ROOT, asked);
    } catch (error) {
      if (!isOutcome(error, 'INVALID_ACL') || trusted.own === 'login' || trusted.acl.length > 0) throw error;
      log('warn', `the servers ignore the certificate of this process, so ${OPEN_CONNECTION}: set connectAuth`);
      return null;
    }
    const { acl } = await client.getAcl(ROOT);
    // Processes that share a login may have different certificates.
    return acl.filter((entry) => trusted.own === 'certificate' || entry.scheme !== 'x509' || isSubset([entry], asked));
  }

  /** Processes that start together remove and create the same znodes, so one may have to begin again. */
  #patiently<Result>(call: (client: Client) => Promise<Result>): Promise<Result> {
    const { client, signal } = this.#options;
    const passes = (error: unknown): boolean => isRetryable(error) || isOutcome(error, 'NO_NODE', 'NOT_EMPTY');
    return retry(() => raceAbort(call(client()), signal), { time: SYSTEM_SEAMS, signal, passes });
  }
}

/** @returns how many znodes had another ACL */
async function closeTree(client: Client, acl: readonly Acl[], covers: (path: string) => boolean): Promise<number> {
  let changed = 0;
  let unsealed: Promise<void> | null = null;
  const close = async (path: string): Promise<readonly string[]> => {
    let { acl: found, stat } = await client.getAcl(path);
    if (!isSubset(found, acl) || !isSubset(acl, found)) {
      // The seal goes first: after a crash, nothing else would show that this znode was open.
      if (isWithin(CONFIG_ROOT, path)) unsealed ??= removeSeal(client);
      await unsealed;
      stat = await client.setAcl(path, acl);
      changed += 1;
    }
    if (stat.numChildren === 0) return [];
    return (await client.getChildren(path)).children.map((name) => `${path}/${name}`).filter(covers);
  };
  const waiting = [ROOT];
  while (waiting.length > 0) {
    const children = await Promise.all(waiting.splice(-WINDOW).map((path) => unlessAbsent(close(path))));
    for (const child of children.flatMap((paths) => paths ?? [])) waiting.push(child);
  }
  return changed;
}

/** Undoes what a process without authentication has closed. The root comes last, because it shows whether anything is left. */
async function openTree(client: Client, closed: readonly Acl[]): Promise<void> {
  const found = await client.getAcl(ROOT).catch((error: unknown) => {
    if (!isOutcome(error, 'NO_AUTH', 'NO_NODE')) throw error;
  });
  if (found === undefined || !isSubset(closed, found.acl)) return;
  const paths = listPaths(await readSubtree(client, ROOT), ROOT).slice(1);
  while (paths.length > 0)
    await Promise.all(paths.splice(-WINDOW).map((path) => unlessAbsent(client.setAcl(path, OPEN_ACL))));
  await client.setAcl(ROOT, OPEN_ACL);
}

async function removeSeal(client: Client): Promise<void> {
  await unlessAbsent(deleteSubtree(client, SEAL_PARENT));
}

/** Looks first, so that a start on a full disk needs no write. */
async function createIfAbsent(client: Client, path: string, acl: readonly Acl[]): Promise<void> {
  if ((await client.exists(path)) === null) await client.create(path, null, { acl }).catch(unlessExists);
}

function isSubset(entries: readonly Acl[], acl: readonly Acl[]): boolean {
  return entries.every((a) => acl.some((b) => a.scheme === b.scheme && a.id === b.id && a.perms === b.perms));
}

function isWithin(root: string, path: string): boolean {
  return path === root || path.startsWith(`${root}/`);
}

function explained(error: unknown): unknown {
  const origin = 'the ensemble';
  if (isOutcome(error, 'INVALID_ACL')) {
    const expected = 'identities that the servers accept in an ACL, here and in connectTrusted';
    return new ConfigError([{ origin, key: 'ensemble.connectAuth', expected, found: 'that they refuse one' }]);
  }
  if (!isOutcome(error, 'NO_AUTH', 'NO_CHILDREN_FOR_EPHEMERALS')) return error;
  const advice = [
    'if that ensemble is a Threadkeeper that runs pipelines, start it with --no-pipelines',
    'otherwise, as the super user, delete that znode or set its ACL',
    'processes with different identities list each other in connectTrusted',
  ].join('; ');
  const found = `${error.message}: ${advice}`;
  return new ConfigError([{ origin, key: ROOT, expected: 'znodes that this process may administer', found }]);
}
