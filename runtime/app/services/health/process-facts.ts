/** Facts about a process for the others with the same configuration, in an ephemeral znode. */

import { readFileSync, readlinkSync } from 'node:fs';
import { hostname, networkInterfaces } from 'node:os';
import { threadId } from 'node:worker_threads';
import type { GeneratorHost } from '../../../../core/events/groups/generator-places.ts';
import { DATA_FORMAT } from '../../../../core/events/topics/data-format.ts';
import { hasCode } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { readVersion } from '../../../kit/package-version.ts';
import { phases } from '../../../kit/plugin-phases.ts';

export const PROCESSES_PATH = '/threadkeeper/processes';
/** The web processes that have SQL tables, by id. */
export const TABLE_HOLDERS_PATH = '/threadkeeper/table-holders';

/** After this time without a heartbeat, other processes take over. */
export const SESSION_TIMEOUT_MS = 10_000;
/** An ensemble ends sessions only at its ticks. */
const SESSION_ENDS_WITHIN_MS = SESSION_TIMEOUT_MS + 5000;
const LOOK_MS = 250;

export interface ProcessFacts extends GeneratorHost {
  /** Unlike the name, it never changes and is never reused. */
  readonly id: string;
  /** An IP address of its machine. */
  readonly address: string;
  readonly version: string;
  readonly pid: number;
  /** The scope in which the pid is unique: the machine's current boot, and the pid namespace. */
  readonly pidSpace: string;
  /** ISO 8601. */
  readonly startedAt: string;
  /** @internal The pipelines that the process runs. Absent while it starts. */
  readonly pipelines?: readonly string[];
  /** @internal Encrypts calls to the process. Each session has its own key. */
  readonly publicKey?: string;
  /** @internal It runs an earlier release. After the upgrade, such a process can commit nothing. */
  readonly isOutdated?: true;
}

export interface OwnFacts extends Omit<ProcessFacts, 'name' | 'generators'> {
  /** The latest data format that the process can open. */
  readonly readableFormat: number;
}

let ids = 0;

/** A new one for each runtime of this process. */
export function makeProcessId(): string {
  ids += 1;
  // Each thread counts from 1, also one that replaces an app's own thread.
  const serial = phases.isOwnThread === true ? `${threadId}t${ids}` : ids;
  return `${processIdPrefix()}${serial}`;
}

/** How all ids of this process begin, on all its threads. Its start time tells it from an earlier process with the same pid. */
export function processIdPrefix(): string {
  return `${machineName()}-${process.pid}-${Math.floor(performance.timeOrigin).toString(36)}-`;
}

export function ownFacts(id: string, publicKey?: string): OwnFacts {
  const addresses = Object.values(networkInterfaces()).flatMap((found) => found ?? []);
  const outside = addresses.filter(({ internal }) => !internal);
  const { address } = outside.find(({ family }) => family === 'IPv4') ?? outside[0] ?? { address: '127.0.0.1' };
  const startedAt = new Date(performance.timeOrigin).toISOString();
  return {
    id,
    address,
    version: readVersion(),
    readableFormat: DATA_FORMAT,
    pid: process.pid,
    pidSpace: pidSpace(),
    startedAt,
    ...(publicKey && { publicKey }),
  };
}

/** Whether the process has certainly ended. Only a process on the same machine can know that at once. */
export function hasEnded({ pid, pidSpace: space }: Pick<ProcessFacts, 'pid' | 'pidSpace'>): boolean {
  if (space !== pidSpace()) return false;
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return hasCode(error, 'ESRCH');
  }
}

/** Those that have a session, and have not certainly ended. */
export async function readLiveProcesses(znodes: EventZnodes): Promise<readonly ProcessFacts[]> {
  const names = await znodes.children(PROCESSES_PATH);
  const found = names.length === 0 ? [] : await znodes.readMany(names.map((name) => `${PROCESSES_PATH}/${name}`));
  return names.flatMap((name, at) => parseFacts(name, found[at]?.data ?? null) ?? []).filter((one) => !hasEnded(one));
}

/**
 * For a check that refuses a start: the matching processes that are alive. The znode of a killed process stays until its session ends,
 * so this waits that long, unless a match is known to run.
 */
export async function readSurvivors(
  znodes: EventZnodes,
  matches: (facts: ProcessFacts) => boolean,
  wait: (ms: number) => Promise<void>,
): Promise<readonly ProcessFacts[]> {
  for (let waitedMs = 0; ; waitedMs += LOOK_MS) {
    const found = (await readLiveProcesses(znodes)).filter(matches);
    if (found.length === 0 || found.some(isKnownToRun) || waitedMs >= SESSION_ENDS_WITHIN_MS) return found;
    await wait(LOOK_MS);
  }
}

/** Of a process that has not certainly ended. A restarted container may give us the pid of the process that we replace. */
function isKnownToRun({ id, pid, pidSpace: space }: ProcessFacts): boolean {
  return space === pidSpace() && (pid !== process.pid || id.startsWith(processIdPrefix()));
}

let knownSpace: string | null = null;

export function pidSpace(): string {
  knownSpace ??= readPidSpace();
  return knownSpace;
}

function readPidSpace(): string {
  try {
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    return `${boot} ${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    // Not Linux: there are no namespaces.
    return machineName();
  }
}

/** The name of this machine, as the name of a znode. */
export function machineName(): string {
  return hostname().replaceAll(/[^A-Za-z0-9._-]/g, '_') || 'unnamed';
}

/** Null for invalid data: anyone can create a znode there. */
export function parseFacts(name: string, data: Uint8Array | null): ProcessFacts | null {
  const found = propertiesOf(jsonIn(data));
  const { id = '', generators = [], address = '', version = '', pid = 0, pidSpace = '', startedAt = '' } = found;
  const isText = [address, version, startedAt].every((value) => typeof value === 'string');
  if (!isText || version === '' || !Array.isArray(generators)) return null;
  return {
    name,
    id: String(id),
    address: String(address),
    version: String(version),
    pid: Number(pid),
    pidSpace: String(pidSpace),
    startedAt: String(startedAt),
    generators: generators.map(String),
    ...(Array.isArray(found.pipelines) && { pipelines: found.pipelines.map(String) }),
    ...(typeof found.publicKey === 'string' && { publicKey: found.publicKey }),
    ...(Number(found.readableFormat ?? 0) < DATA_FORMAT && { isOutdated: true }),
  };
}
