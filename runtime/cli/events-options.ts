/** The options and help of `threadkeeper events …`. The commands are in events/ and are loaded when called. */

import { type Command, InvalidArgumentError, Option } from 'commander';
import { PHASES } from '../../core/events/entries/run-listing.ts';
import { TOPIC_PARTITIONS_MAX } from '../../core/events/topics/topic-settings.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { parseJsonInput } from '../../core/kit/json-text.ts';
import { parseKafkaAddress } from '../events/moves.ts';
import { wallMs } from '../kit/clock.ts';
import type { ReleaseMode } from '../pipelines/event-path/fates.ts';
import { askingCommand, type RunCommand, withProcessOptions } from './base/client-port.ts';
import { wholeNumber } from './base/start-options.ts';
import { addFilter, FILTER_HELP, PLACE_HELP, parseEventTime, parsePlace, parseTimeOrAge } from './events/arguments.ts';

const PARTITION_MAX = 65_535;
const TAIL_MAX = 1_000_000_000;
/** The number that memory keeps, and the limit for one response. */
const LETTERS_MAX = 1000;
const KEYS_MAX = 100_000;
const DAY_MS = 86_400_000;

/** Adds the commands to a program. */
export function declareEvents(program: Command, run: RunCommand): void {
  const events = program
    .command('events')
    .description('inspect and manage jobs and workflows (events runs), dead letters, pipelines, keys and topics');
  declareReading(events, run);
  declareProduce(events, run);
  declareMove(events, run);
  declareSchemas(events, run);
  declareGroups(events, run);
  declareFlow(events, run);
  declareParked(events, run);
  declareStateReads(events, run);
  declareStateChanges(events, run);
  declareRuns(events, run);
  declareDeadLetters(events, run);
  declareLosses(events, run);
  declareForget(events, run);
  declareErase(events, run);
  declareBackfill(events, run);
  declareReprocess(events, run);
  declareAdvance(events, run);
}

function declareReading(events: Command, run: RunCommand): void {
  askingCommand(events, 'tail', 'print the events of a topic, one per line, without joining a consumer group')
    .argument('<TOPIC>', 'a topic; unless it is a log topic, only --follow works, and shows new events')
    .option('--from <POSITION>', `${PLACE_HELP}; default: the last 10 events`, (text) => parsePlace(text, wallMs()))
    .addOption(
      new Option('--to <POSITION>', 'end before this position; default: the end')
        .argParser((text) => parsePlace(text, wallMs()))
        .conflicts('follow'),
    )
    .option('--key <K>', 'only events with this key')
    .option('--partition <P>', 'only this partition', wholeNumber({ min: 0, max: PARTITION_MAX }))
    .option(
      '-n <N>',
      'the last N events (at most 10000); with --from, at most N',
      wholeNumber({ min: 0, max: TAIL_MAX }),
    )
    .option('-f, --follow', 'keep printing new events', false)
    .addHelpText(
      'after',
      "\nThe times of --from and --to say when an event was stored. To select by an event's own time, use threadkeeper query.",
    )
    .addHelpText(
      ...examples(
        'threadkeeper events tail orders -n 100',
        'threadkeeper events tail orders --key k1 --from 2h --to 1h',
        'threadkeeper events tail orders --from 15m --follow --json | jq .event.data',
        'threadkeeper events tail orders --from 2024-05-01T10:00:00Z --partition 3 -n 1',
      ),
    )
    .action(run(async () => (await import('./events/tail.ts')).tailEvents));
  askingCommand(events, 'topics', 'list topics with their partitions and owners').action(
    run(async () => (await import('./events/topics.ts')).printTopics),
  );
  askingCommand(events, 'grow', 'add partitions to a topic while it is in use; you cannot undo this')
    .argument('<TOPIC>', 'a topic of the event log, or one on Kafka')
    .requiredOption('--partitions <N>', 'the new total', wholeNumber({ min: 1, max: TOPIC_PARTITIONS_MAX }))
    .addHelpText(...examples('threadkeeper events grow orders --partitions 16'))
    .action(run(async () => (await import('./events/topics.ts')).growTopic));
}

function declareSchemas(events: Command, run: RunCommand): void {
  askingCommand(events, 'schemas', 'list the versions in the schema registry').action(
    run(async () => (await import('./events/schemas.ts')).printSchemas),
  );
  askingCommand(events, 'move-schemas', 'copy all schemas, with their ids, to an external schema registry or from one')
    .addOption(new Option('--to <URL>', 'the registry to copy to').conflicts('from'))
    .option('--from <URL>', 'the registry to copy from')
    .addHelpText(...examples('threadkeeper events move-schemas --to https://user:password@registry.example.com'))
    .action(run(async () => (await import('./events/schemas.ts')).moveSchemas));
}

function declareProduce(events: Command, run: RunCommand): void {
  askingCommand(events, 'produce', 'publish events from arguments or from lines on stdin')
    .argument('<TOPIC>', 'a topic of a pipeline or of the event log')
    .argument(
      '[DATA...]',
      'one event each, as JSON: its data, or a CloudEvent (an object with specversion); default: lines on stdin',
    )
    .option('--key <K>', 'key for events without one')
    .option('--type <T>', 'type for events given as data only', 'event')
    .option('--text', 'treat each argument or line as plain text', false)
    .addHelpText(
      ...examples(
        `threadkeeper events produce orders --key k1 '{"total":12}' '{"total":7}'`,
        'threadkeeper generate load --count 1000 | threadkeeper events produce orders',
        'tail -f app.log | threadkeeper events produce lines --text',
      ),
    )
    .action(run(async () => (await import('./events/produce.ts')).produceEvents));
}

function declareMove(events: Command, run: RunCommand): void {
  const address =
    'kafka://HOST:PORT[,HOST:PORT...][/TOPIC], or kafkas:// for TLS; USER:PASSWORD@ before the host, for SASL; at the end ?prefix=TEXT, sasl=MECHANISM, and tokenFile, ca, cert or key=PATH, joined by &';
  askingCommand(
    events,
    'move',
    'move topics and the offsets of their groups to Apache Kafka, or back, and compare both sides',
  )
    .argument('[TOPIC]', 'copy only this topic, and pause nothing')
    .option('--all', 'move every topic, and pause the pipelines until they start with the new propagator', false)
    .addOption(new Option('--to <ADDRESS>', address).argParser(kafkaAddress).conflicts('from'))
    .addOption(new Option('--from <ADDRESS>', 'the address to copy from, in the same form').argParser(kafkaAddress))
    .option('--registry <URL>', 'with --all: copy the schemas to this registry, or from it')
    .option(
      '--partitions <N>',
      'with --all --to: first grow the topics that pipelines read, so that N processes can share them',
      wholeNumber({ min: 1, max: TOPIC_PARTITIONS_MAX }),
    )
    .addOption(
      new Option('--abort', 'give up a move, and continue on the old side').conflicts([
        'to',
        'from',
        'registry',
        'partitions',
      ]),
    )
    .addOption(
      new Option(
        '--split',
        "split a pipeline's state topic on Kafka, so that each process reads only its own operators' state",
      ).conflicts(['to', 'from', 'registry', 'partitions', 'abort']),
    )
    .addHelpText('after', '\nYou can interrupt it and run it again: it skips the events that it has already copied.')
    .addHelpText(
      ...examples(
        'threadkeeper events move --all --to kafka://kafka-1:9092,kafka-2:9092',
        'threadkeeper events move --abort',
        'threadkeeper events move --all --split',
        'threadkeeper events move orders --from kafka://kafka-1:9092',
      ),
    )
    .action(run(async () => (await import('./events/move.ts')).moveEvents));
}

function declareGroups(events: Command, run: RunCommand): void {
  askingCommand(events, 'groups', 'list the consumer groups of a topic')
    .argument('<TOPIC>', 'a topic of the event log')
    .action(run(async () => (await import('./events/topics.ts')).printGroups));
  askingCommand(events, 'offsets', "show a group's offset in each partition")
    .argument('<GROUP>', "a consumer group; a pipeline's group has the pipeline's first name")
    .argument('<TOPIC>', 'a topic of the event log')
    .action(run(async () => (await import('./events/topics.ts')).printOffsets));
  askingCommand(events, 'seek', 'reset the offsets of a group; its unsettled deliveries are discarded')
    .argument('<GROUP>', 'a consumer group; a new one is created at this position')
    .argument('<TOPIC>', 'a topic of the event log')
    .requiredOption('--to <POSITION>', PLACE_HELP, (text) => parsePlace(text, wallMs()))
    .option('--partition <P>', 'only in this partition', wholeNumber({ min: 0, max: PARTITION_MAX }))
    .option('--keep-state', 'go back although the state of the pipeline then counts events twice')
    .addHelpText(
      ...examples(
        'threadkeeper events seek billing orders --to start',
        'threadkeeper events seek billing orders --to 2h',
      ),
    )
    .action(run(async () => (await import('./events/topics.ts')).seekGroup));
  askingCommand(events, 'lag', 'show how many events each pipeline and group still has to handle').action(
    run(async () => (await import('./events/topics.ts')).printLag),
  );
}

function declareFlow(events: Command, run: RunCommand): void {
  pipelineCommand(events, 'pause', 'stop taking new events; running handlers finish').action(
    run(async () => (await import('./events/pipelines.ts')).pausePipeline),
  );
  pipelineCommand(events, 'resume', 'resume a paused or drained pipeline').action(
    run(async () => (await import('./events/pipelines.ts')).resumePipeline),
  );
  pipelineCommand(
    events,
    'drain',
    'stop the generator and wait until all published events are handled; continue with resume',
  )
    .option(
      '--within <MS>',
      'how long to wait, in milliseconds; then exit with code 1',
      wholeNumber({ min: 1, max: DAY_MS }),
      10_000,
    )
    .action(run(async () => (await import('./events/pipelines.ts')).drainPipeline));
}

function declareParked(events: Command, run: RunCommand): void {
  pipelineCommand(events, 'parked', 'list poison events that block others of their key or partition').action(
    run(async () => (await import('./events/pipelines.ts')).printParked),
  );
  pipelineCommand(events, 'release', 'unblock events that wait behind poison events: all of them, or those you choose')
    .option('--key <K>', "only this key; '' for events without a key")
    .option('--partition <P>', 'only this partition', wholeNumber({ min: 0, max: PARTITION_MAX }))
    .addOption(
      new Option('--by <HOW>', 'what to do with the poison event itself')
        .choices(['retry', 'skip', 'dead-letter'] satisfies readonly ReleaseMode[])
        .default('retry'),
    )
    .action(run(async () => (await import('./events/pipelines.ts')).releaseParked));
  pipelineCommand(events, 'cancel', "cancel a key's events that are running or waiting; its timers stay")
    .requiredOption('--key <K>', "their key; '' for an event without a key, with --id")
    .option('--id <ID>', 'only the event with this id')
    .action(run(async () => (await import('./events/pipelines.ts')).cancelEvents));
}

const KEY_PREFIX = ['--prefix <P>', 'only keys that start with P'] as const;
const WHERE = [
  '--where <LABEL[=VALUE]>',
  'only keys with this label; you can repeat it',
  (one: string, earlier: string[] = []) => [...earlier, one],
] as const;

function stateCommand(events: Command, name: string, description: string): Command {
  return askingCommand(events, name, description).argument('<PIPELINE>', 'name of a pipeline whose handler has state');
}

function declareStateReads(events: Command, run: RunCommand): void {
  const ofKeys = (name: string, description: string): Command =>
    stateCommand(events, name, description)
      .option('--key <K>', 'only this key')
      .option('--limit <N>', `at most N, up to ${KEYS_MAX}`, wholeNumber({ min: 1, max: KEYS_MAX }), 100);
  ofKeys('state', "list the committed state of a pipeline's keys, in key order")
    .argument('[KEY]', 'show this key, with what operators hold for it, such as its open windows')
    .option(...KEY_PREFIX)
    .option(...WHERE)
    .option('--after <K>', 'only keys after K, for the next page')
    .option('--history', 'list the result of each window of KEY, from a keep with historyMs')
    .option('--from <TIME>', 'with --history: only windows that start at TIME or later')
    .option('--to <TIME>', 'with --history: only windows that start before TIME')
    .option('--timezone <ZONE>', "with --history: the time zone of a TIME that has none (default: the table's)")
    .option('--reverse', 'with --history: list the latest window first')
    .addHelpText(
      ...examples(
        "threadkeeper events state customers --key ada --json | jq '.[0].state'",
        'threadkeeper events state averages hall',
        'threadkeeper events state site/days shop --history --from 2027-01-01 --to 2027-02-01',
      ),
    )
    .action(run(async () => (await import('./events/state.ts')).printState));
  stateCommand(events, 'count-state', "count a pipeline's keys by the value of a label")
    .requiredOption('--by <LABEL>', 'the name of the label')
    .option(...KEY_PREFIX)
    .action(run(async () => (await import('./events/state.ts')).printCounts));
  stateCommand(events, 'entries', "list a key's entries, in the order of their names")
    .requiredOption('--key <K>', 'the key')
    .option('--prefix <P>', 'only names that start with P')
    .option('--after <NAME>', 'only entries after this one, for the next page')
    .option('--reverse', 'list the last name first')
    .option('--limit <N>', `at most N, up to ${KEYS_MAX}`, wholeNumber({ min: 1, max: KEYS_MAX }), 100)
    .action(run(async () => (await import('./events/state.ts')).printEntries));
  stateCommand(events, 'tasks', "list a key's tasks")
    .requiredOption('--key <K>', 'the key')
    .option('--limit <N>', `at most N, up to ${KEYS_MAX}`, wholeNumber({ min: 1, max: KEYS_MAX }), 100)
    .action(run(async () => (await import('./events/state.ts')).printTasks));
  ofKeys('timers', "list the timers of a pipeline's keys, earliest first").action(
    run(async () => (await import('./events/state.ts')).printTimers),
  );
  askingCommand(events, 'timeline', 'show what happened to a key in all pipelines, oldest first')
    .argument('<KEY>', 'the key')
    .option('--pipeline <NAME>', 'only this pipeline')
    .option('--limit <N>', 'the last N entries, up to 1000', wholeNumber({ min: 1, max: 1000 }), 100)
    .option('--before <CURSOR>', 'only entries before the one with this cursor')
    .action(run(async () => (await import('./events/timeline.ts')).printTimeline));
}

function declareStateChanges(events: Command, run: RunCommand): void {
  const ifState = ['--if-state <JSON>', 'only if this is its state now; null if it has none'] as const;
  stateCommand(events, 'set-state', "change a key's state, timers, entries, labels or tasks, in order with its events")
    .argument('[STATE]', 'the new state as JSON; without it, the state stays')
    .requiredOption('--key <K>', 'the key')
    .option('--timers <JSON>', 'timers to set or cancel, as a handler returns them')
    .option('--entries <JSON>', 'entries to set or delete; null deletes all')
    .option('--labels <JSON>', 'labels that replace all of its labels')
    .option('--tasks <JSON>', 'tasks to start or abort, as a handler returns them')
    .option(...ifState)
    .addHelpText(...examples(`threadkeeper events set-state carts --key ada '["tea"]' --timers '{"idle":null}'`))
    .action(run(async () => (await import('./events/set-state.ts')).setState));
  stateCommand(events, 'delete-state', "delete a key's state, entries and labels, and cancel its timers")
    .requiredOption('--key <K>', 'the key')
    .option(...ifState)
    .action(run(async () => (await import('./events/set-state.ts')).deleteState));
  stateCommand(
    events,
    'export-state',
    "print a pipeline's keys with their state, timers, entries and labels, as JSON lines",
  )
    .option(...KEY_PREFIX)
    .option(...WHERE)
    .addHelpText(...examples('threadkeeper events export-state carts > carts.jsonl'))
    .action(run(async () => (await import('./events/state.ts')).exportState));
  stateCommand(events, 'import-state', 'set keys from JSON lines on stdin, as export-state prints them')
    .addHelpText(...examples('threadkeeper events import-state carts < carts.jsonl'))
    .action(run(async () => (await import('./events/set-state.ts')).importState));
}

function declareRuns(events: Command, run: RunCommand): void {
  const runs = events.command('runs').description('inspect and manage the runs of a workflow or job');
  const ofRuns = (name: string, description: string): Command =>
    runsCommand(runs, name, description).option('--prefix <P>', 'only runs whose key starts with P');
  const statuses = ['running', 'held', 'failed', 'done', 'cancelled', 'not-started'];
  const problems = 'only runs that need attention: not those of a workflow whose run itself threw a NonRetryableError';
  ofRuns('list', 'list runs in key order, with what each waits for or why it is held or has failed')
    .addOption(new Option('--status <STATUS>', 'only runs with this status').choices(statuses))
    .addOption(new Option('--phase <PHASE>', 'only runs in this phase').choices(PHASES))
    .option('--problems', problems)
    .option('--reverse', 'in descending order of keys, so generated keys come newest first')
    .option('--stack', 'also print the stacks of their errors')
    .option('--after <K>', 'only keys after K, for the next page')
    .option('--limit <N>', `at most N, up to ${KEYS_MAX}`, wholeNumber({ min: 1, max: KEYS_MAX }), 100)
    .addHelpText(...examples('threadkeeper events runs list orders --status failed'))
    .action(run(async () => (await import('./events/runs.ts')).printRuns));
  ofRuns('count', 'count runs by status or phase')
    .addOption(new Option('--by <WHAT>', 'what to count by (default: status)').choices(['status', 'phase']))
    .action(run(async () => (await import('./events/runs.ts')).countRuns));
  ofRuns('retry', 'continue held runs and failed jobs')
    .addOption(
      new Option('--key <K>', 'only this run; it may also be in a backoff').conflicts([
        'phase',
        'prefix',
        'problems',
        'all',
      ]),
    )
    .option('--problems', problems)
    .addOption(
      new Option('--phase <PHASE>', 'only runs in this phase; delayed ends the backoffs of jobs').choices(PHASES),
    )
    .option('--all', 'all of those')
    .option(
      '--with-version <N>',
      'first give open runs this version, if their steps fit',
      wholeNumber({ min: 1, max: Number.MAX_SAFE_INTEGER }),
    )
    .addHelpText(...examples('threadkeeper events runs retry orders --prefix acme/'))
    .action(run(async () => (await import('./events/runs.ts')).retryRuns));
  ofRuns('cancel', 'stop runs and undo their steps; without --key, it shows their count and asks first')
    .addOption(new Option('--key <K>', 'only this run').conflicts(['prefix', 'status', 'phase', 'all']))
    .addOption(new Option('--status <STATUS>', 'only runs with this status').choices(['running', 'held', 'failed']))
    .addOption(new Option('--phase <PHASE>', 'only runs in this phase').choices(PHASES))
    .option('--keep-running', 'spare the jobs and runs that are running')
    .option('--no-undo', 'undo no steps')
    .option('--all', 'all runs that have not ended')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(...examples('threadkeeper events runs cancel orders --prefix acme/ --status held'))
    .action(run(async () => (await import('./events/runs.ts')).cancelRuns));
  ofRuns('remove', 'delete ended runs now; without --key, it shows their count and asks first')
    .addOption(new Option('--key <K>', 'only this run').conflicts(['prefix', 'status', 'all']))
    .addOption(new Option('--status <STATUS>', 'only runs with this status').choices(['done', 'failed', 'cancelled']))
    .option('--all', 'all runs that have ended')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(...examples('threadkeeper events runs remove mail --status failed'))
    .action(run(async () => (await import('./events/runs.ts')).removeRuns));
  ofRuns('upgrade', 'label the runs of data format 6, so that status, the metrics and the web page count them').action(
    run(async () => (await import('./events/old-runs.ts')).upgradeRuns),
  );
  declareRunCalls(runs, run);
  declareRunCheck(runs, run);
}

function declareRunCheck(runs: Command, run: RunCommand): void {
  withProcessOptions(runs.command('check'), 'optional')
    .description('before a deploy, replay open runs with new code; exits with 1 if it would hold any')
    .argument('<FILE>', 'a module that calls defineApp, or exports workflows')
    .option('--json', 'as JSON', false)
    .addHelpText(...examples('threadkeeper events runs check dist/app.js'))
    .action(run(async () => (await import('./events/check-runs.ts')).checkRuns));
}

function declareRunCalls(runs: Command, run: RunCommand): void {
  const ofEvent = (name: string, description: string): Command =>
    runsCommand(runs, name, description)
      .option('--data <JSON>', 'its data', jsonData)
      .option('--id <ID>', 'a repeat with the same id counts once');
  ofEvent('start', 'start a job or a run, unless its key has one')
    .option('--key <K>', 'its key (default: a new one)')
    .option('--replace', "replace the key's ended run")
    .addHelpText(...examples(`threadkeeper events runs start mail --data '{"to":"ada"}'`))
    .action(run(async () => (await import('./events/one-run.ts')).startRun));
  runsCommand(runs, 'get', 'print a run as JSON, with its steps and its result')
    .requiredOption('--key <K>', 'key of the run')
    .action(run(async () => (await import('./events/one-run.ts')).printRun));
  ofEvent('send', "store an event for a run's waitFor")
    .requiredOption('--key <K>', 'key of the run')
    .requiredOption('--type <TYPE>', 'type of the event')
    .action(run(async () => (await import('./events/one-run.ts')).sendToRun));
  runsCommand(runs, 'pause', 'let no job or step begin; starts, cancels and reads continue').action(
    run(async () => (await import('./events/runs.ts')).pauseRuns),
  );
  runsCommand(runs, 'resume', 'end a pause').action(
    run(async () => (await import('./events/pipelines.ts')).resumePipeline),
  );
}

function pipelineCommand(parent: Command, name: string, description: string): Command {
  return askingCommand(parent, name, description).argument('<PIPELINE>', 'name of a pipeline');
}

function runsCommand(runs: Command, name: string, description: string): Command {
  return askingCommand(runs, name, description).argument(
    '<PIPELINE>',
    'name of a pipeline whose handler is a job or a workflow',
  );
}

function jsonData(text: string): { readonly data: unknown } {
  try {
    return { data: parseJsonInput(text) };
  } catch (error) {
    throw new InvalidArgumentError(`expected JSON: ${messageOf(error)}`);
  }
}

function declareDeadLetters(events: Command, run: RunCommand): void {
  const dlq = events
    .command('dlq')
    .description(
      "inspect, redrive and discard dead letters: from the pipeline's dead-letter topic, or the last 1000 kept in memory",
    );
  lettersOf(dlq, 'list', 'list dead letters that were not redriven, one per line').action(
    run(async () => (await import('./events/dead-letters.ts')).listLetters),
  );
  lettersOf(dlq, 'show', 'print complete dead letters as JSON').action(
    run(async () => (await import('./events/dead-letters.ts')).showLetters),
  );
  filtered(dlq, 'redrive', 'publish dead letters again')
    .option('--limit <N>', 'at most N', wholeNumber({ min: 1, max: TAIL_MAX }))
    .option('--dry-run', 'only count them', false)
    .option('--rate <N>', 'events per second (default: no limit)', positive)
    .option('--to <TOPIC>', 'topic of a pipeline (default: the topic that the event came from)')
    .addHelpText(
      ...examples(
        'threadkeeper events dlq redrive billing --dry-run',
        'threadkeeper events dlq redrive billing --filter cause=timeout --filter since=2024-05-01T00:00:00Z --rate 50',
      ),
    )
    .action(run(async () => (await import('./events/dead-letters.ts')).redriveLetters));
  filtered(dlq, 'discard', 'give up on dead letters for good; it shows their count and asks first')
    .option('--limit <N>', 'at most N', wholeNumber({ min: 1, max: TAIL_MAX }))
    .option('--dry-run', 'only count them', false)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .addHelpText(...examples('threadkeeper events dlq discard billing --filter until=2024-05-01T00:00:00Z'))
    .action(run(async () => (await import('./events/dead-letters.ts')).discardLetters));
}

function declareLosses(events: Command, run: RunCommand): void {
  askingCommand(events, 'losses', 'read a whole topic, and show what damaged files have cost it')
    .argument('<TOPIC>', "a topic of the event log; a pipeline's state is in PIPELINE.state")
    .option('--accept', 'give up on the lost records for good, so that pipelines and backups continue', false)
    .option('--limit <N>', 'name at most N keys, up to 10000', wholeNumber({ min: 0, max: 10_000 }), 100)
    .addHelpText(
      ...examples('threadkeeper events losses carts.state', 'threadkeeper events losses carts.state --accept'),
    )
    .action(run(async () => (await import('./events/losses.ts')).printLosses));
}

function declareForget(events: Command, run: RunCommand): void {
  withProcessOptions(events.command('forget'), 'optional')
    .description('show what a removed pipeline has left, and delete it; also works while no process runs')
    .argument('<PIPELINE>', 'name of a pipeline that the configuration no longer has')
    .option('--config <FILE>', 'the configuration; default: the one that start would find')
    .option('--dry-run', 'only show it', false)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .option('--json', 'as JSON', false)
    .action(run(async () => (await import('./events/forget.ts')).forgetPipeline));
}

function declareBackfill(events: Command, run: RunCommand): void {
  askingCommand(events, 'backfill', "compute a stream's tables again while they stay readable; Ctrl-C cancels it")
    .argument('<TABLE|STREAM>', 'a table such as site/countries, or a stream for all its tables')
    .option(
      '--from <TIME>',
      'only replace the windows that begin at this event time (2026-05-01T00:00Z) or age (7d), or later',
      (text) => parseTimeOrAge(text, wallMs()),
    )
    .option('--skip-failed', 'skip the events and results that fail; default: the first one ends the backfill', false)
    .option('--dry-run', 'only show what it would replace, read and call', false)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .addHelpText(
      ...examples('threadkeeper events backfill site/countries', 'threadkeeper events backfill site --from 6d'),
    )
    .action(run(async () => (await import('./events/backfill.ts')).backfillTables));
}

function declareReprocess(events: Command, run: RunCommand): void {
  askingCommand(events, 'reprocess', 'delete the state of a pipeline, and compute its results again')
    .argument('<PIPELINE>', 'a pipeline on log or kafka')
    .option('--from <POSITION>', `${PLACE_HELP}; default: the first event`, (text) => parsePlace(text, wallMs()))
    .option('--downstream', 'also compute the later pipelines with state again')
    .option('--no-downstream', 'let them keep their state, although it may count the results twice')
    .option('--count-late', 'close no window until all stored events are read, so that late and imported ones count')
    .option('--dry-run', 'only show what it would delete and repeat', false)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .addHelpText(...examples('threadkeeper events reprocess totals', 'threadkeeper events reprocess totals --from 24h'))
    .action(run(async () => (await import('./events/reprocess.ts')).reprocessPipeline));
}

function declareAdvance(events: Command, run: RunCommand): void {
  askingCommand(events, 'advance', 'say that no earlier event will come, and close the windows up to that time')
    .argument('<PIPELINE>', 'a pipeline with a window or a join')
    .requiredOption('--to <TIME>', 'a time such as 2026-05-01T00:00Z, or now', (text) => parseEventTime(text, wallMs()))
    .option('--dry-run', 'only show what it would close', false)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .addHelpText(...examples('threadkeeper events advance hourly --to 2026-05-01T00:00Z'))
    .action(run(async () => (await import('./events/advance.ts')).advancePipeline));
}

function declareErase(events: Command, run: RunCommand): void {
  const more = (name: string, names: readonly string[] = []): readonly string[] => [...names, name];
  askingCommand(events, 'erase', 'show what is stored under keys, and remove it from all files')
    .argument('[KEY...]', 'the keys; one erase of many costs about as much as an erase of one; default: from stdin')
    .option('--prefix <TEXT>', 'all keys that begin with this, such as acme/ for a tenant', more)
    .option('--file <FILE>', 'read keys from a file, or - for stdin: one per line, a table, or JSON')
    .option('--column <NAME>', 'the column of a table, or the field of JSON objects, that has the keys')
    .option('--pipeline <NAME>', 'only this pipeline and the topic that it reads; repeatable; default: all', more)
    .option('--topic <NAME>', 'also this topic; repeatable; default: the outputs that have the same keys', more)
    .option('--no-topic', 'none of the outputs')
    .option('--dry-run', 'only show it', false)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .action(run(async () => (await import('./events/erase.ts')).eraseKeys));
}

function lettersOf(dlq: Command, name: string, description: string): Command {
  return filtered(dlq, name, description).option(
    '--limit <N>',
    'at most N, up to 1000',
    wholeNumber({ min: 1, max: LETTERS_MAX }),
    100,
  );
}

function filtered(dlq: Command, name: string, description: string): Command {
  return pipelineCommand(dlq, name, description).addOption(
    new Option('--filter <FIELD=VALUE>', `${FILTER_HELP}; repeat it to combine filters`)
      .argParser(addFilter)
      .default({}, 'all dead letters'),
  );
}

function examples(...lines: readonly string[]): ['after', string] {
  return ['after', `\nExamples:\n${lines.map((line) => `  ${line}\n`).join('')}`];
}

/** Checks the address and returns it unchanged. */
function kafkaAddress(text: string): string {
  try {
    parseKafkaAddress(text);
    return text;
  } catch (error) {
    throw new InvalidArgumentError(messageOf(error));
  }
}

function positive(text: string): number {
  const value = Number(text);
  if (/^\d+(\.\d+)?$/.test(text) && value > 0) return value;
  throw new InvalidArgumentError('expected a number above 0');
}
