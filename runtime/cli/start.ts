/** `threadkeeper start`: runs the ensemble and its pipelines until SIGTERM or Ctrl-C, then drains them and exits with 0. */

// It has to see the terminal before that is closed.
import '../app/services/signals/terminal.ts';
import { setTimeout as pause } from 'node:timers/promises';
import { failureOf } from '../../core/events/results/failure.ts';
import { ConfigError, PluginError } from '../../core/kit/errors.ts';
import {
  ECHO_MS,
  ignoreOutputErrors,
  isTerminalClosed,
  leaveClosedTerminal,
} from '../app/services/signals/terminal.ts';
import { CommandHost } from '../app/start/define-app/command-host.ts';
import {
  loadForStart,
  type OpenedRuntime,
  type ReadyReport,
  type StartOptions as RuntimeOptions,
} from '../app/start/start-runtime.ts';
import { loadAdminConnection } from '../ensemble/replicas.ts';
import { StandbyThreads } from '../ensemble/standby.ts';
import { monotonicMs } from '../kit/clock.ts';
import { isStorageError } from '../kit/files/storage-errors.ts';
import { createLog, describeError, LOG_FORMATS, logFormat, setLogFormat, writeLog } from '../kit/logger.ts';
import { describeOpenHandles } from '../kit/open-handles.ts';
import type { Config } from '../pipelines/base/config/pipeline-config.ts';
import { ExitCode } from './base/exit-code.ts';
import type { StartOptions } from './base/start-arguments.ts';
import type { Ready } from './ready-summary.ts';

const log = createLog('runtime');
const host = new CommandHost(log);

const STOP_SIGNALS = ['SIGTERM', 'SIGINT'] as const;
/** After the stop, a plugin has this long for what it has not awaited, such as sending its last metrics. */
const LEFTOVERS_MS = 2000;

/** Runs until a signal. @returns the exit code */
export async function runStart(options: StartOptions, threads: StandbyThreads | null): Promise<number> {
  ignoreOutputErrors();
  const stopped = stopSignal();
  const waiting = new AbortController();
  void stopped.then(() => waiting.abort());
  const hangUp = hangUpSignal();
  const { files, pipelines, watch: watches, join, uiPort, ...settings } = options;
  const flags = { ...settings, ...(uiPort === undefined ? {} : { ui: { port: uiPort } }) };
  setFirstLogFormat(flags.logFormat ?? process.env.THREADKEEPER_LOG_FORMAT);
  let unreported: ReadyReport | null = null;
  const start: RuntimeOptions = {
    file: files,
    flags,
    pipelines,
    signal: waiting.signal,
    onReady: (ready) => {
      // Without pipelines everything is ready now. Loading the rest takes as long again.
      if (ready.isWhole && !process.stdout.isTTY) printReadyLine({ ...ready, kafkaPorts: [], ms: monotonicMs() });
      else unreported = ready;
    },
    onRunning: async (config, ports) => {
      if (unreported === null) return;
      // Once the process is ready, its clients may use up the file descriptors.
      await loadForCommands();
      await printReady({ ...unreported, ...ports, ms: monotonicMs() }, config);
    },
  };
  const standby = threads ?? new StandbyThreads({ count: 0, storage: 'files' });
  try {
    const opened = await (join ? openAsSuccessor : open)(standby, start, waiting.signal);
    if (opened === null) return ExitCode.ok;
    const { runtime, begun } = opened;
    runtime.onDeleted(() => process.exit(ExitCode.failure));
    const [hasBegun] = await Promise.all([
      Promise.race([begun.then(() => true), stopped.then(() => false)]),
      pipelines && import('../pipelines/base/plugins/stray-rejections.ts').then((strays) => strays.declareNoHost()),
    ]);
    const loaded = await loadForCommands().catch(reportUnloaded);
    const reloads = hasBegun
      ? loaded?.startReloads(() => runtime.liveConfig, { isDue: hangUp.handOver(), watches })
      : null;
    await stopped;
    await reloads?.close();
    const code = (await host.stop(opened)) ? ExitCode.ok : ExitCode.failure;
    leaveClosedTerminal();
    const statement = runtime.parts.pipelines.tables?.leftRunning;
    if (statement !== undefined) await exitDespiteStatement(statement, code);
    // Pipelines may still wait for space on a full disk, which must not delay the exit.
    if (!hasBegun) process.exit(code);
    return code;
  } catch (error) {
    if (waiting.signal.aborted && error === waiting.signal.reason) return ExitCode.ok;
    printFailure(error);
    return exitCodeOf(error);
  } finally {
    // Node.js may abort if the process exits while a thread loads.
    await standby.close();
    setTimeout(exitDespiteLeftovers, LEFTOVERS_MS).unref();
  }
}

/** The process has not ended by itself. Its exit code is set already. */
async function exitDespiteLeftovers(): Promise<void> {
  // A slow reader of our output keeps it alive too, and must get all of it.
  await flushOutput();
  await pause(1, undefined, { ref: false });
  const fix = 'Release it in close(), or when the signal aborts';
  log('warn', `exiting, although a plugin has left ${describeOpenHandles()}. ${fix}`);
  await flushOutput();
  process.exit();
}

/** `process.exit` would wait for the statement's thread. Another program in place of ours ends it, and still gives the exit code. */
async function exitDespiteStatement(statement: string, code: number): Promise<void> {
  log('warn', `exiting, although a statement still runs: ${statement}`);
  await flushOutput();
  if (process.platform === 'win32') process.kill(process.pid, 'SIGKILL');
  else process.execve?.(process.execPath, [process.execPath, '--eval', `process.exitCode = ${code}`], {});
}

function flushOutput(): Promise<unknown> {
  return Promise.all([process.stdout, process.stderr].map((output) => new Promise((done) => output.write('', done))));
}

/** Without pipelines, it also takes the file of an app, whose entries lack their handlers. */
async function open(
  threads: StandbyThreads,
  options: RuntimeOptions,
  stopping: AbortSignal,
): Promise<OpenedRuntime | null> {
  const { openBesideOthers } = await import('../app/start/join/open-beside.ts');
  const { loaded, start } = await loadForStart(options).catch(async (error: unknown) => {
    if (options.pipelines !== false) throw error;
    const { commandOptions } = await import('../app/start/define-app/app-config.ts');
    return await loadForStart(options, (await commandOptions(options.file)).adjust);
  });
  return await host.offer({ loaded, start }, openBesideOthers({ loaded, start }, threads, stopping));
}

/** For `--join`. @returns null if the process was stopped while it waited */
async function openAsSuccessor(
  threads: StandbyThreads,
  options: RuntimeOptions,
  stopping: AbortSignal,
): Promise<OpenedRuntime | null> {
  const { untilStopped } = await import('../app/start/join/open-beside.ts');
  const { Succession } = await import('../app/start/join/succession.ts');
  const succession = await Succession.enter(options, threads);
  // Scripts wait for this line before they stop the old process.
  const opening = succession.takeOver(() => printLine(`joined dataDir=${succession.dataDir}`));
  return await host.offer(succession.start, untilStopped(succession, opening, stopping));
}

/** The configuration may set the format too, but errors before it is read also need one. */
function setFirstLogFormat(format: string | undefined): void {
  setLogFormat(LOG_FORMATS.find((known) => known === format) ?? 'text');
}

/** Loads what answers commands, before file descriptors can run out: Node.js never retries a failed import. */
async function loadForCommands(): Promise<typeof import('./reloads.ts')> {
  const [reloads] = await Promise.all([
    import('./reloads.ts'),
    loadAdminConnection(),
    import('../app/api/requests/all-requests.ts'),
    import('../app/api/sockets/owner-socket.ts'),
  ]);
  return reloads;
}

/** The process already serves its clients, so it continues, and a signal still stops it cleanly. */
function reportUnloaded(error: unknown): null {
  log('error', `commands such as status and reloads may fail until you restart the process: ${describeError(error)}`);
  return null;
}

async function printReady(ready: Ready, config: Config): Promise<void> {
  const { stdout } = process;
  if (!stdout.isTTY) return printReadyLine(ready);
  const { readySummary } = await import('./ready-summary.ts');
  console.log(readySummary(ready, { config, hasColors: stdout.hasColors() }));
}

/** Programs parse this line: add new fields only at the end. */
export function readyLine(ready: Ready): string {
  const { clientPorts, secureClientPorts, kafkaPorts, connectString, startMs, ms, page, registryUrl } = ready;
  const secure = secureClientPorts.length === 0 ? '' : ` securePorts=${secureClientPorts.join(',')}`;
  const connected = clientPorts.length === 0 && connectString !== '' ? ` connected=${connectString}` : '';
  const ui = page === null ? '' : ` page=${page}`;
  const kafka = kafkaPorts.length === 0 ? '' : ` kafkaPorts=${kafkaPorts.join(',')}`;
  const registry = registryUrl === undefined ? '' : ` registry=${registryUrl}`;
  const parts = `ready ports=${clientPorts.join(',')} ms=${ms} replicas=${clientPorts.length} startMs=${startMs}`;
  return `${parts}${secure}${connected}${ui}${kafka}${registry}`;
}

function printReadyLine(ready: Ready): void {
  printLine(readyLine(ready));
}

/** With a JSON log, the line is the message of an entry. */
function printLine(text: string): void {
  if (logFormat() === 'text') console.log(text);
  else writeLog({ level: 'info', source: 'runtime', text }, 'log');
}

/** Prints why the start failed, like other commands do, or as an entry of a JSON log. */
function printFailure(error: unknown): void {
  const stack = error instanceof PluginError && error.hook !== 'load' ? failureOf(error.cause).stack : undefined;
  if (logFormat() === 'json') log('error', describeFailure(error), stack);
  else console.error(`threadkeeper: ${describeFailure(error)}${stack === undefined ? '' : `\n${stack}`}`);
}

/** Remembers a SIGHUP until `handOver`. Without a handler it would end the process. */
function hangUpSignal(): { handOver(): boolean } {
  let hasCome = false;
  const remember = (): void => {
    hasCome ||= !isTerminalClosed();
  };
  process.on('SIGHUP', remember);
  return {
    handOver: () => {
      setImmediate(() => process.off('SIGHUP', remember));
      return hasCome;
    },
  };
}

/**
 * Resolves at the first SIGTERM or SIGINT, or when the terminal is closed. Further signals within `ECHO_MS` are ignored; later ones end
 * the process immediately.
 */
function stopSignal(): Promise<void> {
  return new Promise((resolve) => {
    let isStopping = false;
    const stop = (signal: NodeJS.Signals): void => {
      if (isStopping) return;
      isStopping = true;
      for (const name of STOP_SIGNALS) process.on(name, ignore).off(name, stop);
      setTimeout(() => {
        for (const name of STOP_SIGNALS) process.off(name, ignore);
      }, ECHO_MS).unref();
      log('info', `${signal}, draining`);
      resolve();
    };
    for (const name of STOP_SIGNALS) process.on(name, stop);
    process.on('SIGHUP', (signal) => {
      if (isTerminalClosed()) stop(signal);
    });
  });
}

function ignore(): void {}

function describeFailure(error: unknown): string {
  const isExpected = error instanceof ConfigError || error instanceof PluginError || isStorageError(error);
  return isExpected ? error.message : describeError(error);
}

function exitCodeOf(error: unknown): number {
  if (error instanceof ConfigError || isStorageError(error)) return ExitCode.usage;
  return error instanceof PluginError ? ExitCode.pluginFailed : ExitCode.failure;
}
