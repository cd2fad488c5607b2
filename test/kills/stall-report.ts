/** What a stalled soak reports. A stall is rare, so its one report must be enough for a diagnosis. */

import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { Runtime } from '../../runtime/app/index.ts';
import { ELECTIONS_PATH } from '../../runtime/app/services/processes/generator-elections.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const TAIL_LINES = 40;
/** Members, elections, checkpoints and offsets. */
const FOLDERS = ['processes', basename(ELECTIONS_PATH), 'pipelines', 'brokers'];

export interface StalledProcess {
  readonly name: string;
  /** The flags with which a command finds it. */
  readonly flags: readonly string[];
  readonly log: string;
}

interface StalledSite {
  readonly client: ObservableClient;
  readonly root: string;
  readonly processes: readonly StalledProcess[];
}

/** Has each process's status and the end of its log. Its last line names a folder with the whole logs, the status as JSON, and znodes. */
export async function stallError(what: string, { client, root, processes }: StalledSite): Promise<Error> {
  const folder = mkdtempSync(join(tmpdir(), 'threadkeeper-stall-'));
  const describe = async ({ name, flags, log }: StalledProcess): Promise<string> => {
    writeFileSync(join(folder, `${name}.log`), log);
    const [text, json] = await Promise.all([statusOf(flags), statusOf([...flags, '--json'])]);
    writeFileSync(join(folder, `${name}.json`), json);
    return `--- status of ${name}\n${text}--- log of ${name}\n${log.split('\n').slice(-TAIL_LINES).join('\n')}`;
  };
  const headline = `${new Date().toISOString()} ${what}`;
  const parts = await Promise.all(processes.map(describe));
  const znodes = await Promise.all(FOLDERS.map((name) => treeOf(client, `${root}/threadkeeper/${name}`)));
  writeFileSync(join(folder, 'znodes.txt'), znodes.join(''));
  return new Error([headline, ...parts, `${what}: see ${folder}`].join('\n'));
}

/** For the runtime in this process that checks the results at the end. */
export async function auditError(what: string, runtime: Runtime, lines: readonly string[]): Promise<Error> {
  const status = await runtime.status().then((found) => `${JSON.stringify(found)}\n${formatStatus(found)}`, String);
  return new Error([`${new Date().toISOString()} ${what}`, status, ...lines].join('\n'));
}

async function statusOf(flags: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runThreadkeeper(['status', ...flags]);
  return exitCode === null ? 'no response\n' : stdout + stderr;
}

async function treeOf(client: ObservableClient, path: string): Promise<string> {
  const options = { signal: AbortSignal.timeout(10_000) };
  try {
    const { data, stat } = await client.getData(path, options);
    const { children } = await client.getChildren(path, options);
    const below = await Promise.all(children.map((name) => treeOf(client, `${path}/${name}`)));
    return `${path} ${new Date(stat.mtime).toISOString()} ${String(data).slice(0, 500)}\n${below.join('')}`;
  } catch (error) {
    return `${path} ${String(error)}\n`;
  }
}
