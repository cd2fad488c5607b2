/** `threadkeeper events move`: moves topics to Apache Kafka or back, shows its progress, and names the next step. */

import { stateTopicOf } from '../../../core/events/topics/names.ts';
import type { AllMoved } from '../../app/services/move/move-commands.ts';
import type { FinishedMove, MoveProgress, MoveReport, MoveRequest } from '../../events/moves.ts';
import { parseKafkaAddress } from '../../events/moves.ts';
import { type AskFlags, ask, asking, askStream } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { formatTable } from '../base/printing.ts';

interface MoveFlags extends AskFlags {
  /** See `parseKafkaAddress`. Either `to` or `from` is set. */
  readonly to?: string;
  readonly from?: string;
  readonly all: boolean;
  readonly abort?: boolean;
  readonly split?: boolean;
  readonly registry?: string;
  readonly partitions?: number;
}

const SPLIT_HINT =
  'every process reads the state of all operators, until you run "threadkeeper events move --all --split" after the restart';
const KEEPS_HANDLED =
  'keepHandledMs, which jobs have by default, does not apply on Kafka: remove it if you have set it. To delete old events, set retention.ms on the cluster';

export async function moveEvents(topic: string | undefined, flags: MoveFlags): Promise<number> {
  const { clientPort, json, to, from, registry, partitions } = flags;
  const fault = usageFault(topic, flags);
  if (fault !== null) {
    console.error(`threadkeeper: ${fault}`);
    return ExitCode.usage;
  }
  const print = (report: unknown, lines: readonly string[]): number => {
    console.log(json ? JSON.stringify(report, null, 2) : lines.join('\n'));
    return ExitCode.ok;
  };
  const move = { direction: to === undefined ? 'from' : 'to', address: to ?? from ?? '' } as const;
  return await asking(clientPort, async (client) => {
    if (flags.abort === true) {
      const topics = await ask(client, 'events.abortMove');
      const nothing = 'no move is waiting for a restart; to undo a finished one, move the other way';
      return print({ topics }, [topics.length === 0 ? nothing : `back on the old side: ${topics.join(', ')}`]);
    }
    if (flags.split === true) {
      const topics = await ask(client, 'events.split', { topic });
      const lines = topics.map((one) => `${one.topic} is split for the ${one.partitions} partitions of ${one.input}`);
      return print(
        { topics },
        lines.length === 0 ? ['no pipeline of this process has operators with state on Kafka'] : lines,
      );
    }
    if (topic === undefined) {
      const moved = await lastOf<AllMoved>(askStream(client, 'events.moveAll', { ...move, registry, partitions }));
      return print(moved, allLines(moved, move));
    }
    const report = await lastOf<FinishedMove>(askStream(client, 'events.move', { topic, ...move }));
    const room =
      to !== undefined && report.groups.length > 0
        ? [roomLine({ ...report, topic: parseKafkaAddress(to).topic ?? topic })]
        : [];
    const history = to === undefined ? [] : historyLines([{ topic }]);
    return print(report, [
      ...reportLines(report),
      ...room,
      ...history,
      nextStep(topic, move.address, report, move.direction),
    ]);
  });
}

function usageFault(
  topic: string | undefined,
  { all, abort, split, to, from, registry, partitions }: MoveFlags,
): string | null {
  if (abort === true) return topic === undefined ? null : 'expected no topic with --abort';
  if (all === (topic !== undefined)) return 'expected either --all or a topic';
  if (split === true) return null;
  if ((to ?? from) === undefined) return 'expected --to or --from with the address of Kafka';
  if (partitions !== undefined && !(all && to !== undefined)) return 'expected --all and --to with --partitions';
  if (registry === undefined) return null;
  if (!all) return 'expected --all with --registry; events move-schemas copies only schemas';
  const isUrl = /^https?:\/\//i.test(registry) && URL.canParse(registry);
  return isUrl ? null : 'expected the URL of a schema registry, such as http://localhost:8081';
}

/** Shows the progress, and returns the report after it. */
async function lastOf<Report extends FinishedMove | AllMoved>(
  pieces: AsyncIterable<MoveProgress | Report>,
): Promise<Report> {
  let report: Report | null = null;
  for await (const piece of pieces) {
    if (piece.type !== 'progress') report = piece;
    else if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${progressText(piece)}`);
  }
  if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
  if (report === null) throw new Error('the copy ended without a report');
  return report;
}

function allLines(
  { topics, read = [], hasChangeLogs, schemas, schemasHere, origin, keys }: AllMoved,
  { direction, address }: Omit<MoveRequest, 'topic'>,
): readonly string[] {
  if (topics.length === 0) return [`no topic is left to move ${direction} Kafka`];
  const rows = topics.map(({ topic, events, copied, groups }) => {
    const moved = groups.flatMap(({ group, problem }) => (problem === null ? group : []));
    return [topic, String(events), String(copied), moved.join(', ') || '-'];
  });
  const notes = topics.flatMap(({ topic, groups, deletedThere, erasedThere, isConfigured, keepHandledMs }) => [
    ...(keepHandledMs === undefined ? [] : [`${topic}: ${KEEPS_HANDLED}`]),
    ...groups.flatMap(({ group, problem }) =>
      problem === null ? [] : `${topic}: group ${group} has not moved: ${problem}`,
    ),
    ...missedLines(groups).map((line) => `${topic}: ${line}`),
    ...(deletedThere === 0 ? [] : [`${topic}: the settings of the copy have deleted ${deletedThere} events`]),
    ...(erasedThere === undefined ? [] : [`${topic}: ${erasedLine(erasedThere)}`]),
    ...(isConfigured
      ? []
      : [`${topic} is not in the configuration: give its clients the new address, or add it to topics`]),
  ]);
  if (schemas !== null) notes.push(`${schemas.versions} versions of schemas have the same ids in both registries`);
  else if (schemasHere > 0)
    notes.push(`${schemasHere} versions of schemas stay in the ensemble's registry, and still apply`);
  if (direction === 'to')
    notes.push(...topics.filter(({ topic }) => read.includes(topic)).map(roomLine), ...historyLines(topics));
  if (direction === 'to' && hasChangeLogs === true) notes.push(SPLIT_HINT);
  const value = JSON.stringify(direction === 'to' ? kafkaPropagator(address) : 'log');
  const names = keys.map((key) => (key === 'propagator' ? '"propagator"' : key)).join(', ') || '"propagator"';
  return [
    formatTable(['topic', 'same on both sides', 'copied now', 'groups'], rows),
    ...notes,
    'the old side is paused and refuses new events; events move --abort returns to it',
    `last step: in ${origin}, set ${names} to ${value}, and restart`,
  ];
}

function historyLines(moved: readonly { readonly topic: string }[]): readonly string[] {
  const names = moved.map(({ topic }) => topic).filter((topic) => topic.endsWith(stateTopicOf('')));
  if (names.length === 0) return [];
  return [
    `a restore needs the history of ${names.join(', ')}, which Kafka may compact within hours: if you back up this data directory, set min.compaction.lag.ms and max.compaction.lag.ms there to the age of your oldest backup`,
  ];
}

function erasedLine(count: number): string {
  return `${count} events were not copied back, because an erase has removed them here`;
}

function roomLine({ topic, partitions }: { readonly topic: string; readonly partitions: number }): string {
  const room =
    partitions === 1
      ? '1 partition, so it can feed only 1 process'
      : `${partitions} partitions, so it can feed up to ${partitions} processes`;
  return `${topic} has ${room}; for more, run "threadkeeper events grow ${topic} --partitions N" after the restart`;
}

function kafkaPropagator(address: string) {
  const { options: given } = parseKafkaAddress(address);
  const options = given.sasl?.password === undefined ? given : { ...given, sasl: { ...given.sasl, password: '...' } };
  return { use: 'kafka', options };
}

function progressText({ step, done, of, topic }: MoveProgress & { readonly topic?: string }): string {
  return `${topic === undefined ? '' : `${topic}: `}${step} ${done} of ${of} (${of === 0 ? 100 : Math.floor((100 * done) / of)} %)`;
}

function reportLines(report: FinishedMove): string[] {
  const { copied, events, partitions, checksum, from, to, deletedThere, groups, stateTopics } = report;
  return [
    `${copied} events copied from ${from} to ${to}`,
    `${events} events in ${partitions} partitions are the same on both sides, SHA-256 ${checksum}`,
    ...(deletedThere === 0
      ? []
      : [`${deletedThere} events are missing there, because the settings of that topic delete them`]),
    ...(report.erasedThere === undefined ? [] : [erasedLine(report.erasedThere)]),
    ...groups.map(({ group, problem }) => {
      return problem === null ? `group ${group} continues there` : `group ${group} is unchanged there: ${problem}`;
    }),
    ...missedLines(groups),
    ...(report.keepHandledMs === undefined ? [] : [KEEPS_HANDLED]),
    ...stateTopics.map((name) => `also move ${name}, or its pipeline loses its state and waiting events`),
  ];
}

function missedLines(groups: FinishedMove['groups']): string[] {
  return groups.flatMap(({ group, hasMissed }) =>
    hasMissed ? `retention has removed events before group ${group} read them` : [],
  );
}

function nextStep(
  topic: string,
  address: string,
  { behind, partitions }: MoveReport,
  direction: 'to' | 'from',
): string {
  if (behind > 0) {
    return `next: ${behind} events were published meanwhile; stop the publishers of the topic and repeat this command`;
  }
  const { topic: name } = parseKafkaAddress(address);
  // Both propagators take the topic's name from the pipeline.
  const there = direction === 'to' ? (name ?? topic) : topic;
  const propagator = direction === 'to' ? kafkaPropagator(address) : { use: 'log', options: { partitions } };
  const written = JSON.stringify({ topic: there, propagator }).slice(1, -1);
  return `last step: write ${written} in the pipelines that use the topic, and restart`;
}
