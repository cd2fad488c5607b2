/** Each kind of finding, the most urgent first. `npm run manual` makes docs/appendix/findings.md from this table. */

export interface FindingKind {
  readonly level: 'bad' | 'warn';
  readonly label: string;
  readonly means: string;
  /** `PIPELINE` stands for the pipeline's name. */
  readonly advice: string;
  /** In a line of text, this follows the pipeline's name. */
  readonly lead?: string;
  /** Most findings leave `/readyz` alone, because keeping clients away would not help. */
  readonly failsReadiness?: true;
  /** What its alert is about, if not a pipeline or a consumer. Findings with the same subject share one alert. */
  readonly subject?: 'the process' | 'the disk' | 'the backup' | 'a plugin';
}

const FIND_THE_WAIT =
  'Find what that call waits for, such as a lock, a connection or a service, and free it. Or restart its process, and the calls run again.';
const LIST_FAILED = 'See why with `threadkeeper events runs list PIPELINE --status failed --stack`.';
const REDRIVE =
  'See why with `threadkeeper events dlq show PIPELINE`. Fix the cause and run `threadkeeper events dlq redrive PIPELINE`, or discard them.';
const KEEP_UP =
  "Resume or speed up the pipeline, and raise the topic's retention, such as `retentionMs`, or `retention.ms` on Kafka.";

/** Advice that depends on the kind of work. */
export const ADVICE = {
  stalledConsumer: `${FIND_THE_WAIT} A consumer has no timeout, so give its requests one.`,
  failingConsumer: (seek: string) =>
    `Fix the cause, and restart its process unless it subscribes again by itself. To skip its partition up to and including this event, first ${seek}.`,
  goneConsumer: (seek: string) => `Start the process that consumes. If you no longer need the group, ${seek}.`,
  slowConsumer: 'Raise the `concurrency` of `consume`, or run it in more processes.',
  longCalls: 'Its calls take unusually long, but are within their `timeoutMs`. If they hang, restart the process.',
  failedRuns: `${LIST_FAILED} Fix the cause, and run \`threadkeeper events runs retry PIPELINE --phase failed\`.`,
  failedVersionedRuns: `${LIST_FAILED} Fix the cause, and start new runs with new keys. A workflow's failed run is final.`,
  deadLetters: REDRIVE,
  timedDeadLetters: (steps: Steps) =>
    `${REDRIVE} If its window has closed, a redriven event is late, and stays a dead letter: count it with ${lateCommandOf(steps)}.`,
  setAside: (steps: Steps) =>
    `See why with \`threadkeeper events dlq show PIPELINE\`. To count late values, run ${lateCommandOf(steps)}. Redrive the others once you have fixed their cause, or discard them.`,
  heldDeploy:
    'This does not end by itself. Deploy the change that the message names, take the deploy back, or run `threadkeeper events reprocess PIPELINE`.',
  slowMerge:
    'Its `merge` is behind. If a pipeline that writes to its inputs has a backlog, fix that. Otherwise split the inputs among several pipelines, because a merge runs in one process.',
  removedEvents: `${KEEP_UP} To repair its results, publish those events again from their source. Other readers of the topic get them too.`,
  removedTimedEvents: `${KEEP_UP} To repair its results, publish all that the topic no longer has again from its source, and run \`threadkeeper events reprocess PIPELINE --from start --count-late\`. Other readers of the topic get those events too.`,
  countLate: (steps: Steps) => `Then run ${lateCommandOf(steps)}, which counts the events that were discarded.`,
  lateInMemory:
    'Its topic is in memory, so nothing can count the discarded events. With the propagator `log`, a reprocess can.',
  skipped: 'The log has the errors. Fix the cause, and publish the skipped events again.',
};

type Steps = readonly { readonly kind: string }[] | undefined;

/** A reprocess would empty the tables meanwhile, and emit everything again. */
function lateCommandOf(steps: Steps): string {
  const has = (wanted: string): boolean => steps?.some(({ kind }) => kind === wanted) === true;
  const reprocess = '`threadkeeper events reprocess PIPELINE --count-late`';
  if (!has('keep')) return reprocess;
  return `\`threadkeeper events backfill PIPELINE\`${has('to') ? ` for its tables (${reprocess} also emits its results again)` : ''}`;
}

/** Alerts select by these codes, so never rename one. */
export const FINDING_KINDS = {
  'crash-loop': {
    level: 'bad',
    label: 'Crash loop',
    means: 'The worker or its `ownThread` has started after a crash three times in 15 minutes.',
    advice:
      'Look in the log for an uncaught exception, a lack of memory, a kill or `process.exit()`, and deploy a fix. An orderly restart ends this finding, and so do 15 minutes without a crash.',
    subject: 'the process',
  },
  'no-worker': {
    level: 'bad',
    label: 'No worker',
    means: 'No process runs the pipelines, so new work is only stored.',
    advice: 'Start the worker. If it has ended, its log says why.',
    failsReadiness: true,
    subject: 'the process',
  },
  'old-release': {
    level: 'bad',
    label: 'Old release',
    means: 'A worker that was frozen or cut off during an upgrade has come back. It can commit nothing.',
    advice: 'Stop that process. The others then take its partitions over.',
    subject: 'the process',
  },
  'main-thread-blocked': {
    level: 'bad',
    label: 'Main thread blocked',
    means: 'The main thread has not responded for 30 seconds, so no work starts or ends.',
    advice:
      'Restart the process, and look for an endless loop or a synchronous call. With the option `file`, a job or handler runs on worker threads.',
    failsReadiness: true,
    subject: 'the process',
  },
  'no-quorum': {
    level: 'bad',
    label: 'No quorum',
    means: 'Too many replicas are down or hang, so nothing can be committed.',
    advice: "Read the replicas' errors in the log. If they hang, check the disk, kill the process and start it again.",
    failsReadiness: true,
    subject: 'the process',
  },
  'table-stopped': {
    level: 'bad',
    label: 'Table stopped',
    means: 'A SQL table cannot follow its source, so queries that read it fail.',
    advice: 'Fix the cause. The table then continues by itself.',
  },
  'no-handler': {
    level: 'bad',
    label: 'No handler',
    means: 'Work waits for a job, workflow or handler that no worker has.',
    advice:
      'Deploy a worker that has it. To discard the work of one that you have removed, run `threadkeeper events forget PIPELINE`.',
  },
  'attempts-failing': {
    level: 'bad',
    label: 'Attempts failing',
    means:
      'Five or more attempts in a row have failed, and not all for the same job or event. Each step of a workflow counts by itself.',
    advice: 'Check the service that it calls, and your last deploy. The log has the stack.',
  },
  'work-failing': {
    level: 'bad',
    label: 'Work failing',
    means: 'Nine in ten of the latest jobs, runs or events have failed for good, and at least five.',
    advice: 'Check what they have in common, such as a password or your last deploy.',
  },
  'schedule-held-up': {
    level: 'bad',
    label: 'Schedule held up',
    means: 'A scheduled job has been running or retrying while its schedule came due twice.',
    advice:
      'Fix the cause, and cancel or retry that job. If it can hang, lower its `timeoutMs`. If it needs this long, schedule it less often.',
  },
  'generator-failing': {
    level: 'bad',
    label: 'Generator failing',
    means: 'The generator creates no events, and keeps trying.',
    advice: 'Fix its source. It then continues by itself.',
    lead: ': its generator is failing',
    failsReadiness: true,
  },
  'generator-ended': {
    level: 'bad',
    label: 'Generator ended',
    means: 'A generator with `quietMs` has returned or completed.',
    advice: 'Restart the process. To reconnect by itself, a generator has to throw, and needs `restart: true`.',
  },
  'source-failed': {
    level: 'bad',
    label: 'Stalled',
    means: 'The generator has failed for good, or the topic cannot be read.',
    advice:
      'Fix the cause. Reads resume by themselves. A generator starts again after a restart, or a change of its configuration.',
    lead: ' is not moving (source-failed)',
    failsReadiness: true,
  },
  'target-away': {
    level: 'bad',
    label: 'Stalled',
    means: 'The handler throws `UnavailableError`, an operator throws it on a result, or no thread can load it.',
    advice: 'Restore the service that it calls, or its files. The events wait, and lose no attempts.',
    lead: ' is not moving (target-away)',
  },
  'commit-waits': {
    level: 'bad',
    label: 'Stalled',
    means: 'A write is blocked, or has taken 5 seconds.',
    advice: 'Check the ensemble, the brokers and the disk.',
    lead: ' is not moving (commit-waits)',
  },
  'no-room': {
    level: 'bad',
    label: 'Stalled',
    means: 'Waiting events fill `inFlightMax`, so no new ones are read.',
    advice: 'Raise `stateMiB` or `inFlightMax`, or release parked events.',
    lead: ' is not moving (no-room)',
    failsReadiness: true,
  },
  'internal-error': {
    level: 'bad',
    label: 'Stalled',
    means: 'Threadkeeper has found a bug in itself, and has halted the pipeline before it could commit more.',
    advice: 'Restart the process, which continues from the last commit. Report the bug, with the stack from the log.',
    lead: ' is not moving (internal-error)',
    failsReadiness: true,
  },
  'partition-blocked': {
    level: 'bad',
    label: 'Blocked',
    means: "An event has failed under `onPoison: 'stop'`, and blocks its partition.",
    advice:
      'Find it with `threadkeeper events parked PIPELINE`. Fix the cause, and run `threadkeeper events release PIPELINE`.',
  },
  'letters-wait': {
    level: 'bad',
    label: 'Dead letters wait',
    means: 'The topic for dead letters cannot be created or written, so failed events block their keys.',
    advice:
      "Create the topic and let the app write it, and the events continue. If it needs a limited retention, also declare it in `topics`. To drop failed events instead, set `onPoison: 'skip'`.",
  },
  'consumer-failing': {
    level: 'bad',
    label: 'Consumer failing',
    means: 'An event has failed in `consume`, and holds up its group.',
    advice: ADVICE.failingConsumer('move the group with `threadkeeper events seek`'),
  },
  'topic-unwritable': {
    level: 'bad',
    label: 'Cannot write',
    means: 'Writes to a topic wait, as when a broker refuses them.',
    advice: 'Check the brokers, and your rights to the topic.',
  },
  'no-schema': {
    level: 'bad',
    label: 'No schema',
    means: "A topic's events wait for the schema registry.",
    advice: 'Restore the registry, or correct its address and login.',
  },
  'disk-full': {
    level: 'bad',
    label: 'Events refused',
    means: "Only the disk's reserve is left, so new events are refused.",
    advice: 'Free up space, or enlarge the disk.',
    subject: 'the process',
  },
  'partition-stopped': {
    level: 'bad',
    label: 'Partition stopped',
    means: "A partition's files cannot be opened.",
    advice: 'Do what the message says, or restore a backup. `threadkeeper verify` checks all files.',
  },
  'records-lost': {
    level: 'bad',
    label: 'Records lost',
    means: 'Damage has made some records unreadable.',
    advice: 'Restore a backup, or see and accept the loss with `threadkeeper events losses TOPIC`.',
  },
  'state-damaged': {
    level: 'bad',
    label: 'State damaged',
    means: 'Damage keeps a pipeline from its state.',
    advice: 'Restore a backup, or do what the message says.',
    failsReadiness: true,
  },
  'not-connected': {
    level: 'bad',
    label: 'Not connected',
    means: 'The external ensemble is unreachable.',
    advice: 'Check the servers in `connect`, and the network. The process resumes by itself.',
    failsReadiness: true,
    subject: 'the process',
  },
  'plugin-failing': {
    level: 'bad',
    label: 'Plugin failing',
    means: 'A plugin reports `failing`, or its hook `health` throws.',
    advice: 'Fix what the plugin reports.',
    subject: 'a plugin',
  },
  'lacks-past': {
    level: 'warn',
    label: 'Table lacks the past',
    means:
      'A deploy has added a table or changed its steps, and its backfill cannot start by itself. Or a new stream reads a topic that no longer has its first events. Its values are partial, and keys may be missing.',
    advice: 'Fix the cause that it names, or accept it and run `threadkeeper events backfill PIPELINE`.',
  },
  'backfill-unfinished': {
    level: 'warn',
    label: 'Backfill unfinished',
    means:
      'A crash or a fault has interrupted a backfill while it switched. Each key has its old value or its new one.',
    advice:
      'The worker repeats it by itself. If its log says that it cannot, run `threadkeeper events backfill PIPELINE`.',
  },
  'retention-loss': {
    level: 'warn',
    label: 'Events removed unread',
    means:
      'Retention has removed events that the pipeline or its `merge` had not read. This lasts for a day, or until a reprocess or a restart.',
    advice: `${ADVICE.removedEvents} A window that has closed needs \`threadkeeper events reprocess PIPELINE --from start --count-late\`.`,
  },
  stalled: {
    level: 'warn',
    label: 'Calls hang',
    means:
      'Work waits, and no call has ended for 3 minutes and for ten times the longest recent call. A call within a `timeoutMs` that you have set does not count.',
    advice: `${FIND_THE_WAIT} A \`timeoutMs\` and the call's \`signal\` end such waits.`,
  },
  'generator-quiet': {
    level: 'warn',
    label: 'Generator quiet',
    means: 'A generator has given no event for its `quietMs`.',
    advice:
      'Check that its source has events. If it has, the generator hangs: restart the process. If such gaps are usual, raise `quietMs`.',
  },
  'consumer-gone': {
    level: 'warn',
    label: 'Consumer gone',
    means: 'A group of `consume` has had no member for 5 minutes, and its lag has grown.',
    advice: ADVICE.goneConsumer('run `threadkeeper events seek GROUP TOPIC --to end`'),
  },
  'thread-died': {
    level: 'warn',
    label: 'Thread died',
    means: "With `ownThread`, the app's thread has died in the last 15 minutes, and a new one has replaced it.",
    advice:
      'Look in the log for an uncaught exception, a full heap or a call of `process.exit()`. Work that was running may have run twice.',
  },
  'held-runs': {
    level: 'warn',
    label: 'Held runs',
    means: 'Runs wait for your decision.',
    advice:
      'See why with `threadkeeper events runs list PIPELINE --status held --stack`. Fix the cause and run `threadkeeper events runs retry PIPELINE --phase held`, or cancel them.',
  },
  'runs-failed': {
    level: 'warn',
    label: 'Recent failures',
    means: "Jobs or runs have failed for good in the last 15 minutes. A run that fails on purpose doesn't count.",
    advice: `${ADVICE.failedRuns} A workflow's failed run is final, so start a new one.`,
  },
  retrying: {
    level: 'warn',
    label: 'Retrying',
    means:
      'Work waits for a retry, and no attempt has succeeded for 10 seconds, or its target is unavailable. A single failure counts for only 2 minutes.',
    advice: 'Check the service that it calls, and the data of the work that fails.',
  },
  backlog: {
    level: 'warn',
    label: 'Backlog',
    means: 'Due work has waited for over a minute. With the time that it still needs, that makes 15 minutes or more.',
    advice: 'Raise `concurrency` if the work waits for I/O, or `threads` if it computes. Also check its limits.',
  },
  paused: {
    level: 'warn',
    label: 'Paused',
    means: 'A pause or a drain has held up due work or a schedule for 5 minutes.',
    advice: 'Resume it on the web page, or with `threadkeeper events resume PIPELINE`.',
  },
  'dead-letters': {
    level: 'warn',
    label: 'Dead letters',
    means: 'Events have failed for good, and are neither redriven nor discarded.',
    advice: ADVICE.timedDeadLetters([{ kind: 'keep' }, { kind: 'to' }]),
  },
  parked: {
    level: 'warn',
    label: 'Parked',
    means: "Events have failed under `onPoison: 'park'`, and block their keys.",
    advice:
      'Find them with `threadkeeper events parked PIPELINE`. Fix the cause, and run `threadkeeper events release PIPELINE`.',
  },
  'problem-keys': {
    level: 'warn',
    label: 'Keys with problems',
    means: 'Your handler has given keys the label `problem`.',
    advice: 'List them with `threadkeeper events state PIPELINE --where problem`.',
  },
  'timers-late': {
    level: 'warn',
    label: 'Timers late',
    means: "A handler's timers are over 30 seconds late.",
    advice: 'Fix the cause in the message. If the handler is too slow, raise its `concurrency`.',
  },
  loading: {
    level: 'warn',
    label: 'Stalled',
    means:
      "Reading the pipeline's state fails, or has taken 5 seconds. Or a deploy has made the state of a stream unclear, and the finding says how to continue.",
    advice: 'Wait until the state is loaded, or fix the error.',
    lead: ' is not moving (loading)',
  },
  suspects: {
    level: 'warn',
    label: 'Stalled',
    means: 'After crashes, leftover work runs one at a time, or waits for the backup.',
    advice: 'Wait. Work that keeps ending the process fails at the seventh crash.',
    lead: ' is not moving (suspects)',
  },
  'low-memory': {
    level: 'warn',
    label: 'Low on memory',
    means: 'Fewer calls start than `concurrency` allows, for lack of memory.',
    advice: 'Give the process more memory, or make your events and state smaller.',
  },
  'state-near-limit': {
    level: 'warn',
    label: 'State near its limit',
    means:
      'State that cannot move to the disk nears the limit of the heap, or `stateMiB`. Events that add to it will then fail.',
    advice:
      'Use the propagator `log` or `kafka`, and store only plain JSON. Or keep less, or raise the limit that the message names.',
  },
  'partitions-wait': {
    level: 'warn',
    label: 'Waiting for partitions',
    means: 'A process is loading its keys or the state of its operators, or waits for work that has to end first.',
    advice: 'Wait. If it lasts, look for a call that ignores its `signal`.',
  },
  'no-read-ahead': {
    level: 'warn',
    label: 'Not reading ahead',
    means: 'Tenants and priorities wait in the order of the topic.',
    advice: 'Raise the limit that the message names.',
  },
  'limiter-paused': {
    level: 'warn',
    label: 'Limiter paused',
    means: 'An `UnavailableError` has paused all calls of a limiter.',
    advice: 'Restore the service behind it, or lower its rate.',
  },
  'limiter-missing': {
    level: 'warn',
    label: 'Limiter missing',
    means: 'Stored work names a limiter that was removed.',
    advice: 'Add the limiter to your configuration again.',
  },
  discards: {
    level: 'warn',
    label: 'Events discarded',
    means:
      "An operator has discarded more than a hundredth of its pipeline's events in the last five to ten minutes. Fewer than ten late events don't count.",
    advice:
      'Follow the advice for its cause. Such events are dead letters, unless you have set the option `discarded`.',
  },
  'split-state': {
    level: 'warn',
    label: 'Split state',
    means:
      "Within the last hour, keys have changed their partition without the open state of the pipeline's operators.",
    advice:
      'Add up the two results that each such window emits, and publish the rows of a `lookup` again. Next time, stop your Kafka producers, and add partitions with `threadkeeper events grow`.',
  },
  'input-waits': {
    level: 'warn',
    label: 'Waiting for input',
    means:
      'A `merge`, a `window`, a `join` or an operator with `idleMs` has waited for a minute for a pipeline or a source that may still bring earlier events.',
    advice: 'Resume or repair the pipeline that it names. To continue without a source, drain its pipeline.',
  },
  'generator-degraded': {
    level: 'warn',
    label: 'Generator degraded',
    means: 'The generator reports a problem, but still creates events.',
    advice: 'Check its source.',
    lead: ': its generator is degraded',
  },
  'consumer-held-up': {
    level: 'warn',
    label: 'Consumer held up',
    means: "A consumer's work on one event has taken 10 seconds, and ten times as long as its recent slow calls.",
    advice: 'If the work hangs, restart its process.',
  },
  'disk-low': {
    level: 'warn',
    label: 'Disk low',
    means: 'The disk is running out.',
    advice: 'Free up space, or enlarge the disk.',
    subject: 'the disk',
  },
  'backup-failing': {
    level: 'warn',
    label: 'Backup failing',
    means: "The continuous backup's last attempt has failed.",
    advice: 'Fix the error. The backup then catches up by itself.',
    subject: 'the backup',
  },
  'backup-late': {
    level: 'warn',
    label: 'Backup late',
    means: 'The continuous backup is over 30 seconds overdue.',
    advice: 'Check the speed of its location, and of the network.',
    subject: 'the backup',
  },
  'replica-down': {
    level: 'warn',
    label: 'Replica down',
    means: 'Some replicas are not serving, but the others have a quorum.',
    advice: 'A replica catches up by itself. If it does not, the log says why.',
    subject: 'the process',
  },
  'process-silent': {
    level: 'warn',
    label: 'No response',
    means: 'Another process that shares the pipelines does not respond.',
    advice: 'Look at that process. If its main thread is blocked, restart it.',
  },
  'old-configuration': {
    level: 'warn',
    label: 'Old configuration',
    means: 'A process could not apply the latest configuration.',
    advice: 'Fix the error, or roll the configuration back.',
  },
  'left-behind': {
    level: 'warn',
    label: 'Left behind',
    means: 'A removed or changed pipeline has left data, or its old topic still gets events.',
    advice: 'Bring the pipeline back, or run `threadkeeper events forget PIPELINE`.',
  },
  'statement-overdue': {
    level: 'warn',
    label: 'Statement overdue',
    means:
      'A SQL statement has passed its `timeoutMs`. It keeps a thread busy, and holds up erases and the exit of the process.',
    advice: 'Correct the statement, or give it an index or a summary. If it does not end, restart the process.',
  },
  'invalid-rows': {
    level: 'warn',
    label: 'Invalid rows',
    means: 'A SQL table has NULL in place of values that do not fit their columns.',
    advice: "Select the rows `where invalid is not null`. Then correct their values, or the column's type.",
  },
  'invalid-znode': {
    level: 'warn',
    label: 'Invalid znode',
    means: "A reader's schema refuses a znode's value.",
    advice: 'Set a valid value.',
  },
  'plugin-degraded': {
    level: 'warn',
    label: 'Plugin degraded',
    means:
      'A plugin reports `degraded`, its async `apply` has failed, it has tapped a hook too late, or one of its subscriptions has recently failed or may have missed events.',
    advice: 'Fix what the plugin reports.',
    subject: 'a plugin',
  },
} satisfies Record<string, FindingKind>;

export type FindingCode = keyof typeof FINDING_KINDS;
