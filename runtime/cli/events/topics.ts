/** `threadkeeper events topics`, `grow`, `groups`, `offsets`, `seek` and `lag`: topics, their consumer groups, and the groups' positions. */

import type { TopicReport } from '../../app/api/requests/event-requests.ts';
import type { GroupSummary, StartPosition } from '../../events/topics.ts';
import { type AskFlags, ask, asking, printAnswer } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { explainNoChange, formatTable } from '../base/printing.ts';

const TOPIC_HEADS = ['topic', 'kept', 'partitions', 'events', 'owners', 'published here'];

interface SeekFlags extends AskFlags {
  readonly to: StartPosition;
  readonly partition?: number;
  readonly keepState?: boolean;
}

export async function printTopics(flags: AskFlags): Promise<number> {
  return await printAnswer(flags, { name: 'events.topics' }, (topics) =>
    formatTable(TOPIC_HEADS, topics.map(formatTopic)),
  );
}

function formatTopic({ topic, log, flow, count, movedTo }: TopicReport): readonly string[] {
  const here = flow === null ? '-' : String(flow.published);
  if (log === null)
    return [topic, movedTo === undefined ? 'not in the log' : `moved to ${movedTo}`, '-', '-', '-', here];
  const { partitions } = log;
  const events = count === null ? '-' : `${count.isExact ? '' : '~'}${count.events}`;
  const owners = partitions.map(({ owner }) => owner ?? '-').join(',');
  return [topic, 'log', String(partitions.length), events, owners, here];
}

export async function growTopic(topic: string, flags: AskFlags & { readonly partitions: number }): Promise<number> {
  const { partitions } = flags;
  const done = `topic ${topic} has ${partitions} partitions: set "partitions": ${partitions} in the configuration for the next start`;
  return await asking(flags.clientPort, async (client) => {
    // If the process refuses this, the change itself has the better message.
    const before = flags.json ? [] : await ask(client, 'events.topics').catch(() => []);
    const grown = await ask(client, 'events.grow', { topic, partitions });
    console.log(flags.json ? JSON.stringify(grown, null, 2) : done);
    if (before.some((one) => one.topic === topic && one.log?.partitions.length === partitions))
      explainNoChange(`${topic} already had ${partitions} partitions`);
    return ExitCode.ok;
  });
}

export async function printGroups(topic: string, flags: AskFlags): Promise<number> {
  return await printAnswer(flags, { name: 'events.groups', params: { topic } }, (groups) => {
    const rows = groups.map(({ group, members, generation, lag }) => [
      group,
      ...[members, generation, lag].map(String),
    ]);
    return formatTable(['group', 'members', 'generation', 'lag'], rows);
  });
}

export async function printOffsets(group: string, topic: string, { clientPort, json }: AskFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const groups = await ask(client, 'events.groups', { topic });
    const found = groups.find((one) => one.group === group);
    if (found === undefined) {
      const known = groups.map((one) => one.group).join(', ') || 'none';
      throw new RangeError(`topic ${topic} has no group ${group} (groups: ${known})`);
    }
    console.log(json ? JSON.stringify(found, null, 2) : formatOffsets(found));
    return ExitCode.ok;
  });
}

/** Sets where a group continues. Its members continue there immediately. */
export async function seekGroup(
  group: string,
  topic: string,
  { to, partition, keepState, ...flags }: SeekFlags,
): Promise<number> {
  const offsetsOf = ({ partitions }: GroupSummary) => partitions.map(({ offset }) => offset).join();
  return await asking(flags.clientPort, async (client) => {
    const before = flags.json ? [] : await ask(client, 'events.groups', { topic }).catch(() => []);
    const moved = await ask(client, 'events.seek', { group, topic, to, partition, keepState });
    if (!flags.json) for (const text of moved.warnings ?? []) console.error(`warning: ${text}`);
    console.log(flags.json ? JSON.stringify(moved, null, 2) : formatOffsets(moved));
    // After any other seek, the members may be back at the end already.
    const isSettled = to === 'end' || moved.members === 0 || moved.lag > 0;
    if (isSettled && before.some((one) => one.group === moved.group && offsetsOf(one) === offsetsOf(moved)))
      explainNoChange(`${group} was already there`);
    return ExitCode.ok;
  });
}

export async function printLag(flags: AskFlags): Promise<number> {
  return await printAnswer(flags, { name: 'events.lag' }, (lags) => {
    const rows = lags.map(({ group, topic, isPipeline, pipeline = '', members, lag }) => {
      return [
        group,
        isPipeline ? `pipeline ${pipeline}`.trim() : 'group',
        topic,
        String(members ?? '-'),
        String(lag ?? '-'),
      ];
    });
    const merges = lags.flatMap(({ group, pipeline = group, unmerged = [] }) => {
      const inputs = unmerged.flatMap(({ topic, waiting }) => (waiting > 0 ? `${waiting} in ${topic}` : []));
      return inputs.length === 0 ? [] : `${pipeline} has not merged yet: ${inputs.join(', ')}`;
    });
    return [formatTable(['group', 'of', 'topic', 'members', 'lag'], rows), ...merges].join('\n');
  });
}

function formatOffsets({ partitions }: GroupSummary): string {
  const rows = partitions.map(({ partition, offset, lag }) => [partition, offset, lag].map(String));
  return formatTable(['partition', 'offset', 'lag'], rows);
}
