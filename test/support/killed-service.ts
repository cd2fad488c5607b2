/**
 * A service that is killed and started again on the same directories, as its users would meet it: `threadkeeper start`
 * with a file, a client that outlives leaders, the local socket through which replicas are killed. Each life has ports
 * of its own. The test must end it with `kill9`.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { askAdmin } from './ask-admin.ts';
import { eventually } from './eventually.ts';
import { type CommandOptions, startThreadkeeper, ThreadkeeperProcess } from './threadkeeper-process.ts';

/** A replica that is killed while it answers costs a read its connection, on a busy machine for seconds. */
const PATIENCE_MS = 30_000;
/** A drain has 10 s for generators and as many for handlers. */
const STOP_WITHIN_MS = 60_000;
const TAIL_CHARS = 4000;
const LOOK_EVERY_MS = 50;

export interface KilledServiceOptions {
  /** Where its configuration is, and whatever that names by relative paths. */
  readonly directory: string;
  readonly config: unknown;
  /** Of each life's process. */
  readonly process?: Pick<CommandOptions, 'env' | 'nodeArgs' | 'shell'>;
}

interface Life {
  readonly run: ThreadkeeperProcess;
  readonly client: ObservableClient;
  hasEnded: boolean;
}

export class KilledService {
  readonly #process: CommandOptions;
  readonly #file: string;
  #life: Life | null = null;
  #lives = 0;
  #rssMaxMiB = 0;

  constructor({ directory, config, process = {} }: KilledServiceOptions) {
    this.#process = { ...process, cwd: directory };
    this.#file = join(directory, 'threadkeeper.json');
    writeFileSync(this.#file, JSON.stringify(config));
  }

  /** Times that it was started, also those that did not come to anything. */
  get lives(): number {
    return this.#lives;
  }

  /** The most memory that one of its lives had, as far as it was asked before its end; 0 where the system does not tell. */
  get rssMaxMiB(): number {
    return this.#rssMaxMiB;
  }

  /** What it has said in this life, to its log and beside it. */
  get output(): string {
    const { stdout, stderr } = this.#living.run;
    return `${stdout}${stderr}`;
  }

  get client(): ObservableClient {
    return this.#living.client;
  }

  /** Resolves once it is ready. */
  async start(): Promise<void> {
    this.#lives += 1;
    const run = await startThreadkeeper([this.#file], this.#process);
    const client = connect(run.connectString, { retry: { type: 'untilElapsed', elapsedMsMax: PATIENCE_MS } });
    const life: Life = { run, client, hasEnded: false };
    void run.ended.then(() => {
      life.hasEnded = true;
    });
    this.#life = life;
  }

  reload(): Promise<void> {
    return this.#living.run.reload();
  }

  /** Starts it and kills it so much later, ready or not. */
  async startAndKill(afterMs: number): Promise<void> {
    this.#lives += 1;
    const run = new ThreadkeeperProcess(['start', this.#file], this.#process);
    await delay(afterMs);
    await run.kill9();
  }

  /** Polls until it holds. @throws Error with the last words of the service, when that takes too long, or it has ended by itself */
  async until(what: string, predicate: () => Promise<boolean>, withinMs = 120_000): Promise<void> {
    const life = this.#living;
    try {
      await eventually(async () => life.hasEnded || (await predicate()), { withinMs, everyMs: LOOK_EVERY_MS });
    } catch (cause) {
      throw new Error(`${what}: not within ${withinMs / 1000} s\n${tailOf(life.run)}`, { cause });
    }
    if (life.hasEnded) throw new Error(`${what}: the service has ended by itself\n${tailOf(life.run)}`);
  }

  /** Ends the thread of a replica. Waits for a leader where it is to be that. */
  async killReplica(which: number | 'leader'): Promise<void> {
    await this.until(`killing replica ${which}`, async () => {
      await askAdmin(this.clientPort, 'kill', { replica: which });
      return true;
    });
  }

  /** Blocks the thread of a replica for so long, and does not wait: one that is replaced meanwhile never answers. */
  freezeReplica(replica: number, ms: number): void {
    askAdmin(this.clientPort, 'freeze', { replica, ms }).catch(() => undefined);
  }

  /** For a moment, where the process is prepared for that (kills/hardships.ts). Does nothing unless it runs. */
  runOutOfDescriptors(): void {
    this.#life?.run.runOutOfDescriptors();
  }

  /** The replicas that answer at the moment. */
  async replicas(): Promise<readonly number[]> {
    let replicas: readonly number[] = [];
    // For a moment, the service may have no descriptor left for a connection.
    await this.until('the status', async () => {
      replicas = replicasIn(await askAdmin(this.clientPort, 'status'));
      return true;
    });
    return replicas;
  }

  /** SIGKILL. Idempotent. */
  async kill9(): Promise<void> {
    await this.#end('SIGKILL');
  }

  /** Lets it drain. @returns its exit code @throws Error with its last words when it does not end in time; then it is killed */
  async stop(): Promise<number | null> {
    const { run } = this.#living;
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      void run.kill9();
    }, STOP_WITHIN_MS);
    const exitCode = await this.#end('SIGTERM');
    clearTimeout(timer);
    if (isLate) throw new Error(`told to stop, it did not end within ${STOP_WITHIN_MS / 1000} s\n${tailOf(run)}`);
    return exitCode;
  }

  async #end(signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    const life = this.#life;
    if (life === null) return null;
    this.#life = null;
    this.#rssMaxMiB = Math.max(this.#rssMaxMiB, peakMiB(life.run.pid));
    const exitCode = await life.run.signal(signal);
    life.client.detach();
    return exitCode;
  }

  get #living(): Life {
    if (this.#life === null) throw new Error('the service is not running');
    return this.#life;
  }

  /** Of its first replica; its local socket is named after it. */
  get clientPort(): number {
    return this.#living.run.clientPorts[0] ?? 0;
  }
}

function tailOf({ stdout, stderr }: ThreadkeeperProcess): string {
  return `${stdout}${stderr}`.slice(-TAIL_CHARS);
}

/** As Linux keeps it (VmHWM); 0 elsewhere. */
function peakMiB(pid: number): number {
  try {
    const kiB = /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
    return Number(kiB ?? 0) / 1024;
  } catch {
    return 0;
  }
}

function replicasIn(status: unknown): readonly number[] {
  const isStatus = typeof status === 'object' && status !== null && 'replicas' in status;
  const replicas: readonly unknown[] = isStatus && Array.isArray(status.replicas) ? status.replicas : [];
  return replicas.flatMap((replica) =>
    typeof replica === 'object' && replica !== null && 'id' in replica ? [Number(replica.id)] : [],
  );
}
