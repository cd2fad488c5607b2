/** `threadkeeper events losses`: says what damage may have cost a topic, and accepts that with `--accept`. */

import { stateTopicOf } from '../../../core/events/topics/names.ts';
import type { FoundLoss, LossReport } from '../../events/topics.ts';
import { type AskFlags, printAnswer } from '../base/asking.ts';
import { printable } from '../base/printing.ts';

interface LossFlags extends AskFlags {
  readonly accept: boolean;
  readonly limit: number;
}

export async function printLosses(topic: string, flags: LossFlags): Promise<number> {
  const { accept, limit } = flags;
  const request = { name: accept ? 'events.acceptLosses' : 'events.losses', params: { topic, limit } } as const;
  return await printAnswer(flags, request, (report) => {
    if (report.losses.length === 0) return `${topic} has no loss to accept`;
    const last = accept
      ? 'The loss is accepted: pipelines and backups continue without these records.'
      : `Nothing was changed. Restore a backup, or accept the loss for good: threadkeeper events losses ${topic} --accept`;
    return [...report.losses.flatMap((loss) => lossLines(topic, loss)), '', ...effectLines(report), '', last].join(
      '\n',
    );
  });
}

function lossLines(topic: string, { partition, message, after, before }: FoundLoss): readonly string[] {
  const times = [after === null ? [] : `after ${after}`, before === null ? [] : `before ${before}`].flat();
  return [`${topic}/${partition}: ${message}`, ...(times.length === 0 ? [] : [`  written ${times.join(' and ')}`])];
}

function effectLines({ topic, keys }: LossReport): readonly string[] {
  if (keys === null) return ['Consumers skip these offsets.'];
  const { certain, doubtful, names } = keys;
  const isState = topic.endsWith(stateTopicOf(''));
  return [
    `Keys that are up to date: ${certain}`,
    `Keys that may be out of date, or should be deleted: ${doubtful}`,
    ...names.map((name) => `  ${printable(isState ? describeKey(name) : name)}`),
    ...(doubtful > names.length ? [`  and ${doubtful - names.length} more: raise --limit`] : []),
    'A key that only the lost records had is missing, and cannot be named.',
    ...(isState ? ['Timers and waiting events are kept here too: some may be lost, or run again.'] : []),
  ];
}

/** See core/events/state/record-format.ts. */
function describeKey(name: string): string {
  return name.replace(/^(?:k\/\d+\/|(w)\/(\d+)\/\d+$)/, (_, waiting, partition) =>
    waiting === undefined ? '' : `(a waiting event of partition ${partition})`,
  );
}
