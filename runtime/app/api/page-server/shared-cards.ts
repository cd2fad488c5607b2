/** Merges what several processes show of the same pipelines. Each has judged its own partitions (health.ts). */

import { sumCounts } from '../../services/health/combined-flows.ts';
import { type Finding, worstFirst } from '../../services/health/health.ts';
import type { PipelineCard } from '../../services/health/pipeline-cards.ts';

export interface ProcessCards {
  readonly process: string;
  readonly cards: readonly PipelineCard[];
}

/** A pipeline that only others run has no card here, so its findings concern the whole. */
export function mergeCards(own: readonly PipelineCard[], others: readonly ProcessCards[]) {
  const theirs = others.flatMap(({ process, cards }) => cards.map((card) => ({ process, card })));
  const cards = own.map((card): PipelineCard => {
    const same = theirs.filter((other) => other.card.name === card.name);
    if (same.length === 0) return card;
    const all = [card, ...same.map((other) => other.card)];
    const sum = (of: 'lag' | 'rate'): number | null =>
      all.every((one) => one[of] === null) ? null : all.reduce((total, one) => total + (one[of] ?? 0), 0);
    // A pause is shared, but equal words about parked events are about different ones.
    const isNew = ({ detail, tab }: Finding): boolean =>
      tab !== undefined || !card.findings.some((one) => one.detail === detail);
    const findings = same.flatMap((other) =>
      other.card.findings.filter(isNew).map(placedIn(`process ${other.process}`)),
    );
    return {
      ...card,
      ...sumCounts(all),
      problemKeys: all.reduce((total, { problemKeys = 0 }) => total + problemKeys, 0),
      lag: sum('lag'),
      rate: sum('rate'),
      outputs: [...new Set(all.flatMap(({ outputs }) => outputs))].sort(),
      findings: worstFirst([...card.findings, ...findings]),
    };
  });
  const findings = theirs
    .filter(({ card }) => !own.some(({ name }) => name === card.name))
    .flatMap(({ process, card }) => card.findings.map(placedIn(`pipeline ${card.name} of process ${process}`)));
  return { cards, findings };
}

function placedIn(place: string): (finding: Finding) => Finding {
  return (finding) => ({ ...finding, detail: `in ${place}, ${finding.detail}` });
}
