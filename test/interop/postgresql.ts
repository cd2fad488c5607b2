/** A PostgreSQL server of Debian's package, in a temporary directory and on a free loopback port. */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import pg from 'pg';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const ROOT = new URL('../../../', import.meta.url);
const VERSIONS = '/usr/lib/postgresql';

export interface Postgresql {
  /** For the superuser; every user logs in without a password. */
  readonly connection: {
    readonly host: string;
    readonly port: number;
    readonly user: string;
    readonly database: string;
  };
  query(sql: string): Promise<readonly Readonly<Record<string, unknown>>[]>;
  start(): Promise<void>;
  /** SIGINT ends sessions and shuts down in order; SIGQUIT is a crash. */
  stop(signal: 'SIGINT' | 'SIGQUIT'): Promise<void>;
  remove(): Promise<void>;
}

export async function startPostgresql(): Promise<Postgresql> {
  const bin = join(VERSIONS, String(Math.max(...readdirSync(VERSIONS).map(Number))), 'bin');
  const directory = makeTemporaryDirectory('postgresql');
  const options = { cwd: directory.path, ...ownerOf(directory.path) };
  const data = ['-D', join(directory.path, 'data')];
  execFileSync(join(bin, 'initdb'), [...data, '--username=admin', '--auth=trust', '--no-sync', '--no-locale'], options);
  const [port = 0] = await findFreePorts(1);
  const connection = { host: '127.0.0.1', port, user: 'admin', database: 'postgres' };
  let server: ChildProcess | null = null;
  const killOnExit = (): void => void server?.kill('SIGQUIT');
  process.once('exit', killOnExit);
  const postgresql: Postgresql = {
    connection,
    async query(sql) {
      const client = new pg.Client(connection);
      await client.connect();
      return (await client.query(sql).finally(() => client.end())).rows;
    },
    async start() {
      const args = [...data, '-h', connection.host, '-p', String(port), '-k', '', '-F'];
      server = spawn(join(bin, 'postgres'), args, { ...options, stdio: 'ignore' });
      await eventually(async () => (await postgresql.query('SELECT 1').catch(() => null)) !== null);
    },
    async stop(signal) {
      const running = server;
      server = null;
      if (running?.kill(signal) === true) await once(running, 'exit');
    },
    async remove() {
      await postgresql.stop('SIGQUIT');
      process.off('exit', killOnExit);
      directory.remove();
    },
  };
  await postgresql.start();
  return postgresql;
}

/** Saves the driver from the documentation of the `sql` handler. @returns its path */
export function writeDocumentedDriver(directory: string): string {
  const driver = join(directory, 'my-postgres.mjs');
  const source = readFileSync(new URL('plugins/handlers/sql/index.ts', ROOT), 'utf8');
  const [code = ''] = /^ \* {5}\/\/ my-postgres\.mjs\n[\s\S]*?^ \* {5}\};$/m.exec(source) ?? [];
  writeFileSync(driver, code.replace(/^ \*/gm, ''));
  symlinkSync(fileURLToPath(new URL('node_modules', ROOT)), join(directory, 'node_modules'));
  return driver;
}

/** PostgreSQL refuses to run as root, so then the package's own user gets the directory and runs it. */
function ownerOf(directory: string): { readonly uid?: number; readonly gid?: number } {
  if (process.getuid?.() !== 0) return {};
  const [uid = 0, gid = 0] = ['-u', '-g'].map((flag) => Number(execFileSync('id', [flag, 'postgres'])));
  chownSync(directory, uid, gid);
  return { uid, gid };
}
