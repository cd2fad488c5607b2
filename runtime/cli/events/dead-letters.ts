/** `threadkeeper events dlq`: lists the dead letters of a pipeline, and publishes them again or discards them. */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import type { RedriveFilter } from '../../../core/events/results/redrive.ts';
import { countText } from '../../../core/kit/findings/finding.ts';
import type { LettersReport } from '../../app/api/requests/letter-requests.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { type AskFlags, ask, asking, askStream, printAnswer } from '../base/asking.ts';
import { confirm } from '../base/confirm.ts';
import { ExitCode } from '../base/exit-code.ts';
import { explainNoChange, formatTable, printable } from '../base/printing.ts';

/** Longer causes are cut at a terminal, and only there. */
const CAUSE_WIDTH = 80;
const HEADS = ['time', 'place', 'id', 'type', 'key', 'attempts', 'plugin', 'cause'];

interface LetterFlags extends AskFlags {
  readonly filter: RedriveFilter;
  readonly limit: number;
}

interface RedriveFlags extends AskFlags {
  readonly filter: RedriveFilter;
  readonly limit?: number;
  readonly dryRun: boolean;
  /** Events per second. */
  readonly rate?: number;
  readonly to?: string;
}

interface DiscardFlags extends Omit<RedriveFlags, 'rate' | 'to'> {
  readonly yes: boolean;
}

/** Prints a table. */
export async function listLetters(pipeline: string, { clientPort, json, filter, limit }: LetterFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const { report, letters } = await readLetters(client, { pipeline, filter, limit });
    if (json) console.log(JSON.stringify({ ...report, letters }, null, 2));
    else console.log([formatTable(HEADS, letters.map(rowOf)), summaryOf(report, letters.length)].join('\n'));
    return ExitCode.ok;
  });
}

/** Prints whole dead letters as JSON. */
export async function showLetters(pipeline: string, { clientPort, json, filter, limit }: LetterFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const { report, letters } = await readLetters(client, { pipeline, filter, limit });
    if (letters.length === 0) throw new Error(`pipeline ${pipeline} has no such dead letter: ${summaryOf(report, 0)}`);
    // A program gets one document, a person one for each letter.
    if (json) console.log(JSON.stringify(letters, null, 2));
    else for (const letter of letters) console.log(JSON.stringify(letter, null, 2));
    if (report.matched > letters.length) console.error(`threadkeeper: ${summaryOf(report, letters.length)}`);
    return ExitCode.ok;
  });
}

export async function redriveLetters(pipeline: string, flags: RedriveFlags): Promise<number> {
  const { filter, limit, dryRun, rate: perSecond, to } = flags;
  const params = { pipeline, filter, dryRun, perSecond, limit, to };
  return await printAnswer(flags, { name: 'letters.redrive', params }, (report) => {
    const { examined, matched, redriven, unfit, warnings = [] } = report;
    for (const text of warnings) console.error(`warning: ${text}`);
    warnIfIncomplete(report);
    if (matched === 0 && !dryRun) explainNoChange(whyNoMatch(pipeline, examined));
    const unfitText =
      unfit === 0
        ? ''
        : `, ${unfit} stay because their event or topic no longer exists, or the target cannot take them`;
    const done = dryRun ? `${matched - unfit} would be redriven` : `${redriven} redriven`;
    return `${examined} examined, ${matched} match, ${done}${unfitText}`;
  });
}

/** Counts them, and asks. It discards no more than it has counted, also if others come meanwhile. */
export async function discardLetters(pipeline: string, flags: DiscardFlags): Promise<number> {
  const { filter, limit = Infinity, dryRun, yes, json } = flags;
  return await asking(flags.clientPort, async (client) => {
    const { report: found } = await readLetters(client, { pipeline, filter, limit: 1 });
    const count = Math.min(limit, found.matched);
    const question = `Discard ${countText(count, 'dead letter')} of ${pipeline}? You cannot redrive them afterwards.`;
    const isWanted = count > 0 && !dryRun && (yes || (await confirm(question)));
    const done = isWanted ? await ask(client, 'letters.discard', { pipeline, filter, limit: count }) : null;
    warnIfIncomplete(done ?? found);
    const report = { from: found.from, examined: found.examined, matched: count, discarded: done?.redriven ?? 0 };
    const outcome = dryRun ? `${count} would be discarded` : `${report.discarded} discarded`;
    console.log(json ? JSON.stringify(report, null, 2) : `${found.examined} examined, ${count} match, ${outcome}`);
    if (isWanted || dryRun) return ExitCode.ok;
    explainNoChange(count === 0 ? whyNoMatch(pipeline, found.examined) : 'answer yes, or add --yes', flags);
    return count === 0 ? ExitCode.ok : ExitCode.failure;
  });
}

function warnIfIncomplete({ incomplete }: { readonly incomplete?: string }): void {
  if (incomplete !== undefined) console.error(`warning: ${incomplete}`);
}

function whyNoMatch(pipeline: string, examined: number): string {
  return examined === 0 ? `${pipeline} has no dead letters` : 'no dead letter matches the filter';
}

interface LettersQuery {
  readonly pipeline: string;
  readonly filter: RedriveFilter;
  readonly limit: number;
}

async function readLetters(client: AdminClient, query: LettersQuery) {
  const letters: DeadLetter[] = [];
  let report: LettersReport | null = null;
  for await (const piece of askStream(client, 'letters.list', { ...query })) {
    if (piece.type === 'letter') letters.push(piece.letter);
    else if (piece.type === 'report') report = piece;
  }
  if (report === null) throw new Error('the answer has dead letters but no summary');
  return { report, letters };
}

function rowOf({ topic, partition, offset, event, attempts, time, cause }: DeadLetter): readonly string[] {
  const attributes: Readonly<Record<string, unknown>> = typeof event === 'object' && event !== null ? { ...event } : {};
  const { id, type, partitionkey } = attributes;
  const place = partition === null || offset === null ? topic : `${topic}/${partition}:${offset}`;
  const shown = [id, type, partitionkey].map((value) => (typeof value === 'string' ? value : '-'));
  const isCut = process.stdout.isTTY && cause.message.length > CAUSE_WIDTH;
  const why = isCut ? `${cause.message.slice(0, CAUSE_WIDTH - 1)}…` : cause.message;
  return [time, place, ...shown, String(attempts), cause.plugin, why].map(printable);
}

/** How many there are, where they come from, and how many are shown. */
function summaryOf({ from, examined, matched, since, keptMax, incomplete }: LettersReport, shown: number): string {
  const cut = matched > shown ? `, shown: the first ${shown}` : '';
  if (from === 'topic')
    return `${matched} of ${examined} dead letters in the topic match${cut}; redriven ones do not count${incomplete === undefined ? '' : `\nwarning: ${incomplete}`}`;
  const forgotten = since > keptMax ? `, of which memory keeps the last ${keptMax}` : '';
  return `${matched} of ${examined} dead letters in memory match${cut}; ${since} since the start${forgotten}`;
}
