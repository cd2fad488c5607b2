/** What the manual promises of operators, `merge` and `reprocess`. No fault excuses anything here. */

import { ERASED, type Graph, lastPipelinesOf, type StoredEvent, type StreamEvent, type StreamSurvey } from './graph.ts';
import { acknowledged, type History, type Rules, timeOf } from './history.ts';
import { computePlainly } from './plain-streams.ts';

const DIFFERENCES_SHOWN = 3;

function surveysOf({ surveys }: History) {
  return surveys.flatMap(({ streams, began, ended }) => (streams ? { ...streams, began, ended } : []));
}

/** Equal events have equal texts. */
function textOf({ key, timeMs, data }: StreamEvent): string {
  const sorted = (_: string, value: unknown) =>
    typeof value === 'object' && value !== null ? Object.fromEntries(Object.entries(value).sort()) : value;
  return `${new Date(timeMs).toJSON()} ${key} ${JSON.stringify(data, sorted)}`;
}

/** Each of `others` cancels out one event. */
function without(events: readonly StreamEvent[], others: readonly StreamEvent[]): string[] {
  const left = events.map(textOf);
  for (const text of others.map(textOf)) if (left.includes(text)) left.splice(left.indexOf(text), 1);
  return left.sort();
}

function listOf(texts: readonly string[]): string {
  return `${texts.length}, such as\n  ${texts.slice(0, DIFFERENCES_SHOWN).join('\n  ')}`;
}

function kept<Event extends StreamEvent>(events: readonly Event[] = []): Event[] {
  return events.filter(({ key }) => !key.startsWith(ERASED));
}

/** The log names the first event of each cause that an operator discards. A pipeline's later names begin with its first one. */
export function wrongDiscardsIn({ warnings }: History, { sources }: Graph): string[] {
  const mayBeLate = (text: string): boolean =>
    text.includes('(late)') && sources.some((one) => one.hasStragglers && text.startsWith(`[${one.topic}`));
  return warnings.map(({ text }) => text).filter((text) => text.includes('discards events') && !mayBeLate(text));
}

function roundsIn(events: readonly StoredEvent[]): string[] {
  return [...new Set(events.map(({ round }) => round))].sort();
}

/** For each last topic: the due results that its newest round lacks, and those of any round that are false or repeated. */
export function compareResults({ graph, topics, dueBeforeMs }: StreamSurvey) {
  const computed = computePlainly(graph, topics);
  return lastPipelinesOf(graph).map(({ to: topic }) => {
    const [all, stored] = [kept(computed[topic]), kept(topics[topic])];
    const rounds = roundsIn(stored).map((round) => stored.filter((one) => one.round === round));
    const due = all.filter(({ timeMs }) => timeMs < dueBeforeMs);
    return { topic, missing: without(due, rounds.at(-1) ?? []), wrong: rounds.flatMap((own) => without(own, all)) };
  });
}

export const STREAM_RULES: Rules = {
  *'a source has each acknowledged event once'(history) {
    for (const { graph, topics, ended } of surveysOf(history))
      for (const { topic } of graph.sources) {
        const stored = topics[topic] ?? [];
        const numbers = stored.map(({ data }) => Number(data.seq));
        for (const feed of acknowledged(history, 'feed', { key: topic }).filter(({ began }) => began < ended))
          for (let seq = feed.given.first; seq <= feed.given.last; seq += 1)
            if (!numbers.includes(seq)) yield `${topic} lacks event ${seq}, which was published ${timeOf(feed)}`;
        for (const [at, seq] of numbers.entries())
          if (numbers.indexOf(seq) < at) yield `${topic} has event ${seq} twice`;
      }
  },

  *'no event of a stream is discarded, or becomes a dead letter'(history) {
    const [survey] = surveysOf(history);
    if (survey === undefined) return;
    yield* wrongDiscardsIn(history, survey.graph);
    for (const { pipeline, cause } of history.surveys.flatMap(({ letters }) => letters)) yield `${pipeline}: ${cause}`;
  },

  *'the results of a stream equal a plain computation'(history) {
    for (const survey of surveysOf(history))
      for (const { topic, missing, wrong } of compareResults(survey))
        if (missing.length + wrong.length > 0)
          yield `${topic} ${timeOf(survey)} lacks ${listOf(missing)}\nand must not have ${listOf(wrong)}`;
  },

  *'a reprocess gives all results again'(history) {
    for (const survey of surveysOf(history))
      for (const call of acknowledged(history, 'reprocess').filter(({ ended }) => ended < survey.began)) {
        const stored = kept(survey.topics[call.key]);
        if (roundsIn(stored).join() === '' && stored.some(({ timeMs }) => timeMs < survey.dueBeforeMs))
          yield `${call.key} has no new results, though ${call.pipeline} was reprocessed ${timeOf(call)}`;
      }
  },
};
