/**
 * Judges a machine for `threadkeeper doctor`: facts in, findings out. The functions are pure, so that tests need no broken machine.
 * `fail` means that `start` would fail or lose data; `warn` means trouble later.
 */

export type Level = 'ok' | 'warn' | 'fail';

export interface Finding {
  /** One of `version`, `node`, `cache`, `memory`, `files`, `clock`, `process`, `port`, `directory`, `disk`, `backup`. */
  readonly check: string;
  readonly level: Level;
  /** The state that was found. */
  readonly found: string;
  /** What to do; null: nothing. */
  readonly advice: string | null;
}

export interface PortFact {
  /** Its purpose: `client port of replica 1`. */
  readonly use: string;
  readonly host: string;
  readonly port: number;
  /** Whether `start` continues if the port is in use. Default false. */
  readonly isOptional?: boolean;
  /** Whether a process runs on this configuration's data directory. Then its ports should be in use. */
  readonly isRunning?: boolean;
  /** The error code of binding it; null: it is free. */
  readonly error: string | null;
}

export interface DirectoryFact {
  readonly path: string;
  /** Why it cannot be used, with the path; null: it can. */
  readonly problem: string | null;
  readonly freeBytes: number | null;
  readonly lacksSockets?: boolean;
  readonly ignoresCase?: boolean;
  /** Median time of a small synced write; null: not measured. */
  readonly syncMs: number | null;
  /** mtime of the newest file in it; null: no files. */
  readonly newestMs: number | null;
}

export interface CacheFact {
  readonly isFilled: boolean;
  /** By this user. */
  readonly isWritable: boolean;
}

const MIB = 1024 * 1024;
const FILES_MIN = 4096;
/** Memory of a replica with a small tree, and of the rest of the process. */
const REPLICA_BYTES = 64 * MIB;
const PROCESS_BYTES = 128 * MIB;
const FREE_BYTES_FAIL = 128 * MIB;
const FREE_BYTES_WARN = 2048 * MIB;
const SYNC_MS_WARN = 20;
const CLOCK_MIN_MS = Date.UTC(2025, 0, 1);
const CLOCK_SLACK_MS = 60_000;

export function judgeCache({ isFilled, isWritable }: CacheFact): Finding {
  const advice =
    'run `threadkeeper warm-cache` when you build the image, in the same folder and with the same NODE_OPTIONS';
  const missing = 'the code cache for this Node.js and its flags is missing';
  if (isFilled) return finding('cache', 'ok', 'the code cache is filled', advice);
  if (isWritable) return finding('cache', 'ok', `${missing}; the first start as this user fills it`, advice);
  return finding('cache', 'warn', `${missing} and cannot be written, so every start is slower`, advice);
}

/** @param availableBytes  that this process may still allocate */
export function judgeMemory(availableBytes: number, replicas: number): Finding {
  const needed = PROCESS_BYTES + replicas * REPLICA_BYTES;
  const found = `${mebibytes(availableBytes)} available, ${mebibytes(needed)} needed for ${replicas} ${replicas === 1 ? 'replica' : 'replicas'}`;
  return finding(
    'memory',
    availableBytes < needed ? 'warn' : 'ok',
    found,
    'stop other programs, or run fewer replicas',
  );
}

/** @param limit  most open files of this process; null: no limit, or unknown */
export function judgeFiles(limit: number | null): Finding {
  if (limit === null) return finding('files', 'ok', 'no limit on open files', '');
  const level = limit < FILES_MIN ? 'warn' : 'ok';
  const advice = `each client needs one: raise the limit (ulimit -n ${FILES_MIN}, or LimitNOFILE in the service)`;
  return finding('files', level, `at most ${limit} open files`, advice);
}

/** Session timeouts, TTLs and the times of znodes depend on the clock. */
export function judgeClock(nowMs: number, directories: readonly DirectoryFact[]): Finding {
  const now = new Date(nowMs).toISOString();
  if (nowMs < CLOCK_MIN_MS) return finding('clock', 'fail', `it is ${now}`, 'set the clock');
  const ahead = directories.find(({ newestMs }) => newestMs !== null && newestMs > nowMs + CLOCK_SLACK_MS);
  if (ahead === undefined) return finding('clock', 'ok', `it is ${now}`, '');
  const newest = new Date(ahead.newestMs ?? 0).toISOString();
  const found = `it is ${now}, but a file in ${ahead.path} is from ${newest}`;
  return finding('clock', 'warn', found, 'the clock was set back: check it and its time server');
}

export function judgePort({ use, host, port, error, isOptional = false, isRunning }: PortFact): Finding {
  const where = `${use}: ${host}:${port}`;
  if (port === 0) return finding('port', 'ok', `${use}: any free port`, '');
  if (error === null) return finding('port', 'ok', `${where} is free`, '');
  if (error === 'EADDRINUSE' && isRunning)
    return finding('port', 'ok', `${where} is in use, as expected while Threadkeeper runs`, '');
  if (error === 'EADDRINUSE') {
    return finding(
      'port',
      isOptional ? 'warn' : 'fail',
      `${where} is in use`,
      'stop the process that uses the port (check threadkeeper status), or choose another port',
    );
  }
  if (error === 'EADDRNOTAVAIL') {
    return finding('port', 'fail', `${where}: this machine does not have this address`, 'correct the setting `host`');
  }
  if (error === 'EACCES') return finding('port', 'fail', `${where} is not allowed`, 'choose a port above 1023');
  return finding('port', 'fail', `${where}: ${error}`, 'choose another port');
}

/** @param holder  says which process has the data directory */
export function judgeRunning(holder: string): Finding {
  const advice = 'check that process with threadkeeper status, and stop it before another `start`';
  return { check: 'process', level: 'ok', found: holder, advice };
}

export function judgeDirectory({ path, problem, freeBytes, syncMs }: DirectoryFact): Finding {
  if (problem !== null) return finding('directory', 'fail', problem, 'choose another directory, or solve this problem');
  const free = freeBytes === null ? '' : `, ${mebibytes(freeBytes)} free`;
  const sync = syncMs === null ? '' : `, a synced write takes ${syncMs.toFixed(1)} ms`;
  const found = `${path} can be used${free}${sync}`;
  if (freeBytes !== null && freeBytes < FREE_BYTES_FAIL) return finding('directory', 'fail', found, 'free some space');
  if (freeBytes !== null && freeBytes < FREE_BYTES_WARN)
    return finding('directory', 'warn', found, 'free some space soon');
  if (syncMs !== null && syncMs > SYNC_MS_WARN) {
    return finding(
      'directory',
      'warn',
      found,
      'every write waits for the sync: use a faster disk, or a separate one for the logs',
    );
  }
  return finding('directory', 'ok', found, '');
}

/** What is unusual about a directory's disk. Most apps run there all the same. */
export function judgeDisk({ path, lacksSockets, ignoresCase }: DirectoryFact): Finding[] {
  const findings: Finding[] = [];
  if (lacksSockets) {
    const advice = 'only processes with the same temp folder can share it: for several containers, use a volume';
    findings.push(finding('disk', 'warn', `${path} cannot hold a Unix socket`, advice));
  }
  if (ignoresCase)
    findings.push(finding('disk', 'ok', `${path} ignores case, so two topics cannot differ only in case`, ''));
  return findings;
}

function finding(check: string, level: Level, found: string, advice: string): Finding {
  return { check, level, found, advice: level === 'ok' ? null : advice };
}

function mebibytes(bytes: number): string {
  return `${Math.floor(bytes / MIB)} MiB`;
}
