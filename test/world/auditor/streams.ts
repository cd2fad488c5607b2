/** What the manual promises of operators, definitions, `merge` and `reprocess`. No fault excuses anything here. */

import {
  complaintOf,
  type Definition,
  ERASED,
  type Graph,
  isDeletion,
  type KeptView,
  keepersOf,
  lastPipelinesOf,
  markOf,
  type StoredEvent,
  type StreamEvent,
  type StreamSurvey,
} from './graph.ts';
import { acknowledged, type History, possible, type Rules, timeOf } from './history.ts';
import { computePlainly } from './plain-streams.ts';

const DIFFERENCES_SHOWN = 3;

function surveysOf({ surveys }: History) {
  return surveys.flatMap(({ streams, letters, began, ended }) =>
    streams ? { ...streams, letters, began, ended } : [],
  );
}

/** Equal events have equal texts. */
function textOf({ key, timeMs, data }: StreamEvent): string {
  return `${new Date(timeMs).toJSON()} ${key} ${jsonOf(data)}`;
}

function jsonOf(data: StreamEvent['data'] | undefined): string {
  const sorted = (_: string, value: unknown) =>
    typeof value === 'object' && value !== null ? Object.fromEntries(Object.entries(value).sort()) : value;
  return JSON.stringify(data, sorted) ?? 'nothing';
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

function kept<Event extends Pick<StreamEvent, 'key'>>(events: readonly Event[] = []): Event[] {
  return events.filter(({ key }) => !key.startsWith(ERASED));
}

/** The log names the first event of each cause that an operator discards. A pipeline's later names begin with its first one. */
export function wrongDiscardsIn({ warnings }: History, { sources }: Graph): string[] {
  const mayBeLate = (text: string): boolean =>
    /discards events (\(late\)|that are later still)/.test(text) &&
    sources.some((one) => one.hasStragglers && text.startsWith(`[${one.topic}`));
  return warnings.map(({ text }) => text).filter((text) => text.includes('discards events') && !mayBeLate(text));
}

function roundsIn(events: readonly StoredEvent[]): string[] {
  return [...new Set(events.map(({ round }) => round))].sort();
}

/** For each last topic: the due results that its newest round lacks, and those of any round that are false or repeated. */
export function compareResults({ graph, topics, dueBeforeMs }: StreamSurvey) {
  const computed = computePlainly(graph, topics).topics;
  return lastPipelinesOf(graph).map(({ to: topic }) => {
    const [all, stored] = [kept(computed[topic]), kept(topics[topic])];
    const rounds = roundsIn(stored).map((round) => stored.filter((one) => one.round === round));
    const due = all.filter(({ timeMs }) => timeMs < dueBeforeMs);
    return { topic, missing: without(due, rounds.at(-1) ?? []), wrong: rounds.flatMap((own) => without(own, all)) };
  });
}

/** What `keep` may hold for a key: its latest result. That may be later than those that are due or stored. */
function keepableOf({ keep, stages }: Definition, results: readonly StreamEvent[], reachedMs: number): string[] {
  // The manual gives no order for the pairs of one time.
  const hasOrder = !stages.some(({ type }) => type === 'join');
  const isReplaced = (one: StreamEvent, at: number): boolean =>
    one.timeMs < reachedMs || (hasOrder && results.slice(at + 1).some(({ timeMs }) => timeMs === one.timeMs));
  const latest = results.filter((one, at) => !isReplaced(one, at));
  const values = latest.map(({ data }) => (keep === 'results-and-deletions' && isDeletion(data) ? undefined : data));
  return [...values, ...(reachedMs === -Infinity ? [undefined] : [])].map(jsonOf);
}

function* faultsOfView(
  view: KeptView,
  definition: Definition,
  all: readonly StreamEvent[],
  certain: readonly StreamEvent[],
) {
  const name = `${view.reader} of ${view.pipeline}`;
  const keys = new Set([...all.map(({ key }) => key), ...Object.keys(view.values)]);
  for (const key of [...keys].filter((one) => !one.startsWith(ERASED))) {
    const isOwn = (one: StreamEvent): boolean => one.key === key;
    const reachedMs = Math.max(...certain.filter(isOwn).map(({ timeMs }) => timeMs));
    const [found, right] = [jsonOf(view.values[key]), keepableOf(definition, all.filter(isOwn), reachedMs)];
    if (!right.includes(found)) yield `${name} has ${found} for ${key}, and not ${right.join(' or ')}`;
  }
  const results = new Set(all.map(({ key, data }) => key + jsonOf(data)));
  for (const { key, data } of kept(view.earlier))
    if (!results.has(key + jsonOf(data))) yield `${name} has emitted ${jsonOf(data)} for ${key}, which is no result`;
}

export function wrongKeptValuesIn({ graph, topics, dueBeforeMs, views }: StreamSurvey): string[] {
  const computed = computePlainly(graph, topics).topics;
  return keepersOf(graph).flatMap((definition) => {
    const [all, stored] = [kept(computed[definition.to]), kept(topics[definition.to])];
    const newest = roundsIn(stored).at(-1);
    const certain = [
      ...all.filter(({ timeMs }) => timeMs < dueBeforeMs),
      ...stored.filter(({ round }) => round === newest),
    ];
    const own = views.filter(({ pipeline }) => pipeline === definition.name);
    return own.flatMap((view) => [...faultsOfView(view, definition, all, certain)]);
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

  *'no event of a stream is discarded'(history) {
    const [survey] = surveysOf(history);
    if (survey !== undefined) yield* wrongDiscardsIn(history, survey.graph);
  },

  *'each value on which a function throws becomes one dead letter, and no other does'(history) {
    for (const { graph, topics, dueBeforeMs, letters } of surveysOf(history)) {
      const others = new Set(letters.filter(({ cause }) => !cause.includes(` refuses ${ERASED}`)));
      for (const [pipeline, values] of Object.entries(computePlainly(graph, topics).failed)) {
        // A reprocess keeps an old letter if it cannot tell that it reads the event again.
        const countMax = 1 + possible(history, 'reprocess').filter((call) => call.pipeline === pipeline).length;
        for (const value of kept(values)) {
          const complaint = complaintOf(pipeline, value);
          const own = letters.filter(({ id, cause }) => cause.includes(complaint) && id === markOf(value.data));
          for (const letter of own) others.delete(letter);
          if (own.length > countMax || (own.length === 0 && value.timeMs < dueBeforeMs))
            yield `there are ${own.length} letters with ${complaint}`;
        }
      }
      for (const { pipeline, id, cause } of others) yield `${pipeline} has a letter for ${id}: ${cause}`;
    }
  },

  *'the results of a stream equal a plain computation'(history) {
    for (const survey of surveysOf(history))
      for (const { topic, missing, wrong } of compareResults(survey))
        if (missing.length + wrong.length > 0)
          yield `${topic} ${timeOf(survey)} lacks ${listOf(missing)}\nand must not have ${listOf(wrong)}`;
  },

  *'every process reads the latest result of each key from `keep`'(history) {
    for (const survey of surveysOf(history)) yield* wrongKeptValuesIn(survey);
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
