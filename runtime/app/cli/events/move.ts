/** `threadkeeper events move`: copies a topic to Apache Kafka or back, shows its progress, and names the next step. */

import { parseKafkaAddress } from '../../../events/move/kafka-address.ts';
import type { FinishedMove } from '../../../events/move/move-by-address.ts';
import type { MoveProgress, MoveReport } from '../../../events/move/move-topic.ts';
import { type AskFlags, asking, askStream } from '../asking.ts';
import { ExitCode } from '../exit-code.ts';

interface MoveFlags extends AskFlags {
  /** See `parseKafkaAddress`. Either `to` or `from` is set. */
  readonly to?: string;
  readonly from?: string;
}

export async function moveEvents(topic: string, { clientPort, json, to, from }: MoveFlags): Promise<number> {
  const address = to ?? from;
  if (address === undefined) {
    console.error('threadkeeper: expected --to or --from with the address of Kafka');
    return ExitCode.usage;
  }
  return await asking(clientPort, async (client) => {
    const direction = to === undefined ? 'from' : 'to';
    let report: FinishedMove | null = null;
    for await (const piece of askStream(client, 'events.move', { topic, direction, address })) {
      if (piece.type === 'report') report = piece;
      else if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${progressText(piece)}`);
    }
    if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
    if (report === null) throw new Error('the copy ended without a report');
    console.log(
      json
        ? JSON.stringify(report, null, 2)
        : [...reportLines(report), nextStep(topic, address, report, direction)].join('\n'),
    );
    return ExitCode.ok;
  });
}

function progressText({ step, done, of }: MoveProgress): string {
  return `${step} ${done} of ${of} (${of === 0 ? 100 : Math.floor((100 * done) / of)} %)`;
}

function reportLines(report: FinishedMove): string[] {
  const { copied, events, partitions, checksum, from, to, deletedThere, groups, stateTopics } = report;
  return [
    `${copied} events copied from ${from} to ${to}`,
    `${events} events in ${partitions} partitions are the same on both sides, SHA-256 ${checksum}`,
    ...(deletedThere === 0
      ? []
      : [`${deletedThere} events are missing there, because the settings of that topic delete them`]),
    ...groups.map(({ group, problem }) => {
      return problem === null ? `group ${group} continues there` : `group ${group} is unchanged there: ${problem}`;
    }),
    ...stateTopics.map((name) => `also move ${name}, or its pipeline loses its state and waiting events`),
  ];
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
  const { topic: name, options: given } = parseKafkaAddress(address);
  const options = given.sasl?.password === undefined ? given : { ...given, sasl: { ...given.sasl, password: '...' } };
  // Both propagators take the topic's name from the pipeline.
  const there = direction === 'to' ? (name ?? topic) : topic;
  const propagator = direction === 'to' ? { use: 'kafka', options } : { use: 'log', options: { partitions } };
  const written = JSON.stringify({ topic: there, propagator }).slice(1, -1);
  return `last step: write ${written} in the pipelines that use the topic, and restart`;
}
