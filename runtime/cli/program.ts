/** The options and help of all subcommands. `start` and `cli` usually run without it (main.ts). Each subcommand is loaded when called. */

import { Command, CommanderError, Help, InvalidArgumentError, Option } from 'commander';
import { messageOf } from '../../core/kit/errors.ts';
import { parseJson } from '../../core/kit/json-text.ts';
import { timeAgo } from '../../core/kit/written-time.ts';
import { SERVER_ID_MAX } from '../ensemble/replicas.ts';
import type { StandbyThreads } from '../ensemble/standby.ts';
import { wallMs } from '../kit/clock.ts';
import { readVersion } from '../kit/package-version.ts';
import { askingCommand, completeClientPort, type RunCommand, withProcessOptions } from './base/client-port.ts';
import { ExitCode } from './base/exit-code.ts';
import { wholeNumberIn } from './base/start-arguments.ts';
import { declareStart, wholeNumber } from './base/start-options.ts';
import { parseTimeOrAge } from './events/arguments.ts';
import { declareEvents } from './events-options.ts';
import { GROUPED_HELP } from './help-groups.ts';
import { addHelpNotes } from './help-notes.ts';

/** @param argv  as process.argv @param threads  for `start` @returns the exit code */
export async function runProgram(argv: readonly string[], threads: StandbyThreads | null): Promise<number> {
  let exitCode: number = ExitCode.ok;
  const program = declareProgram(threads, (code) => {
    exitCode = code;
  });
  try {
    await program.parseAsync([...argv]);
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    // Commander also throws after printing help or the version, with 0.
    return error.exitCode === 0 ? ExitCode.ok : ExitCode.usage;
  }
  return exitCode;
}

/** `npm run manual` makes docs/appendix/commands.md from these declarations. */
export function declareProgram(threads: StandbyThreads | null, setExitCode: (code: number) => void): Command {
  const program = new Command('threadkeeper')
    .description('A worker-thread runtime whose plugins process events as Kafka does, and coordinate as ZooKeeper does')
    .version(readVersion(), '-V, --version', 'print the version')
    .helpOption('-h, --help', 'print help')
    .exitOverride()
    .enablePositionalOptions()
    .configureHelp({ ...GROUPED_HELP, optionDescription: describeOption })
    .hook('preAction', (_, command) => completeClientPort(command))
    .showHelpAfterError('(threadkeeper --help lists the commands)');

  const run: RunCommand =
    (load) =>
    async (...args) => {
      setExitCode(await (await load())(...args));
    };
  declareStart(program, async (options) => {
    const { runStart } = await import('./start.ts');
    setExitCode(await runStart(options, threads));
  });
  // For the list of commands only: main.ts takes `cli` before commander sees it.
  program
    .command('cli')
    .description('run zkCli commands against any ZooKeeper-compatible server; without COMMAND, open a shell')
    .usage('[-server HOST:PORT[,…][/chroot]] [COMMAND …]');
  declareConfig(program, run);
  declareBackup(program, run);
  declareDirectories(program, run);
  declareChecks(program, run);
  declareSteps(program, run);
  declareQuery(program, run);
  declareEvents(program, run);
  declareDebug(program, run);
  addHelpNotes(program);
  pointToEvents(program);
  return program;
}

/** People try `threadkeeper runs` or `threadkeeper dlq` first, and commander suggests only commands of the same level. */
function pointToEvents(program: Command): void {
  const events = program.commands.find((one) => one.name() === 'events');
  for (const command of events?.commands ?? []) {
    const name = command.name();
    program
      .command(name, { hidden: true })
      .helpOption(false)
      .allowUnknownOption()
      .allowExcessArguments()
      .action(() => program.error(`error: unknown command '${name}'\n(Did you mean threadkeeper events ${name}?)`));
  }
}

const MOMENT_HELP = 'a time (2024-05-01T10:00:00Z) or an age (15m, 2h, 1d) (default: the newest)';

function declareBackup(program: Command, run: RunCommand): void {
  askingCommand(program, 'backup', 'take a point-in-time backup of a running threadkeeper')
    .argument('<DIR>', 'a new or empty directory, or an earlier backup to update incrementally')
    .addHelpText(
      'after',
      `
DIR becomes a data directory. To restore it, copy it and start on the copy.

Examples:
  threadkeeper backup /mnt/backups/orders
  cp -a /mnt/backups/orders data && threadkeeper start --data-dir data
`,
    )
    .action(run(async () => (await import('./backup.ts')).runBackup));

  program
    .command('restore')
    .description('download a moment of a continuous backup (ensemble.backup) into a new data directory')
    .argument('<DIR>', 'a new or empty directory')
    .option('--at <TIME>', `the last moment at or before ${MOMENT_HELP}`)
    .option('--from <LOCATION>', 's3://bucket/path or a folder (default: ensemble.backup.to)')
    .option('--config <FILE>', 'the configuration file (default: search for it)')
    .action(run(async () => (await import('./restore.ts')).runRestore));
}

/** Commands that work on data directories, without a running process. */
function declareDirectories(program: Command, run: RunCommand): void {
  program
    .command('purge')
    .description('remove snapshots and transaction logs that recovery no longer needs')
    .argument('<DIR...>', 'a data directory, or the log directory followed by the snapshot directory')
    .option('-n <COUNT>', 'snapshots to keep, at least 3', wholeNumber({ min: 3, max: 1_000_000 }), 3)
    .action(run(async () => (await import('./purge.ts')).runPurge));

  program
    .command('verify')
    .description('check every file of a data directory, and report what is damaged and what to do')
    .argument('<DIR>', 'a data directory that no process uses, or a backup, also s3://bucket/path; opened read-only')
    .option('--at <TIME>', `for a continuous backup: the last moment at or before ${MOMENT_HELP}`)
    .option('--config <FILE>', 'for a bucket: the configuration file with its endpoint (default: search for it)')
    .option('--log-dir <DIR>', 'directory of the transaction logs, if it is a separate one')
    .option('--store-dir <DIR>', 'directory of the stores of keys, if you have set storeDir')
    .option('--json', 'as JSON', false)
    .action(run(async () => (await import('./verify.ts')).runVerify));

  program
    .command('history')
    .description("show past states of a data directory without a server, with the shell's at, diff and blame")
    .argument('<DIR>', 'a data directory, opened read-only')
    .argument('[COMMAND...]', 'at, diff or blame, as in the shell; default: show how far the history goes back')
    .option(
      '--replica <N>',
      'which replica of an ensemble (default: the first)',
      wholeNumber({ min: 0, max: SERVER_ID_MAX }),
    )
    .option('--log-dir <DIR>', 'directory of the transaction logs, if it is a separate one')
    .option('--json', 'as JSON', false)
    // Options after DIR belong to the command.
    .passThroughOptions()
    .action(run(async () => (await import('./history.ts')).runHistory));
}

function declareChecks(program: Command, run: RunCommand): void {
  askingCommand(program, 'status', 'show whether a running threadkeeper is healthy, and what it is doing')
    .argument('[NAME]', 'a pipeline, job or workflow whose details to show')
    .option('--all', 'show all tables, as in a pipe (default in a terminal: a summary)', false)
    .addHelpText('after', '\nIt exits with 0 whenever the process responds, also if that is unhealthy.')
    .action(run(async () => (await import('./status-command.ts')).printStatus));

  program
    .command('doctor')
    .description('check that this machine and configuration can run threadkeeper')
    .argument('[FILE...]', 'an rc file, a zoo.cfg, or the zoo.cfg of each server')
    .option('--json', 'as JSON', false)
    .action(run(async () => (await import('./doctor.ts')).runDoctor));

  program
    .command('warm-cache')
    .description('fill the code cache while you build an image, so that it starts faster')
    .action(run(async () => (await import('./warm-cache.ts')).runWarmCache));

  program
    .command('bench')
    .description('measure reads and writes of a ZooKeeper-compatible server from a Node.js client')
    .option('--server <HOST:PORT,…>', 'the servers', 'localhost:2181')
    .option('--clients <N>', 'sessions for the concurrent measurements', wholeNumber({ min: 1, max: 1000 }), 10)
    .option('--outstanding <N>', 'outstanding requests per session', wholeNumber({ min: 1, max: 10_000 }), 100)
    .option('--seconds <S>', 'seconds per measurement', wholeNumber({ min: 1, max: 3600 }), 3)
    .option('--json', 'as JSON', false)
    .action(run(async () => (await import('./bench.ts')).runBench));

  program
    .command('init')
    .description('create a starter app with a stream, a handler, a job, a workflow and a test')
    .argument('[DIR]', 'target directory', '.')
    .action(run(async () => (await import('./init.ts')).runInit));
}

function declareQuery(program: Command, run: RunCommand): void {
  const time = (text: string) => {
    const ms = parseTimeOrAge(text, wallMs());
    return { ms, text: timeAgo(text, 0) === null ? text : new Date(ms).toISOString() };
  };
  askingCommand(program, 'query', 'run SQL over the topics and tables of a running threadkeeper')
    .usage('[options] [STATEMENT]\n       threadkeeper query [options] --into FILE NAME...')
    .argument('[STATEMENT...]', "one select, in SQLite's dialect; default: list the names and their columns")
    .addOption(new Option('--csv', 'as CSV').conflicts('json'))
    .option('--into <FILE>', 'copy the named topics and tables to a new SQLite file')
    .option('--since <TIME>', 'copy only events whose own time is this or later: a time, or an age (15m, 2h, 1d)', time)
    .option('--until <TIME>', 'copy only events whose own time is before this', time)
    .addHelpText(
      'after',
      `
In a history, --since and --until select windows by their start, and a time without an offset is in the
zone of its days. For events, it is in UTC. Other tables have only their present rows.

Examples:
  threadkeeper query --since 1h "select key, max(data->>'value') from metrics group by key"
  threadkeeper query --csv 'select * from "site/days" order by hits desc limit 10'
  threadkeeper query --into copy.sqlite metrics site/days
`,
    )
    .action(run(async () => (await import('./query/query.ts')).runQuery));
}

function declareDebug(program: Command, run: RunCommand): void {
  const debug = program.command('debug').description('inject faults into a running threadkeeper');
  withProcessOptions(debug.command('kill').description("kill a replica's thread; a new one replaces it"))
    .argument('<REPLICA>', "a replica's number, or leader", readReplica)
    .action(run(async () => (await import('./status-command.ts')).killReplica));
  withProcessOptions(debug.command('freeze').description("block a replica's thread"))
    .argument('<REPLICA>', "a replica's number, or leader", readReplica)
    .argument('<MS>', 'how long, in milliseconds', wholeNumber({ min: 1, max: 3_600_000 }))
    .action(run(async () => (await import('./status-command.ts')).freezeReplica));
}

/** Leaves out the default of flags, which is always off. */
function describeOption(this: Help, option: Option): string {
  return option.isBoolean() ? option.description : Help.prototype.optionDescription.call(this, option);
}

function readReplica(text: string): number | 'leader' {
  const replica = text === 'leader' ? text : wholeNumberIn(text, { min: 0, max: SERVER_ID_MAX });
  if (replica === null) throw new InvalidArgumentError(`expected leader, or a whole number from 0 to ${SERVER_ID_MAX}`);
  return replica;
}

const FILES = 'an rc file, a zoo.cfg, or the zoo.cfg of each server';
const RC_FILE = 'an rc file (default: the file that the process started with)';

function declareConfig(program: Command, run: RunCommand): void {
  const config = program.command('config').description('check the configuration, or change it while threadkeeper runs');
  declareConfigReading(config, run);
  declareConfigChanging(config, run);
}

function declareConfigReading(config: Command, run: RunCommand): void {
  config
    .command('print')
    .description('print the effective configuration')
    .argument('[FILE...]', FILES)
    .option('--origins', 'show where each value comes from', false)
    .action(run(async () => (await import('./config/print.ts')).printConfig));
  withProcessOptions(config.command('lint'), 'optional')
    .description('check a configuration without starting it, and compare it with the running process or its data')
    .argument('[FILE...]', FILES)
    .option('--json', 'as JSON', false)
    .action(run(async () => (await import('./config/lint.ts')).lintConfig));
  askingCommand(config, 'history', 'list the applied configurations, newest first').action(
    run(async () => (await import('./config/running.ts')).printConfigHistory),
  );
}

function declareConfigChanging(config: Command, run: RunCommand): void {
  askingCommand(config, 'plan', 'show what apply would change')
    .argument('[FILE]', RC_FILE)
    .action(run(async () => (await import('./config/running.ts')).planConfig));
  applyingCommand(config, 'apply', 'apply a configuration file to a running threadkeeper')
    .argument('[FILE]', RC_FILE)
    .addHelpText(
      'after',
      [
        '',
        'Unchanged pipelines keep running. If a step fails, all steps are rolled back.',
        'SIGHUP applies the file that the process started with.',
        '',
        'Examples:',
        '  threadkeeper config apply --dry-run',
        '  threadkeeper config apply next.json --comment "raise the concurrency of billing"',
      ].join('\n'),
    )
    .action(run(async () => (await import('./config/running.ts')).applyConfig));
  applyingCommand(config, 'rollback', 'apply an earlier configuration again')
    .argument('<N>', 'its number, from config history', wholeNumber({ min: 1, max: Number.MAX_SAFE_INTEGER }))
    .action(run(async () => (await import('./config/running.ts')).rollBackConfig));
}

function applyingCommand(config: Command, name: string, description: string): Command {
  return askingCommand(config, name, description)
    .option('--dry-run', 'only show the changes', false)
    .option('--comment <TEXT>', 'a reason, shown by config history (at most 500 characters)');
}

const COUNT_MAX = 1_000_000_000;
const BATCH_MAX = 10_000;
const HOUR_MS = 3_600_000;

/** `generate`, `propagate` and `handle`. */
function declareSteps(program: Command, run: RunCommand): void {
  stepCommand(program, 'generate', "print a generator's events, one CloudEvent per line")
    .option(
      '--count <N>',
      'stop after N events (default: when the generator ends)',
      wholeNumber({ min: 0, max: COUNT_MAX }),
    )
    .addHelpText(
      'after',
      `
Examples:
  threadkeeper generate interval --options '{"everyMs":1000}' --count 5
  threadkeeper generate load --count 3 | threadkeeper propagate log --partitions 8 | threadkeeper handle ./my-handler.mjs
`,
    )
    .action(run(async () => (await import('./steps/generate.ts')).generateEvents));
  withEvents(stepCommand(program, 'propagate', 'show where a propagator delivers events: partition, offset, owner'))
    .option('--partitions <N>', "the propagator's option `partitions`", wholeNumber({ min: 1, max: 65_536 }))
    .addOption(new Option('--placement <RULE>', "the propagator's option `placement`").choices(['ring', 'modulo']))
    .option('--replicas <N>', 'number of replicas that own partitions', wholeNumber({ min: 1, max: 254 }), 3)
    .addHelpText(
      'after',
      `
Examples:
  threadkeeper propagate log --partitions 8 --replicas 5 --key k1 '{"total":12}'
  threadkeeper propagate log --partitions 4 --placement modulo 1 2 3 4       owner = (partition mod replicas) + 1
  threadkeeper events tail orders --from start --json | threadkeeper propagate log --partitions 16
`,
    )
    .action(run(async () => (await import('./steps/propagate.ts')).propagateEvents));
  withEvents(stepCommand(program, 'handle', "print a handler's results for events without applying them"))
    .option('--batch <N>', 'events per batch, for batch handlers', wholeNumber({ min: 1, max: BATCH_MAX }), 1)
    .option('--timeout <MS>', 'time limit per batch, in milliseconds', wholeNumber({ min: 1, max: HOUR_MS }), 30_000)
    .addHelpText(
      'after',
      `
The result is not applied, but side effects of the handler, such as HTTP requests or file writes, do happen.
Exit code 1 if an event failed.

Examples:
  threadkeeper handle ./my-handler.mjs '{"total":12}'
  threadkeeper events dlq show billing --json | jq -c '.[].event' | threadkeeper handle ./bill.mjs
`,
    )
    .action(run(async () => (await import('./steps/handle.ts')).handleEvents));
}

function stepCommand(program: Command, name: string, description: string): Command {
  return program
    .command(name)
    .description(description)
    .argument('<USE>', 'a built-in name, a package, or the path of a plugin')
    .option('--options <JSON>', "the plugin's options, as an object", parseOptions)
    .option('--topic <TOPIC>', 'topic name that the plugin sees', 'events')
    .option('--json', 'accepted for consistency: the output is always JSON lines', true);
}

function withEvents(command: Command): Command {
  return command
    .argument('[DATA...]', 'one event each, as JSON: a CloudEvent, a delivery, or its data; default: lines on stdin')
    .option('--key <K>', 'key for events without one')
    .option('--type <T>', 'type for events given as data only', 'event');
}

function parseOptions(text: string): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = parseJson(text);
  } catch (error) {
    throw new InvalidArgumentError(`expected a JSON object: ${messageOf(error)}`);
  }
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return { ...value };
  throw new InvalidArgumentError('expected a JSON object');
}
